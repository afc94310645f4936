import { isTls } from '../config/etcd.ts';
import type { EtcdSettings } from './client/connection.ts';
import { toAlarm } from './client/responses.ts';
import { EtcdError, toEtcdError } from './errors.ts';
import { encodeMessage, type Message } from './grpc/message.ts';
import { GrpcSession } from './grpc/session.ts';
import type { Alarm } from './types.ts';

// The requests that `restore` sends to a member. The field numbers are those of etcd's api/etcdserverpb/rpc.proto.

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
const DEACTIVATE = 2;
const ALARM_TYPES = { NOSPACE: 1, CORRUPT: 2 };

/** Converts a hexadecimal ID to the number that etcd's messages hold. */
export const toRawId = (id: string): bigint => BigInt(`0x${id}`);

/** Reads etcd's `AlarmMember`. */
export const parseAlarm = (message: Message): Alarm[] => toAlarm(message.getId(1), message.getUnsigned(2));

/** A connection to one member. Every method throws an `EtcdError`. */
export class AdminClient implements Disposable {
  private readonly session: GrpcSession;

  private constructor(session: GrpcSession) {
    this.session = session;
  }

  /** Connects to the first endpoint that accepts a connection. */
  static async connect(
    endpoints: readonly string[],
    { tls, credentials }: EtcdAccess,
    signal: AbortSignal,
    commandTimeoutMs = CALL_TIMEOUT_MS,
  ): Promise<AdminClient> {
    let failure = new EtcdError('unreachable', 'it has no client URL yet');
    for (const endpoint of endpoints) {
      const settings = {
        endpoints: [endpoint],
        tls: isTls(endpoint) ? tls : undefined,
        credentials,
        dialTimeoutMs: DIAL_TIMEOUT_MS,
        commandTimeoutMs,
        discoverMembers: false,
      };
      try {
        return new AdminClient(await GrpcSession.open({ endpoint, settings, signal }));
      } catch (error) {
        signal.throwIfAborted();
        const { code, message } = toEtcdError(error);
        failure = new EtcdError(code, `${endpoint}: ${message}`, { cause: error });
      }
    }
    throw failure;
  }

  /** Whether there is a password, although authentication is off. */
  get isPasswordUnused(): boolean {
    return this.session.isPasswordUnused;
  }

  [Symbol.dispose](): void {
    this.session.close();
  }

  /** Reads the member's view of its cluster. It needs a quorum, because etcd lists alarms through Raft. */
  async readState(): Promise<MemberState> {
    const alarms = (await this.call('Maintenance/Alarm')).getMessages(2).flatMap(parseAlarm);
    const [header] = (await this.call('Maintenance/Status')).getMessages(1);
    const members = (await this.call('Cluster/MemberList')).getMessages(2).map((member) => ({
      id: member.getId(1),
      name: member.getString(2),
      peerUrls: member.getStrings(3),
      clientUrls: member.getStrings(4),
      isLearner: member.isTrue(5),
    }));
    if (header === undefined) throw new EtcdError('other', 'its status has no header');
    const revision = Number(header.getSigned(3));
    return { clusterId: header.getId(1), memberId: header.getId(2), revision, members, alarms };
  }

  /** Adds a learner. @returns its member ID */
  async addLearner(peerUrls: readonly string[]): Promise<string> {
    const [member] = (await this.call('Cluster/MemberAdd', { 1: peerUrls, 2: true })).getMessages(2);
    if (member === undefined) throw new EtcdError('other', 'its response has no member ID');
    return member.getId(1);
  }

  async promoteMember(id: string): Promise<void> {
    await this.call('Cluster/MemberPromote', { 1: toRawId(id) });
  }

  async removeMember(id: string): Promise<void> {
    await this.call('Cluster/MemberRemove', { 1: toRawId(id) });
  }

  async disarm({ memberId, type }: Alarm): Promise<void> {
    await this.call('Maintenance/Alarm', { 1: DEACTIVATE, 2: toRawId(memberId), 3: ALARM_TYPES[type] });
  }

  /** Returns when the space is free, also if the revision was already being compacted. */
  async compact(revision: number): Promise<void> {
    await this.call('KV/Compact', { 1: revision, 2: true }).catch((error: unknown) => {
      if (toEtcdError(error).code !== 'compacted') throw error;
    });
  }

  async defragment(): Promise<void> {
    await this.call('Maintenance/Defragment');
  }

  /** Reads the member's own copy of a key. */
  async get(key: string): Promise<string | undefined> {
    return (await this.call('KV/Range', { 1: key, 7: true })).getMessages(2)[0]?.getString(5);
  }

  async put(key: string, value: string, ttlSeconds?: number): Promise<void> {
    const lease = ttlSeconds && (await this.call('Lease/LeaseGrant', { 1: ttlSeconds })).getUnsigned(2);
    await this.call('KV/Put', { 1: key, 2: value, 3: BigInt(lease ?? 0) });
  }

  async delete(key: string): Promise<void> {
    await this.call('KV/DeleteRange', { 1: key });
  }

  private call(method: string, fields: Parameters<typeof encodeMessage>[0] = {}): Promise<Message> {
    return this.session.call(`/etcdserverpb.${method}`, encodeMessage(fields));
  }
}
