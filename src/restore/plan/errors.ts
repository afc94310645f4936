import type { Code } from '../../codes.ts';
import { Failure, type FailureKind } from '../../errors.ts';

export const refusalError = (code: Code, message: string): Failure => new Failure('refused', code, message);

const defineError = (kind: FailureKind, code: Code) => (message: string, options?: ErrorOptions) =>
  new Failure(kind, code, message, options);

export const argumentError = defineError('configuration', 'argument-invalid');
export const layoutError = defineError('configuration', 'restore-layout-unsupported');
export const misconfiguredError = defineError('configuration', 'restore-node-misconfigured');
export const stepError = defineError('step', 'restore-step-failed');

export const unmovableDataError = ({ program, directory }: { program: string; directory: string }): Failure =>
  layoutError(
    `${directory}/db/etcd is a symlink or a mount point, but a reset of ${program} renames it. Nothing was changed. Stop ` +
      `${program}, and make ${directory}/db the symlink or mount point instead, with the data in its directory etcd. Then ` +
      'run the same command again',
  );

export const ACCESS_ADVICE =
  "Set ETCDCTL_CERT and ETCDCTL_KEY to a client certificate, ETCDCTL_CACERT to etcd's CA, and ETCDCTL_ENDPOINTS to a name in etcd's certificate";

/** etcd reads its CAs only at its start. */
const RESTART_ADVICE =
  'If the certificate files have changed since etcd started, restart or stop etcd, and run the same command again';

export const unverifiableError = (detail: string, advice = `${ACCESS_ADVICE}. ${RESTART_ADVICE}`): Failure =>
  refusalError(
    'restore-node-misconfigured',
    `etcd's port is open, but the connection fails (${detail}), so its health cannot be checked. Nothing was changed. ${advice}`,
  );
