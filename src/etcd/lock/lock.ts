import { Failure, formatError } from '../../errors.ts';
import { LOCK_KEY } from '../../util/etcd-keys.ts';
import { pause, poll } from '../../util/async.ts';
import type { Connection } from '../client/connection.ts';
import type { OwnRole } from '../client/unguarded.ts';
import type { ClusterClient } from '../cluster/discover.ts';
import { tryEachVoter } from '../cluster/members.ts';
import { accessDeniedError, EtcdError, type EtcdErrorCode, toEtcdError } from '../errors.ts';
import { COMMITS_UNTIL_FREE } from '../types.ts';
import type { LockIdentity } from './holder.ts';
import {
  createLockKey,
  grantLease,
  HeldKeyWatch,
  POLL_MS,
  putLockKey,
  readLockKey,
  renewLease,
  revokeLease,
} from './leases.ts';
import { LOCK_ROLE_PREFIX, type LockOptions, PAUSE_ROLE_PREFIX, RoleLock, Roles } from './role-lock.ts';

/**
 * Takes the cluster's lock: a key that is bound to a lease, so that it expires if the run dies. If another run holds the
 * key, it is watched until that run is known to be alive or dead.
 *
 * At NOSPACE the key cannot be created, and a `RoleLock` replaces it. After any other error the lock is missing, and the run
 * goes on without it. `ensure` tries again.
 *
 * @param roleLock the one that `guard` has taken for this run
 * @throws Failure `locked` if another run holds it, `configuration` if etcd refuses the permission
 */
export async function takeLock(
  client: ClusterClient,
  options: LockOptions,
  roleLock?: RoleLock,
): Promise<Lock> {
  const lock = new Lock(client, options, roleLock);
  await lock.take();
  return lock;
}

/** Whether a run holds the lock: its key or, since NOSPACE, a role. It needs a quorum. @throws EtcdError */
export async function isRunInProgress(client: ClusterClient): Promise<boolean> {
  if ((await tryEachVoter(client, undefined, (connection) => readLockKey(connection))) !== undefined)
    return true;
  return (await new Roles(client).list(LOCK_ROLE_PREFIX)).length > 0;
}

/** Whether the history has the revision at which a run took this lock, but not the lock. False if that cannot be read. */
export async function lacksLockInHistory(
  client: ClusterClient,
  { id, revision }: LockIdentity,
): Promise<boolean> {
  if (revision === 0) return false; // a role is not in the history
  try {
    const key = await tryEachVoter(client, undefined, (connection) => readLockKey(connection, revision));
    return key?.leaseId !== id;
  } catch (error) {
    toEtcdError(error); // throws if the run was ended
    return false;
  }
}

const RELEASE_TIMEOUT_MS = 2_000;
/** Twice the default of etcd's --backend-batch-interval. */
const COMMIT_MS = 200;
/** How often to try to create a key that is free. Another run can be faster each time. */
const MAX_CREATE_ATTEMPTS = 5;

/** The errors of a cluster that takes no writes. With any other error it may take them. */
const NO_WRITES: ReadonlySet<EtcdErrorCode> = new Set(['corrupt', 'no-leader']);

/** What an attempt to create the key led to. */
type Attempt = 'created' | 'held-by-another' | 'not-created';

/** The lock of one run. */
export class Lock {
  private readonly client: ClusterClient;
  private readonly options: LockOptions;
  /** The key's value, for a person who finds it. */
  private readonly value: string;
  private readonly roleLock: RoleLock;
  /** `guard` releases its own lock, after it has recorded the result of the run. */
  private readonly ownsRoleLock: boolean;
  private leaseId: string | undefined;
  /** The revision that created the key. */
  private revision = 0;
  private reason: EtcdError | undefined;
  private avoidedMember: string | undefined;
  private renewal: NodeJS.Timeout | undefined;
  private waited = false;

  constructor(client: ClusterClient, options: LockOptions, roleLock?: RoleLock) {
    this.roleLock = roleLock ?? new RoleLock(client, options);
    this.ownsRoleLock = roleLock === undefined;
    this.client = client;
    this.options = options;
    this.value = JSON.stringify({ holder: options.holder, since: new Date().toISOString() });
  }

  /** Why this run has no lock; undefined while it has one. */
  get unavailableReason(): string | undefined {
    if (this.leaseId !== undefined || this.roleLock.isHeld) return undefined;
    return this.reason?.message ?? 'not taken';
  }

  /** Undefined while this run has no lock. */
  get identity(): LockIdentity | undefined {
    if (this.leaseId !== undefined) return { id: this.leaseId, revision: this.revision };
    return this.roleLock.isHeld ? { id: this.roleLock.id, revision: 0 } : undefined;
  }

