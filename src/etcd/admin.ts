import type { Etcd3 } from 'etcd3';
import type { Connection, EtcdSettings, Permit } from './client/connection.ts';
import { type ReadRange, readLocalRange, readValue } from './client/keys.ts';
import { listAlarms } from './client/maintenance.ts';
import { toAlarm, toDecimalId, toHexId } from './client/responses.ts';
import { readStatusOnce } from './client/status.ts';
import type { CallOptions } from './client/transport.ts';
import { compactPhysically, defragmentMember } from './cluster/changes.ts';
import { EtcdError, toEtcdError } from './errors.ts';
import type { Message } from './grpc/message.ts';
import type { Alarm } from './types.ts';

// The requests that `restore` sends to a member. The linter keeps this file out of the run.

export type EtcdAccess = Pick<EtcdSettings, 'tls' | 'credentials'>;

/** A member as its cluster lists it. IDs are hexadecimal. */
export interface ClusterMember {
  id: string;
  /** Empty if the member was added and has never started. */
  name: string;
  peerUrls: readonly string[];
  /** Empty until the member has started. */
  clientUrls: readonly string[];
  isLearner: boolean;
}

/** What one member knows of its cluster. */
export interface MemberState {
  clusterId: string;
  memberId: string;
  revision: number;
  members: readonly ClusterMember[];
  alarms: readonly Alarm[];
}

const DIAL_TIMEOUT_MS = 2000;
const CALL_TIMEOUT_MS = 10_000;
/** The timeout for requests that compact or defragment a large database. */
export const LONG_CALL_TIMEOUT_MS = 30 * 60_000;

// oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the operator's confirmation replaces the gate
const CONFIRMED = {} as Permit;

/** Converts a hexadecimal ID to the number that etcd's messages hold. */
export const toRawId = (id: string): bigint => BigInt(`0x${id}`);

/** Reads etcd's `AlarmMember`. */
export const parseAlarm = (message: Message): Alarm[] => toAlarm(message.getId(1), message.getUnsigned(2));

/** A connection to one member. Every method throws an `EtcdError`. */
export class AdminClient implements Disposable {
  private readonly connection: Connection;

  private constructor(connection: Connection) {
    this.connection = connection;
  }

  /** Connects to the first endpoint that responds. */
  static async connect(
    endpoints: readonly string[],
    { tls, credentials }: EtcdAccess,
    signal: AbortSignal,
    commandTimeoutMs = CALL_TIMEOUT_MS,
  ): Promise<AdminClient> {
    // Loaded on demand, because `restore --into` sends no request.
    const client = await import('./client/connection.ts');
    const settings = {
      tls,
      credentials,
      dialTimeoutMs: DIAL_TIMEOUT_MS,
      commandTimeoutMs,
      discoverMembers: false,
    };
    let failure = new EtcdError('unreachable', 'it has no client URL yet');
    for (const endpoint of endpoints) {
      const connection = new client.Connection(endpoint, { ...settings, endpoints: [endpoint] }, signal);
      try {
        // The call fails at once if the connection is refused, and `dial` if there is no response.
        await Promise.all([connection.dial(), connection.fullStatus()]);
        return new AdminClient(connection);
      } catch (error) {
        // A user who may not read the status can still have the permission for a key.
        if (error instanceof EtcdError && error.code === 'access') return new AdminClient(connection);
        connection.close();
        signal.throwIfAborted();
        const { code, message } = toEtcdError(error);
        failure = new EtcdError(code, `${endpoint}: ${message}`, { cause: error });
      }
    }
    throw failure;
  }

  /** Whether there is a password, although authentication is off. */
  get isPasswordUnused(): boolean {
    return this.connection.isPasswordUnused;
  }

  [Symbol.dispose](): void {
    this.connection.close();
  }

  /** Reads the member's view of its cluster. It needs a quorum, because etcd lists alarms through Raft. */
  async readState(): Promise<MemberState> {
    const { connection } = this;
    const alarms = await listAlarms(connection);
    const { clusterId, memberId, revision } = await readStatusOnce(connection);
    const list = await connection.call((options) => connection.rpc.listMembers({}, options));
    const members = list.members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => ({
      id: toHexId(ID),
      name,
      peerUrls: peerURLs,
      clientUrls: clientURLs,
      isLearner,
    }));
    return { clusterId, memberId, revision, members, alarms };
  }

  /** Adds a learner. @returns its member ID */
  async addLearner(peerUrls: readonly string[]): Promise<string> {
    const request = { peerURLs: [...peerUrls], isLearner: true };
    const { member } = await this.change(({ cluster }, options) => cluster.memberAdd(request, options));
    if (!member) throw new EtcdError('other', 'its response has no member ID');
    return toHexId(member.ID);
  }

  async promoteMember(id: string): Promise<void> {
    await this.change(({ cluster }, options) => cluster.memberPromote({ ID: toDecimalId(id) }, options));
  }

  async removeMember(id: string): Promise<void> {
    await this.change(({ cluster }, options) => cluster.memberRemove({ ID: toDecimalId(id) }, options));
  }

  async disarm({ memberId, type }: Alarm): Promise<void> {
    const alarm = type === 'NOSPACE' ? 'Nospace' : 'Corrupt';
    const request = { action: 'Deactivate', memberID: toDecimalId(memberId), alarm } as const;
    await this.change(({ maintenance }, options) => maintenance.alarm(request, options));
  }

  /** Frees the space of all history before the revision, also if it was already being compacted. */
  async compactAndDefragment(revision: number): Promise<void> {
    const timeoutMs = this.connection.settings.commandTimeoutMs;
    await compactPhysically(CONFIRMED, this.connection, revision, timeoutMs).catch((error: unknown) => {
      if (toEtcdError(error).code !== 'compacted') throw error;
    });
    await defragmentMember(CONFIRMED, this.connection, timeoutMs);
  }

  /** Reads the member's own copy of a key. */
  async get(key: string): Promise<string | undefined> {
    return (await readValue(this.connection, Buffer.from(key)))?.toString();
  }

  readonly readRange: ReadRange = (request) => readLocalRange(this.connection, request);

  async put(key: string, value: string, ttlSeconds?: number): Promise<void> {
    const lease = ttlSeconds
      ? await this.change(({ leaseClient }, options) => leaseClient.leaseGrant({ TTL: ttlSeconds }, options))
      : undefined;
    const request = { key: Buffer.from(key), value: Buffer.from(value), lease: lease?.ID ?? '0' };
    await this.change(({ kv }, options) => kv.put(request, options));
  }

  async delete(key: string): Promise<void> {
    await this.change(({ kv }, options) => kv.deleteRange({ key: Buffer.from(key) }, options));
  }

  /** Deletes a key, unless it was created after the revision. */
  async deleteIfCreatedBy(name: string, revision: number): Promise<void> {
    const key = Buffer.from(name);
    const compare = { key, target: 'Create', result: 'Less', create_revision: revision + 1 } as const;
    const request = { compare: [compare], success: [{ request_delete_range: { key } }], failure: [] };
    await this.change(({ kv }, options) => kv.txn(request, options));
  }

  private change<T>(request: (client: Etcd3, options: CallOptions) => Promise<T>): Promise<T> {
    return this.connection.change(CONFIRMED, request);
  }
}
