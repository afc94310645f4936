import { Failure } from '../../errors.ts';
import type { Log } from '../../log.ts';
import { LOCK_KEY } from '../../util/etcd-keys.ts';
import { poll } from '../../util/async.ts';
import type { Connection } from '../client/connection.ts';
import { readRange } from '../client/keys.ts';
import {
  requestOnStream,
  invalidResponseError,
  toDecimalLeaseId,
  toHexLeaseId,
  parseInteger,
  withHeader,
} from '../client/responses.ts';
import { LockHeldError, type LockHolder } from './holder.ts';

/**
 * Calls for a lease and the key that is bound to it, and the watch of a key that another run holds. Lease IDs are
 * hexadecimal, as in etcdctl. The calls throw an `EtcdError`.
 */

interface HeldKey {
  value: string;
  /** The key's lease; undefined if it has none. */
  leaseId?: string;
  /** The revision that created the key. */
  revision: number;
}

/**
 * Creates a lease. After a lost response there may be a second one, without a key.
 * @returns its ID, never 0: that means no lease, and a key that is put with it would stay forever
 */
export async function grantLease(connection: Connection, ttlSeconds: number): Promise<string> {
  const { ID, TTL } = withHeader(
    await connection.callRepeatable((options) => connection.rpc.grantLease({ TTL: ttlSeconds }, options)),
  );
  parseInteger(TTL, "the new lease's TTL", 1);
  if (/^[1-9]\d*$/.test(ID)) return toHexLeaseId(ID);
  throw invalidResponseError(`the lease's ID is ${JSON.stringify(ID)}`);
}

export async function revokeLease(connection: Connection, leaseId: string, timeoutMs: number): Promise<void> {
  const response = await connection.callForCleanup(
    (options) => connection.rpc.revokeLease({ ID: toDecimalLeaseId(leaseId) }, options),
    timeoutMs,
  );
  withHeader(response);
}

/** The time that a lease has left, as the leader of that raft term counts it. */
interface LeaseLeft {
  /** 0 or less if the lease is gone. */
  seconds: number;
  term: string;
}

export async function readLeaseTtl(connection: Connection, leaseId: string): Promise<LeaseLeft> {
  const ID = toDecimalLeaseId(leaseId);
  const response = await connection.call((options) => connection.rpc.readLeaseTtl({ ID }, options));
  const { header } = withHeader(response);
  if (response.ID !== ID) throw invalidResponseError(`it is for the lease ${response.ID} instead of ${ID}`);
  return { seconds: parseInteger(response.TTL, "the lease's TTL", -1), term: header.raft_term };
}

/** Renews a lease once. @returns the seconds that it now has; 0 if it is gone */
export async function renewLease(
  connection: Connection,
  leaseId: string,
  timeoutMs: number,
): Promise<number> {
  const ID = toDecimalLeaseId(leaseId);
  return connection.call(
    async (options) =>
      requestOnStream(
        await connection.rpc.keepLeaseAlive(options),
        { ID },
        (response) => (response.ID === ID ? parseInteger(response.TTL, "the lease's TTL") : undefined),
        'the member renewed another lease, or none',
        // Before 3.7, etcd counts a cancelled renewal as Unavailable, which raises etcdHighNumberOfFailedGRPCRequests.
        { endTimeoutMs: timeoutMs },
      ),
    timeoutMs,
  );
}

/** Reads the lock's key with a linearizable read, as it is now or was at a revision. */
export async function readLockKey(connection: Connection, at?: number): Promise<HeldKey | undefined> {
  const request = { key: Buffer.from(LOCK_KEY), ...(at !== undefined && { revision: String(at) }) };
  const { kvs } = await readRange(connection, request);
  const found = kvs[0];
  if (found === undefined) return undefined;
  const value = found.value.toString();
  const revision = Number(found.create_revision);
  return { value, revision, ...(found.lease !== '0' && { leaseId: toHexLeaseId(found.lease) }) };
}

/**
 * Creates the lock's key if it does not exist.
 * @returns the revision that created it; undefined if it exists, which after a lost response can be this call's own key
 */
export async function createLockKey(
  connection: Connection,
  value: string,
  leaseId: string,
): Promise<number | undefined> {
  const lease = toDecimalLeaseId(leaseId);
  const response = await connection.callRepeatable((options) =>
    connection.rpc.createLockKey(Buffer.from(value), lease, options),
  );
  const { header, succeeded, responses } = withHeader(response);
  if (succeeded && responses.length !== 1)
    throw invalidResponseError('a transaction that did nothing has succeeded');
  return succeeded ? parseInteger(header.revision, 'the revision') : undefined;
}

/** Writes the lock's key, which this run already holds. */
export async function putLockKey(connection: Connection, value: string, leaseId: string): Promise<void> {
  const lease = toDecimalLeaseId(leaseId);
  const response = await connection.callRepeatable((options) =>
    connection.rpc.putLockKey(Buffer.from(value), lease, options),
  );
  withHeader(response);
}

/** How much longer than its TTL a lease may need to expire: etcd deletes expired keys in batches, and rounds times. */
const GRACE_MS = 15_000;
/** Between two reads of the key. */
export const POLL_MS = 1_000;
/** How many reads in a row must find the key free before a run that yields takes it. Any other run takes it after one. */
const YIELDING_READS = 3;

