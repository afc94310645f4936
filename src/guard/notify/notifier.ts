import { createHash } from 'node:crypto';
import { tmpdir } from 'node:os';
import type { CommandContext } from '../../cli/output.ts';
import type { Configuration } from '../../config/config.ts';
import { createEnvironmentReader, type Environment } from '../../config/environment.ts';
import { readStore } from '../../config/settings.ts';
import type { StoreConfig } from '../../config/stores/store.ts';
import { formatError, isBug } from '../../errors.ts';
import { type Log, logWarning } from '../../log.ts';
import { notify, NOTIFY_TIMEOUT_MS } from '../../sinks/notify.ts';
import { openStore } from '../../storage/open.ts';
import { isStoreError } from '../../storage/store.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../../util/async.ts';
import type { Notice } from './notices.ts';

/** A check that has no ledger at all sends only in these first minutes of an hour: the chart's schedule has one check in them. */
const UNRECORDED_MINUTES = 10;
/** For finding out whether a message is due. The ledger stays open longer, to take back a message that was not delivered. */
const LEDGER_TIMEOUT_MS = 5_000;
/** How many equal rescues of a day are posted before the pauses begin. */
const PROMPT_RESCUES = 3;

/** Sends the problems of `guard` to NOTIFY_WEBHOOK_URL: at once, and then less and less often. */
export class GuardNotifier {
  readonly #log: Log;
  /** The last fallback of a process that keeps running. */
  readonly #memory: OpenLedger[];
  readonly #triedAt = new Map<string, number>();

  constructor(log: Log, { isLoop }: { isLoop: boolean }) {
    this.#log = log;
    this.#memory = isLoop ? [createMemoryLedger()] : [];
  }