  /** False at NOSPACE, and while this run has no lock. */
  get hasLease(): boolean {
    return this.leaseId !== undefined;
  }

  /** Whether the lock is missing because the cluster takes no writes. */
  get takesNoWrites(): boolean {
    return this.reason !== undefined && NO_WRITES.has(this.reason.code);
  }

  /** Whether another run was in progress before, and may have changed the cluster. */
  get hasWaited(): boolean {
    return this.waited || (this.ownsRoleLock && this.roleLock.hasWaited);
  }

  /** Whether this run follows one that died at NOSPACE, perhaps right after a defragmentation. */
  get hasTakenOver(): boolean {
    return this.roleLock.hasTakenOver;
  }

  /** Called once, by `takeLock`. */
  async take(): Promise<void> {
    try {
      await this.acquireKeyOrRole();
    } catch (error) {
      await this.acceptMissing(error);
    }
    this.renewal = setInterval(() => void this.renew(), this.options.ttlMs / 3);
  }

  /**
   * Checks that this run still holds the lock, and takes it again if it is free. To be called before every change.
   * @throws Failure `refused` if another run holds the lock, `step` if it cannot be taken
   */
  async ensure(): Promise<void> {
    try {
      if ((await tryUnlessNoSpace(this.check())) || (await this.roleLock.ensure())) return;
    } catch (error) {
      throw uncheckedError(toEtcdError(error));
    }
    throw refusedError(`the lock ${LOCK_KEY} now belongs to another run`);
  }

  /** Does what `ensure` does, and writes the key. @returns false if NOSPACE forbids every write */
  async touch(): Promise<boolean> {
    const before = this.leaseId;
    await this.ensure();
    const { leaseId } = this;
    if (leaseId === undefined) return false;
    if (leaseId !== before) return true; // taken just now, which was a write
    // The database may have filled up since the lock was taken.
    return tryUnlessNoSpace(this.request((connection) => putLockKey(connection, this.value, leaseId)));
  }

  /**
   * Makes every member commit `COMMITS_UNTIL_FREE` times at NOSPACE, when no client can.
   * @throws Failure `step` if etcd does not respond
   */
  async refreshSizes(): Promise<void> {
    // If NOSPACE began during the run, the lock is a key, and only a role can be written.
    await this.roleLock.ensure().catch((error: unknown) => {
      throw uncheckedError(toEtcdError(error));
    });
    for (let commit = 0; commit < COMMITS_UNTIL_FREE; commit += 1) {
      await this.roleLock.renew();
      await pause(COMMIT_MS, this.options.signal);
    }
  }

  /** Renews the lease through other members than this one, because it is about to be busy; undefined: through any. */
  async avoid(memberId: string | undefined): Promise<void> {
    this.avoidedMember = memberId;
    this.roleLock.avoid(memberId);
    // Start with a full lease: a single member cannot renew it until it responds again.
    await this.renew();
    // A busy leader makes the renewal fail on every member, so the next one comes as late as possible.
    this.renewal?.refresh();
  }

  /** Never throws: what is left behind expires by itself. */
  async release(): Promise<void> {
    clearInterval(this.renewal);
    if (this.leaseId !== undefined && !this.options.signal.aborted) await this.deleteStaleRoles();
    await this.revoke();
    if (this.ownsRoleLock) await this.roleLock.release();
  }

  /** If this run could create the key, NOSPACE is over. Roles are left by runs that died or could not help, and by a restore. */
  private async deleteStaleRoles(): Promise<void> {
    const roles = new Roles(this.client, { isCleanUp: true });
    // The holder of a role lock releases it by itself.
    const prefixes: OwnRole[] = this.roleLock.isHeld
      ? [PAUSE_ROLE_PREFIX]
      : [PAUSE_ROLE_PREFIX, LOCK_ROLE_PREFIX];
    try {
      const stale = await roles.list(...prefixes);
      // If this run has lost the key, a role may be the lock of a run in progress.
      if (stale.length === 0 || (await this.request(readLockKey))?.leaseId !== this.leaseId) return;
      for (const role of stale) await roles.delete(role);
    } catch (error) {
      this.options.log.debug({ reason: formatError(error) }, 'roles of earlier runs not checked');
    }
  }

  private request<T>(call: (connection: Connection) => Promise<T>): Promise<T> {
    return tryEachVoter(this.client, this.avoidedMember, call);
  }

  private async acquireKeyOrRole(): Promise<void> {
    if (await tryUnlessNoSpace(this.acquire())) return;
    if (this.roleLock.isHeld) return;
    await this.roleLock.acquire();
    // The run that this one has waited for has probably disarmed NOSPACE.
    if (this.roleLock.hasWaited) await tryUnlessNoSpace(this.acquire());
  }