/** Lets other waiting runs take the key first: after this attempt has found it held, or always. */
export type Yielding = 'after-wait' | 'always';

interface HeldKeyOptions {
  /** Sends a request to any voting member. */
  request: <T>(call: (connection: Connection) => Promise<T>) => Promise<T>;
  ttlMs: number;
  /** How long to wait for the end of a run that is alive. */
  waitMs: number;
  yields?: Yielding;
  log: Log;
  signal: AbortSignal;
}

/**
 * Watches a key that another run holds. If its lease is renewed, that run is alive; if it expires, that run is dead. The
 * timeouts are for the whole watch, even if other runs take the key one after another.
 */
export class HeldKeyWatch {
  /** Whether it has waited for a run that was alive, which may have changed the cluster. */
  hasWaited = false;
  private readonly options: HeldKeyOptions;
  private readonly waitDeadline: number;
  private renewals = createRenewalDetector();
  private deadline = 0;

  constructor(options: HeldKeyOptions) {
    this.options = options;
    this.waitDeadline = performance.now() + options.waitMs;
    this.watchNextLease();
  }

  /** @throws Failure `locked` when the key is not going to be free */
  async waitUntilFree(): Promise<void> {
    const { request, yields, signal } = this.options;
    signal.throwIfAborted();
    let readsLeft = yields === 'always' ? YIELDING_READS : 1;
    for await (const _ of poll({ pauseMs: POLL_MS, signal })) {
      const found = await request(readLockKey);
      if (found === undefined) {
        readsLeft -= 1;
        if (readsLeft === 0) return;
      } else {
        if (yields !== undefined) readsLeft = YIELDING_READS;
        await this.checkHolder(found);
      }
    }
  }

  private async checkHolder({ value: holder, leaseId, revision }: HeldKey): Promise<void> {
    if (leaseId === undefined)
      throw lockHeldError(
        holder,
        'the key has no lease, so it never expires. If no run is in progress, delete it',
      );
    const left = await this.options.request((connection) => readLeaseTtl(connection, leaseId));
    if (this.renewals.isRenewed(leaseId, left))
      return this.waitForTurn({ value: holder, id: leaseId, revision });
    const { seconds } = left;
    if (performance.now() > this.deadline)
      throw lockHeldError(holder, explainLongLease(seconds), seconds > 0 ? 'lock-held' : 'lock-stuck');
    if (this.renewals.isFirst() && !this.hasWaited)
      this.options.log.info(
        { key: LOCK_KEY, holder, secondsLeft: seconds },
        'lock is held, waiting for it to expire or be renewed',
      );
  }

  /** The holder is alive. @throws Failure `locked` if the time to wait for it is over */
  private waitForTurn(holder: LockHolder): void {
    const { waitMs, log } = this.options;
    if (performance.now() >= this.waitDeadline) {
      const waited = waitMs === 0 ? '' : `. It did not end within LOCK_WAIT (${waitMs / 1000} s)`;
      throw new LockHeldError(
        explainHeld(holder.value, `that run is still renewing its lease${waited}`),
        holder,
      );
    }
    if (!this.hasWaited)
      log.info(
        { key: LOCK_KEY, holder: holder.value, waitMs },
        'another run is at work, waiting for its end',
      );
    this.hasWaited = true;
    this.watchNextLease();
  }

  private watchNextLease(): void {
    this.renewals = createRenewalDetector();
    this.deadline = performance.now() + this.options.ttlMs + GRACE_MS;
  }
}

const explainLongLease = (seconds: number): string =>
  seconds > 0
    ? `its lease expires in ${seconds} s, which is longer than LOCK_TTL`
    : 'its lease has expired, but etcd still has the key. If no run is in progress, delete it';

const explainHeld = (holder: string, why: string): string =>
  `another run holds the lock ${LOCK_KEY} (${holder}): ${why}`;

const lockHeldError = (
  holder: string,
  why: string,
  code: 'lock-held' | 'lock-stuck' = 'lock-stuck',
): Failure => new Failure('locked', code, explainHeld(holder, why));

/** How much longer than its remaining seconds a lease can exist: etcd checks for expired ones twice a second. */
const EXPIRY_SLACK_MS = 5_000;

/** Detects whether a lease is renewed, from what is read of it every second. */
function createRenewalDetector() {
  let samples = 0;
  let first: LeaseSample | undefined;
  let previous: LeaseSample | undefined;
  return {
    isFirst: (): boolean => samples === 1,
    isRenewed(leaseId: string, { seconds, term }: LeaseLeft): boolean {
      const sample = { leaseId, seconds, term, at: performance.now() };
      const before = previous;
      previous = sample;
      samples += 1;
      // A new leader resets every lease to its TTL, which is not a renewal.
      if (before === undefined || before.term !== term) first = sample;
      if (before === undefined || first === undefined) return false;
      if (before.leaseId !== leaseId) return true;
      if (before.term === term && seconds > before.seconds) return true;
      // A short lease may be renewed just before each read, so its seconds never rise. But without renewals it would be
      // gone.
      return sample.at - first.at > first.seconds * 1_000 + EXPIRY_SLACK_MS;
    },
  };
}

interface LeaseSample extends LeaseLeft {
  leaseId: string;
  at: number;
}
