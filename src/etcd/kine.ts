import { Failure } from '../errors.ts';
import type { MemberTarget } from './client/status.ts';
import { EtcdError, ignoreEtcdError } from './errors.ts';
import { GrpcSession } from './grpc/session.ts';

/**
 * Replaces the error of a first request with the code `kine`, if the server is kine. kine reports a version of etcd, and how
 * its other responses fail depends on its own version. But its member list is always one member, `kine`, without an ID
 * (its pkg/server/cluster.go). The request has no password, because kine has no Auth service.
 */
export async function detectKine(target: MemberTarget, error: EtcdError): Promise<EtcdError> {
  if (error.code !== 'other' && error.code !== 'no-member') return error;
  using session = await GrpcSession.connect(target).catch(ignoreEtcdError);
  const [member] = (await session?.listMembers().catch(ignoreEtcdError)) ?? [];
  const isKine = member?.name === 'kine' && member.id === '0';
  return isKine ? new EtcdError('kine', 'this is kine, not etcd', { cause: error }) : error;
}

export const kineError = (endpoint: string): Failure =>
  new Failure(
    'configuration',
    'etcd-is-kine',
    `cannot use ${endpoint}: this is kine, not etcd. kine keeps the data in another database, such as SQLite, PostgreSQL ` +
      "or MySQL, and has no snapshots or defragmentation. Back up that database with the database's own tools",
  );