  async send(
    { key, isNew = false, hasMadeRoom = false, report, ...notice }: Notice,
    configuration: Configuration,
    cluster: string | undefined,
    context: CommandContext,
  ): Promise<void> {
    const { sinks } = configuration.reporting;
    // A loop must not query the store, or a webhook that fails, at every check.
    if (hasMadeRoom) this.#triedAt.clear();
    if (!isNew && performance.now() - (this.#triedAt.get(key) ?? -Infinity) < MINUTE_MS) return;
    this.#triedAt.set(key, performance.now());
    const deliver = async (): Promise<boolean> => {
      const message = { command: 'guard', cluster, ...notice, isProblem: true };
      const failures = await notify({ ...message, report: { ...report, cluster } }, sinks, context);
      for (const warning of failures) logWarning(this.#log, warning);
      return failures.length === 0;
    };
    const subject = { channel: [sinks.webhook?.url.href, cluster], key, isNew, hasMadeRoom };
    // After a signal there is no time for a ledger, and no further check.
    if (context.signal.aborted) {
      await deliver();
      return;
    }
    for (const open of [...listLedgers(configuration, context.env), ...this.#memory]) {
      try {
        return await deliverIfDue(open, subject, deliver, context.signal);
      } catch (error) {
        if (isBug(error)) throw error;
        this.#log.debug({ reason: formatError(error) }, 'notification not recorded');
      }
    }
    if (isNew || hasMadeRoom || new Date().getUTCMinutes() < UNRECORDED_MINUTES) await deliver();
    else this.#log.warn('notification postponed to the next hour: neither the store nor etcd can record it');
  }
}

type Subject = Pick<Notice, 'key' | 'isNew' | 'hasMadeRoom'> & { channel: (string | undefined)[] };

/** @throws if the ledger does not work. Nothing was sent then */
async function deliverIfDue(
  open: OpenLedger,
  subject: Subject,
  deliver: () => Promise<boolean>,
  shutdown: AbortSignal,
): Promise<void> {
  const slow = new AbortController();
  const timer = setTimeout(() => slow.abort(new Error('timeout')), LEDGER_TIMEOUT_MS).unref();
  const end = AbortSignal.timeout(2 * LEDGER_TIMEOUT_MS + NOTIFY_TIMEOUT_MS);
  using ledger = await open(AbortSignal.any([shutdown, slow.signal, end]));
  const { name, marker, isDue, expired } = planEntry(await ledger.list(), subject, new Date());
  if (!isDue) return;
  // Every guard finds a problem, but only one has started a rescue.
  if (!(await ledger.add(name)) && !subject.isNew && !subject.hasMadeRoom) return;
  clearTimeout(timer);
  const isDelivered = await deliver();
  if (isDelivered && subject.hasMadeRoom) await ledger.add(marker).catch(() => undefined);
  // A store may forbid deletions. Expired entries do not count.
  for (const entry of isDelivered ? expired : [name]) await ledger.remove(entry).catch(() => undefined);
}

/**
 * Decides whether a message is due. The pause is an hour, doubled for each further message of the last day. Only a rescue that was
 * posted makes other problems new again, so the pauses between those messages also limit all others during a flood.
 * @param entries `ID-MINUTE` for each message that was sent, and for each marker of a rescue
 * @returns the entry to add if it is sent. Guards that check in the same minute get the same one, and only one can add it
 */
export function planEntry(
  entries: readonly string[],
  { channel, key, isNew = false, hasMadeRoom = false }: Subject,
  now: Date,
): { name: string; marker: string; isDue: boolean; expired: string[] } {
  const toId = (...parts: string[]): string =>
    createHash('sha256')
      .update(JSON.stringify([...channel, ...parts]))
      .digest('hex')
      .slice(0, 16);
  const list = (id: string): string[] => entries.filter((entry) => entry.startsWith(`${id}-`));
  const id = toId(key, ...(hasMadeRoom ? [] : list(toId()).toSorted().slice(-1)));
  const minute = Math.floor(now.getTime() / MINUTE_MS);
  // The absolute value keeps a clock that was ahead from silencing the guard.
  const getAge = (entry: string): number => Math.abs(now.getTime() - Number(entry.split('-')[1]) * MINUTE_MS);
  const ages = list(id)
    .map(getAge)
    .filter((age) => age < DAY_MS);
  const doublings = ages.length - (hasMadeRoom ? PROMPT_RESCUES : 1);
  return {
    name: `${id}-${minute}`,
    marker: `${toId()}-${minute}`,
    isDue: isNew || doublings < 0 || Math.min(...ages) >= HOUR_MS * 2 ** doublings,
    expired: entries.filter((entry) => getAge(entry) >= DAY_MS),
  };
}

/** A set of names that other processes share. It records which notifications were sent. */
interface Ledger extends Disposable {
  list(): Promise<string[]>;
  /** @returns false if another process has just added that name */
  add(name: string): Promise<boolean>;
  remove(name: string): Promise<void>;
}

type OpenLedger = (signal: AbortSignal) => Promise<Ledger>;

const FILE_PREFIX = 'guard-notified-';
const ROLE_PREFIX = 'etcd-upkeep/notified/';
/** The directory of a cluster whose name is not set. Its ID is unknown while etcd is unreachable. */
const UNNAMED = 'etcd-upkeep-guard';

/** Lists the ledgers. Later ones are fallbacks: the problem to report may be that the store or etcd does not work. */
function listLedgers(configuration: Configuration, env: Environment): OpenLedger[] {
  const directory = configuration.reporting.clusterName ?? UNNAMED;
  // The settings of the store may be valid even if others are not.
  const reader = createEnvironmentReader(env);
  const store = readStore(reader);
  const ledgers: OpenLedger[] = [];
  if (reader.read('BACKUP_ENABLED') && reader.problems.length === 0)
    ledgers.push((signal) => openFiles(store, directory, signal));
  if (configuration.ok) ledgers.push((signal) => openRoles(configuration, signal));
  // The temporary directory of a pod ends with the pod.
  if (env.KUBERNETES_SERVICE_HOST === undefined)
    ledgers.push((signal) => openFiles({ kind: 'file', directory: tmpdir() }, UNNAMED, signal));
  return ledgers;
}

async function openFiles(config: StoreConfig, directory: string, signal: AbortSignal): Promise<Ledger> {
  const store = await openStore(config, directory, signal);
  return {
    list: async () =>
      (await store.list((name) => name.startsWith(FILE_PREFIX))).map(({ name }) =>
        name.slice(FILE_PREFIX.length),
      ),
    add: async (name) => {
      if (config.kind === 'file') await store.prepare();
      try {
        await store.writeText(`${FILE_PREFIX}${name}`, 'etcd-upkeep guard has sent a notification.\n');
        return true;
      } catch (error) {
        if (isStoreError(error, 'taken')) return false;
        throw error;
      }
    },
    remove: (name) => store.remove(`${FILE_PREFIX}${name}`),
    [Symbol.dispose]: () => undefined,
  };
}

/** Roles, because etcd refuses keys at NOSPACE. */
async function openRoles({ config }: Configuration & { ok: true }, signal: AbortSignal): Promise<Ledger> {
  const { discover } = await import('../../etcd/cluster/discover.ts');
  const { Roles } = await import('../../etcd/lock/role-lock.ts');
  const client = await discover(config.etcd, signal);
  const roles = new Roles(client, { isCleanUp: true });
  return {
    list: async () => (await roles.list(ROLE_PREFIX)).map((role) => role.slice(ROLE_PREFIX.length)),
    add: (name) => roles.add(`${ROLE_PREFIX}${name}`),
    remove: (name) => roles.delete(`${ROLE_PREFIX}${name}`),
    [Symbol.dispose]: () => client.close(),
  };
}

function createMemoryLedger(): OpenLedger {
  const names = new Set<string>();
  return async () => ({
    list: async () => [...names],
    add: async (name) => names.add(name).has(name),
    remove: async (name) => void names.delete(name),
    [Symbol.dispose]: () => undefined,
  });
}