  private async acquire(): Promise<void> {
    const { signal } = this.options;
    const watch = new HeldKeyWatch({ ...this.options, request: (call) => this.request(call) });
    for await (const { attempt } of poll({ pauseMs: POLL_MS, signal })) {
      await watch.waitUntilFree();
      this.waited ||= watch.hasWaited;
      if ((await this.create()) === 'created') return;
      if (attempt === MAX_CREATE_ATTEMPTS) throw notCreatedError(attempt);
    }
  }

  private async acceptMissing(error: unknown): Promise<void> {
    if (error instanceof Failure) {
      await this.release(); // the run may have been ended between lease and key
      throw error;
    }
    const reason = toEtcdError(error);
    // Only a missing permission at the start is a wrong configuration. One that is lost later fails a step.
    if (reason.code === 'access') throw accessDeniedError(`the key ${LOCK_KEY}`, reason);
    this.reason = reason;
  }

  /** Tries once to create the key, which is free. */
  private async create(): Promise<Attempt> {
    const ttlSeconds = Math.ceil(this.options.ttlMs / 1000);
    const leaseId = await this.request((connection) => grantLease(connection, ttlSeconds));
    this.leaseId = leaseId; // from here on there is a lease to revoke
    let attempt: Attempt = 'not-created';
    try {
      attempt = await this.createKey(leaseId);
    } finally {
      if (attempt !== 'created') await this.revoke();
    }
    if (attempt === 'created') this.reason = undefined;
    return attempt;
  }

  private async createKey(leaseId: string): Promise<Attempt> {
    const revision = await this.request((connection) => createLockKey(connection, this.value, leaseId));
    const found = revision === undefined ? await this.request(readLockKey) : { leaseId, revision };
    if (found === undefined) return 'not-created';
    this.revision = found.revision;
    // If the response was lost after the key was created, the key has this run's lease.
    return found.leaseId === leaseId ? 'created' : 'held-by-another';
  }

  private async check(): Promise<void> {
    const found = await this.request(readLockKey);
    if (found !== undefined) {
      if (found.leaseId === this.leaseId && this.leaseId !== undefined) return;
      throw refusedError(`the lock ${LOCK_KEY} now belongs to another run (${found.value})`);
    }
    if (this.leaseId !== undefined)
      this.options.log.warn({ key: LOCK_KEY }, 'lock was gone and free, taking it again');
    const attempt = await this.create();
    if (attempt === 'held-by-another') throw refusedError(`another run took the lock ${LOCK_KEY} first`);
    if (attempt === 'not-created') throw notCreatedError(1);
  }

  private async renew(): Promise<void> {
    const { leaseId } = this;
    const { ttlMs, log } = this.options;
    if (leaseId === undefined) return;
    try {
      const seconds = await this.request((connection) => renewLease(connection, leaseId, ttlMs / 3));
      if (seconds <= 0 && this.leaseId === leaseId)
        log.warn({ key: LOCK_KEY }, 'lock lost: its lease expired');
    } catch (error) {
      log.warn({ key: LOCK_KEY, reason: formatError(error) }, 'lock not renewed');
    }
  }

  private async revoke(): Promise<void> {
    const { leaseId } = this;
    this.leaseId = undefined;
    if (leaseId === undefined) return;
    try {
      await this.request((connection) => revokeLease(connection, leaseId, RELEASE_TIMEOUT_MS));
    } catch (error) {
      const { code, message } = toEtcdError(error);
      if (code === 'lease-not-found') return;
      this.options.log.warn({ key: LOCK_KEY, reason: message }, 'lock not released, it expires by itself');
    }
  }
}

/** @returns false if etcd refused the work because of NOSPACE */
async function tryUnlessNoSpace(work: Promise<void>): Promise<boolean> {
  try {
    await work;
    return true;
  } catch (error) {
    if (toEtcdError(error).code === 'no-space') return false;
    throw error;
  }
}

const notCreatedError = (attempts: number): EtcdError =>
  new EtcdError(
    'other',
    `etcd did not create the key ${LOCK_KEY} (attempts: ${attempts}), although it does not exist`,
  );

const refusedError = (what: string): Failure =>
  new Failure('refused', 'lock-held', `${what}, so this run stops here`);

const uncheckedError = (reason: EtcdError): Failure =>
  new Failure(
    'step',
    reason.errorCode,
    `the lock ${LOCK_KEY} could not be checked, so this run stops here: ${reason.message}`,
    { cause: reason },
  );
