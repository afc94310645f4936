import type { CommandContext } from '../cli/output.ts';
import { type Config, readConfigWithProblems } from '../config/config.ts';
import { createEnvironmentReader, type EnvironmentReader } from '../config/environment.ts';
import { readStore } from '../config/settings.ts';
import { readForCopy } from '../config/stores/copy-environment.ts';
import { EXIT } from '../errors.ts';
import { openStore } from '../storage/open.ts';
import { waitForAll } from '../util/async.ts';
import { checkAgeKey } from './age-key.ts';
import { checkOwnCertificates } from './certificates.ts';
import { checkEtcd, type EtcdResult } from './etcd.ts';
import { checkFiles } from './files.ts';
import { failed, findExitCode, type Finding, passed, skipped, warned } from './finding.ts';
import { checkNotification } from './notification.ts';
import { checkStore, type StoreTarget } from './store.ts';

const INVALID = 'its configuration is not valid';

/** Tests everything that a run needs. After a problem it continues with all tests that do not depend on it. */
export async function checkSetup(
  context: Pick<CommandContext, 'env' | 'redactor' | 'signal'>,
  { sendsNotification }: { sendsNotification: boolean },
): Promise<{ findings: Finding[]; exitCode: number }> {
  const { env, signal } = context;
  // A run warns about the key, which this command needs.
  const { config, problems } = readConfigWithProblems({ ...env, BACKUP_AGE_IDENTITY_FILE: undefined });
  // An invalid variable is read as its default, which can name another etcd or store. No request must go there.
  const isInvalid = (prefix: string): boolean => problems.some(({ variable }) => variable.startsWith(prefix));
  const canRead = (read: (reader: EnvironmentReader) => unknown): boolean => {
    const reader = createEnvironmentReader(env);
    read(reader);
    return reader.problems.length === 0;
  };

  const certificates = checkOwnCertificates(config);
  const isStoreValid = canRead(readStore);
  // The plan of a compaction can read the store.
  const compaction = { ...config.compaction, enabled: config.compaction.enabled && isStoreValid };
  const etcd: EtcdResult = isInvalid('ETCDCTL_')
    ? { findings: [skipped('etcd', INVALID)] }
    : await checkEtcd({ ...config, compaction }, signal);
  const { cluster, clusterId } = etcd;
  const clusterName = isInvalid('CLUSTER_NAME') ? undefined : (config.clusterName ?? clusterId);
  const shared = { config, cluster, clusterName, signal };

  const first = checkFirstStore(shared, isStoreValid);
  const isCopyValid = !isInvalid('BACKUP_COPY_') && canRead((reader) => readForCopy(reader, readStore));
  const second = checkSecondStore(shared, isCopyValid);
  // After a signal, each store still has to remove its probe.
  await waitForAll([first, second]);
  const findings = [
    ...problems.map(({ variable, message }) =>
      failed('configuration', 'config-invalid', `${variable} ${message}`, EXIT.configuration),
    ),
    ...(problems.length === 0 ? [passed('configuration', 'valid')] : []),
    ...certificates.otherWarnings.map(({ code, message }) => warned('configuration', code, message)),
    ...certificates.findings,
    ...etcd.findings,
    ...(await first),
    ...(await second),
    ...(await checkFiles(config, signal)),
  ];

  const isListed = (await first).some(({ name, status }) => name === 'store list' && status === 'ok');
  const source =
    isListed && clusterName !== undefined
      ? { store: await openStore(config.backup.store, clusterName, signal), cluster: clusterName, clusterId }
      : undefined;
  const extra = await checkAgeKey(env, config, source);
  signal.throwIfAborted();
  if (sendsNotification) extra.push(await checkNotification(clusterName, context));
  signal.throwIfAborted();
  // A run needs neither the key nor the webhook, so they decide only if a run would succeed.
  return {
    findings: [...findings, ...extra],
    exitCode: findExitCode(findings) ?? findExitCode(extra) ?? EXIT.ok,
  };
}

type Shared = Pick<StoreTarget, 'config' | 'cluster' | 'clusterName' | 'signal'>;

async function checkFirstStore(shared: Shared, isValid: boolean): Promise<Finding[]> {
  const { enabled, store, keep, timeoutMs } = shared.config.backup;
  if (!enabled) return [skipped('store', 'BACKUP_ENABLED is false')];
  if (!isValid || !canLocate(store, shared)) return [skipped('store', INVALID)];
  return checkStore({ ...shared, label: 'store', store, keep, timeoutMs });
}

async function checkSecondStore(shared: Shared, isValid: boolean): Promise<Finding[]> {
  const { enabled, copy } = shared.config.backup;
  if (!enabled || copy === undefined) return [];
  const { config: store, keep, timeoutMs, withCopyNames } = copy;
  if (!isValid || !canLocate(store, shared)) return [skipped('copy', INVALID)];
  const findings = await checkStore({ ...shared, label: 'copy', store, keep, timeoutMs });
  return findings.map((finding) => ({ ...finding, message: withCopyNames(finding.message) }));
}

/** A bucket's policy can depend on the cluster's prefix. A directory can be tested without the cluster's name. */
const canLocate = ({ kind }: Config['backup']['store'], { clusterName }: Shared): boolean =>
  kind === 'file' || clusterName !== undefined;
