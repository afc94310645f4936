import { createHash } from 'node:crypto';
import type { CommandContext } from '../cli/output.ts';
import type { Configuration } from '../config/config.ts';
import { formatError, isBug } from '../errors.ts';
import { type Log, logWarning } from '../log.ts';
import { NOTIFY_TIMEOUT_MS, notify } from '../sinks/notify.ts';
import { DAY_MS, HOUR_MS, MINUTE_MS } from '../util/async.ts';
import { createMemoryLedger, type Ledger, listLedgers, type OpenLedger } from './ledgers.ts';
import type { Notice } from './notices.ts';

/** A check that has no ledger at all sends only in these first minutes of an hour: the chart's schedule has one check in them. */
const UNRECORDED_MINUTES = 10;
/** For finding out whether a message is due. The ledger stays open longer, to take back a message that was not delivered. */
const LEDGER_TIMEOUT_MS = 5_000;

/** Sends the problems of `guard` to NOTIFY_WEBHOOK_URL: at once, and then less and less often. */
export class GuardNotifier {
  readonly #log: Log;
  /** The last resort of a process that keeps running. */
  readonly #memory: Ledger | undefined;
  readonly #triedAt = new Map<string, number>();

  constructor(log: Log, { isLoop }: { isLoop: boolean }) {
    this.#log = log;
    this.#memory = isLoop ? createMemoryLedger() : undefined;
  }

  async send(
    { key, report, ...notice }: Notice,
    configuration: Configuration,
    clusterId: string | undefined,
    context: CommandContext,
  ): Promise<void> {
    const { clusterName, sinks } = configuration.reporting;
    if (sinks.webhook === undefined) return;
    // A loop must not query the store, or a webhook that fails, at every check.
    if (performance.now() - (this.#triedAt.get(key) ?? -Infinity) < MINUTE_MS) return;
    this.#triedAt.set(key, performance.now());
    const cluster = clusterName ?? clusterId;
    const deliver = async (): Promise<boolean> => {
      const message = { command: 'guard', cluster, ...notice, isProblem: true };
      const failures = await notify({ ...message, report: { ...report, cluster } }, sinks, context);
      for (const warning of failures) logWarning(this.#log, warning);
      return failures.length === 0;
    };
    const subject = [sinks.webhook.url.href, cluster, key];
    const id = createHash('sha256').update(JSON.stringify(subject)).digest('hex').slice(0, 16);
    const memory = this.#memory;
    // After a signal there is no time for a ledger, and no further check.
    if (context.signal.aborted) return void (await deliver());
    for (const open of [
      ...listLedgers(configuration, context.env),
      ...(memory ? [async () => memory] : []),
    ]) {
      try {
        return await deliverIfDue(open, id, deliver, context.signal);
      } catch (error) {
        if (isBug(error)) throw error;
        this.#log.debug({ reason: formatError(error) }, 'notification not recorded');
      }
    }
    if (new Date().getUTCMinutes() < UNRECORDED_MINUTES) await deliver();
    else this.#log.warn('notification postponed to the next hour: neither the store nor etcd can record it');
  }
}

/** @throws if the ledger does not work. Nothing was sent then */
async function deliverIfDue(
  open: OpenLedger,
  id: string,
  deliver: () => Promise<boolean>,
  shutdown: AbortSignal,
): Promise<void> {
  const slow = new AbortController();
  const timer = setTimeout(() => slow.abort(new Error('timeout')), LEDGER_TIMEOUT_MS).unref();
  const end = AbortSignal.timeout(2 * LEDGER_TIMEOUT_MS + NOTIFY_TIMEOUT_MS);
  using ledger = await open(AbortSignal.any([shutdown, slow.signal, end]));
  const { name, expired } = planEntry(await ledger.list(), id, new Date());
  if (name === undefined || !(await ledger.add(name))) return;
  clearTimeout(timer);
  const obsolete = (await deliver()) ? expired : [name];
  // A store may forbid deletions. Expired entries do not count.
  for (const entry of obsolete) await ledger.remove(entry).catch(() => undefined);
}

/**
 * Decides whether a problem is due. The pause is an hour, doubled for each further message of the last day.
 * @param entries `ID-MINUTE` for each message that was sent
 * @returns the entry to add, if it is due. Guards that check in the same minute get the same one, and only one can add it
 */
export function planEntry(
  entries: readonly string[],
  id: string,
  now: Date,
): { name: string | undefined; expired: string[] } {
  // The absolute value keeps a clock that was ahead from silencing the guard.
  const getAge = (entry: string): number => Math.abs(now.getTime() - Number(entry.split('-')[1]) * MINUTE_MS);
  const ages = entries
    .filter((entry) => entry.startsWith(`${id}-`))
    .map(getAge)
    .filter((age) => age < DAY_MS);
  const isDue = Math.min(...ages) >= HOUR_MS * 2 ** (ages.length - 1);
  return {
    name: isDue ? `${id}-${Math.floor(now.getTime() / MINUTE_MS)}` : undefined,
    expired: entries.filter((entry) => getAge(entry) >= DAY_MS),
  };
}
