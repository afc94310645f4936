import { randomBytes, randomInt } from 'node:crypto';
import { formatError } from '../../errors.ts';
import type { Log } from '../../log.ts';
import { pause } from '../../util/async.ts';
import type { OwnRole } from '../client/unguarded.ts';
import type { ClusterClient } from '../cluster/discover.ts';
import type { Connection } from '../client/connection.ts';
import { withHeader } from '../client/responses.ts';
import type { CallOptions } from '../client/transport.ts';
import { tryEachVoter } from '../cluster/members.ts';
import { EtcdError, type EtcdErrorCode } from '../errors.ts';
import { LockHeldError } from './holder.ts';
import { POLL_MS, type Yielding } from './leases.ts';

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

  /** @returns false if the role exists already */
  async add(name: OwnRole): Promise<boolean> {
    const added = this.send(({ rpc }, options) => rpc.addRole(name, options)).then(() => true);
    return (await added.catch(ignore('role-exists'))) ?? false;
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
  (error: unknown): undefined => {
    if (!(error instanceof EtcdError) || error.code !== code) throw error;
  };

export interface LockOptions {
  /** How long the lock outlives a run that is dead, in milliseconds. */
  ttlMs: number;
  /** How long to wait for the end of another run, in milliseconds. */
  waitMs: number;
  /** Applies only to the key. */
  yields?: Yielding;
  /** Identifies the holder to a person who finds the lock. */
  holder: string;
  log: Log;
  signal: AbortSignal;
}

/**
 * The lock at NOSPACE: the role `etcd-upkeep/lock/<TTL in ms>/<random ID>/<holder>/<counter>`.
 *
 * A run adds its role, and holds the lock if no other such role exists then. Two runs cannot both find that. The holder renews
 * the lock by replacing its role with the next counter. Another run deletes a role that it has seen unchanged for its TTL, so
 * no clocks are compared.
 */
export class RoleLock {
  /** Whether another run held the lock before, and may have changed the cluster. */
  hasWaited = false;
  /** Whether the lock of a dead run had to expire. That run may have defragmented a member a moment ago. */
  hasTakenOver = false;
  /** The random part of this run's roles. */
  readonly id = randomBytes(4).toString('hex');
  private readonly client: ClusterClient;
  private readonly roles: Roles;
  private readonly options: LockOptions;
  private readonly ownPrefix: OwnRole;
  private counter = 0;
  /** The current role; undefined if this run does not hold the lock. */
  private role: OwnRole | undefined;
  private renewal: NodeJS.Timeout | undefined;
  /** Renewals and checks take turns: a check must not see a role that is being replaced. */
  private queue: Promise<unknown> = Promise.resolve();

  constructor(client: ClusterClient, options: LockOptions) {
    this.client = client;
    this.roles = new Roles(client);
    this.options = options;
    this.ownPrefix = `${LOCK_ROLE_PREFIX}${options.ttlMs}/${this.id}/${options.holder}/`;
  }

  get isHeld(): boolean {
    return this.role !== undefined;
  }

  /**
   * Takes the lock. If another run holds it, waits until that run has ended or is known to be dead.
   * @throws Failure `locked` if the other run is alive after `waitMs`; EtcdError
   */
  async acquire(): Promise<void> {
    const { waitMs, log, signal } = this.options;
    const deadline = performance.now() + waitMs;
    /** How many polls in a row have shown each role. Time in which etcd does not respond does not count. */
    let polls: Map<OwnRole, number> | undefined;
    while (!this.isHeld) {
      const others = await this.listOthers();
      const [holder] = others;
      if (holder === undefined) {
        // Runs that try at the same moment all withdraw, and try again at different times.
        if (!(await this.claim())) await pause(randomInt(POLL_MS), signal);
        continue;
      }
      if (!this.hasWaited) log.info({ holder }, 'lock is held, waiting for it to expire or be renewed');
      this.hasWaited = true;
      const isAlive = others.some((role) => polls?.has(role) === false);
      if (isAlive && performance.now() >= deadline)
        throw new LockHeldError(`another run holds the lock ${holder}: that run is still renewing it`, {
          value: holder,
          id: parseId(holder),
          revision: 0,
        });
      polls = new Map(others.map((role) => [role, (polls?.get(role) ?? 0) + 1]));
      for (const [role, count] of polls) {
        if (count * POLL_MS <= parseTtlMs(role) + POLL_MS) continue;
        await this.roles.delete(role);
        this.hasTakenOver = true;
      }
      await pause(POLL_MS, signal);
    }
  }

  /**
   * Checks that this run holds the lock, and takes it if it is free.
   * @returns false if another run holds it
   * @throws EtcdError
   */
  ensure(): Promise<boolean> {
    return this.enqueue(async () => {
      if (this.role !== undefined && (await this.roles.list(this.role)).includes(this.role)) return true;
      return (await this.listOthers()).length === 0 && this.claim();
    });
  }

  /** Sends requests to other members than this one, because it is about to be busy; undefined: to any. */
  avoid(memberId: string | undefined): void {
    this.roles.avoidedMember = memberId;
  }

  /** Never throws: the next run deletes a role that is left behind. */
  async release(): Promise<void> {
    if (this.counter === 0) return;
    clearInterval(this.renewal);
    this.renewal = undefined;
    const roles = new Roles(this.client, { isCleanUp: true });
    await this.enqueue(async () => {
      this.role = undefined;
      for (const role of await roles.list(this.ownPrefix)) await roles.delete(role);
      this.counter = 0;
    }).catch((error: unknown) => {
      this.options.log.warn({ reason: formatError(error) }, 'lock not released, it expires by itself');
    });
  }

  private async listOthers(): Promise<OwnRole[]> {
    return (await this.roles.list(LOCK_ROLE_PREFIX)).filter((role) => !role.startsWith(this.ownPrefix));
  }

  /** @returns whether this run now holds the lock */
  private async claim(): Promise<boolean> {
    this.role = undefined;
    const role = await this.addNextRole();
    if ((await this.listOthers()).length > 0) {
      await this.roles.delete(role);
      return false;
    }
    this.role = role;
    this.renewal ??= setInterval(() => void this.renew(), this.options.ttlMs / 3);
    return true;
  }

  /** Replaces the role, if this run holds the lock. Never throws. */
  async renew(): Promise<void> {
    await this.enqueue(async () => {
      const previous = this.role;
      if (previous === undefined) return;
      const next = await this.addNextRole();
      const own = await this.roles.list(this.ownPrefix);
      // If the previous role is gone, another run has taken the lock in between.
      this.role = own.includes(previous) ? next : undefined;
      for (const role of own) if (role !== this.role) await this.roles.delete(role);
    }).catch((error: unknown) => {
      this.options.log.warn({ reason: formatError(error) }, 'lock not renewed');
    });
  }

  private async addNextRole(): Promise<OwnRole> {
    this.counter += 1;
    const role: OwnRole = `${this.ownPrefix}${this.counter}`;
    await this.roles.add(role);
    return role;
  }

  private enqueue<T>(work: () => Promise<T>): Promise<T> {
    const result = this.queue.then(work);
    this.queue = result.catch(() => undefined); // the caller gets the error
    return result;
  }
}

const parseId = (role: string): string => role.slice(LOCK_ROLE_PREFIX.length).split('/')[1] ?? '';

const parseTtlMs = (role: string): number => Number.parseInt(role.slice(LOCK_ROLE_PREFIX.length), 10) || 0;
