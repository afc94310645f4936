import type { Connection } from '../client/connection.ts';
import { withHeader } from '../client/responses.ts';
import type { CallOptions } from '../client/transport.ts';
import type { OwnRole } from '../client/unguarded.ts';
import type { ClusterClient } from '../cluster/discover.ts';
import { tryEachVoter } from '../cluster/members.ts';
import { EtcdError, type EtcdErrorCode } from '../errors.ts';

/**
 * At NOSPACE etcd refuses keys and leases, but it still creates roles, also if authentication is off (`applierV3Capped` in
 * its apply package). So roles without permissions or users hold what runs on different nodes have to share at NOSPACE.
 */

/** The name of every role of this program begins with one of these. */
export const LOCK_ROLE_PREFIX = 'etcd-upkeep/lock/';
export const PAUSE_ROLE_PREFIX = 'etcd-upkeep/pause/';

/** The timeout for each request of a clean-up. */
const CLEAN_UP_TIMEOUT_MS = 2_000;

type Request<T> = (connection: Connection, options: CallOptions) => Promise<T>;

/** The roles of a cluster. All requests are linearizable and safe to repeat. They throw an `EtcdError`. */
export class Roles {
  /** The ID of a member that gets a request only if there is no other. */
  avoidedMember: string | undefined;
  private readonly client: ClusterClient;
  private readonly isCleanUp: boolean;

  /** @param isCleanUp whether requests have a short timeout, and are also sent after a signal has ended the run */
  constructor(client: ClusterClient, { isCleanUp = false } = {}) {
    this.client = client;
    this.isCleanUp = isCleanUp;
  }

  async list(...prefixes: OwnRole[]): Promise<OwnRole[]> {
    const { roles } = withHeader(await this.send(({ rpc }, options) => rpc.listRoles(options)));
    return roles.filter((role): role is OwnRole => prefixes.some((prefix) => role.startsWith(prefix)));
  }

  async add(name: OwnRole): Promise<void> {
    await this.send(({ rpc }, options) => rpc.addRole(name, options)).catch(ignore('role-exists'));
  }

  async delete(role: OwnRole): Promise<void> {
    await this.send(({ rpc }, options) => rpc.deleteRole(role, options)).catch(ignore('role-not-found'));
  }

  private send<T>(request: Request<T>): Promise<T> {
    return tryEachVoter(this.client, this.avoidedMember, (connection) => {
      const call = (options: CallOptions): Promise<T> => request(connection, options);
      if (this.isCleanUp) return connection.callForCleanup(call, CLEAN_UP_TIMEOUT_MS);
      return connection.callRepeatable(call);
    });
  }
}

const ignore =
  (code: EtcdErrorCode) =>
  (error: unknown): void => {
    if (!(error instanceof EtcdError) || error.code !== code) throw error;
  };
