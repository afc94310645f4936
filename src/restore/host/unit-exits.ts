import { poll } from '../../util/async.ts';
import type { Target } from '../target.ts';
import { isFatal, querySystemd, quoteLine } from './logs.ts';

/** A unit keeps exiting once it has exited this often, over this time. A joining k3s exits until the first server is ready. */
const MAX_EXITS = 3;
const PATIENCE_MS = 60_000;
const CHECK_MS = 1000;
/** The unit was started at most this long before the wait began. Older lines of its log are of another run. */
const START_MS = 10_000;
/** How long journald may need to store the lines of a process that has exited. */
const JOURNAL_LAG_MS = 5000;
const ERROR = /level=error|"level":"error"|^Error: /;

/**
 * Watches a unit that was just started, and prints why it exits.
 * @returns a function to poll, which returns the reason once there is no point in waiting. Restarts do not count while the
 *   unit `awaitsPeers`
 */
export function watchUnit(target: Target, unit: string) {
  let checkAt = 0;
  let restarts = Infinity;
  let exitTimes: number[] = [];
  let shown = '';
  return async (elapsedMs: number, awaitsPeers = false): Promise<string | undefined> => {
    if (awaitsPeers) exitTimes = [];
    if (elapsedMs < checkAt) return undefined;
    checkAt = elapsedMs + CHECK_MS;

    const state = await readState(target, unit);
    const hasRestarted = state.restarts > restarts;
    restarts = state.restarts;
    if (!hasRestarted && !state.hasFailed) return undefined;

    const line = await readFatalLine(target, unit, state, elapsedMs);
    if (state.hasFailed) return `${unit} has failed: ${line}`;
    exitTimes.push(elapsedMs);
    if (exitTimes.length >= MAX_EXITS && elapsedMs - Math.min(...exitTimes) >= PATIENCE_MS)
      return `${unit} keeps exiting: ${line}`;

    const withoutTimes = line.replaceAll(/\d+/g, '');
    if (withoutTimes !== shown) target.note(`${unit} has exited, and systemd starts it again: ${line}`);
    shown = withoutTimes;
    return undefined;
  };
}

/** Without a working systemctl, the unit has neither failed nor restarted. */
async function readState(target: Target, unit: string) {
  const properties = '--property=ActiveState,Job,NRestarts,ExecMainPID';
  const text = await querySystemd(target, 'systemctl', 'show', properties, unit);
  return {
    restarts: Number(/^NRestarts=(\d+)/m.exec(text)?.[1]),
    pid: /^ExecMainPID=([1-9]\d*)/m.exec(text)?.[1],
    // While the start is queued, the state is still that of an earlier run.
    hasFailed: /^ActiveState=failed/m.test(text) && !/^Job=[1-9]/m.test(text),
  };
}

async function readFatalLine(
  target: Target,
  unit: string,
  { pid, hasFailed }: Awaited<ReturnType<typeof readState>>,
  elapsedMs: number,
): Promise<string> {
  const seconds = Math.ceil((elapsedMs + START_MS) / 1000);
  const options = [`--since=-${seconds}s`, '--lines=1000', '--output=cat'];
  const read = (...matches: string[]): Promise<string> =>
    querySystemd(target, 'journalctl', ...matches, ...options);

  // journald can lag behind. If it reads a line after its process has exited, it records the PID but not the unit.
  const ofProcess = pid === undefined ? [] : [`_PID=${pid}`];
  if (hasFailed && pid !== undefined)
    for await (const _ of poll({ timeoutMs: JOURNAL_LAG_MS, pauseMs: 250, signal: target.signal }))
      if ((await read(...ofProcess)) !== '') break;

  // Unlike --unit, these fields leave out what systemd says about the unit.
  const lines = (
    await read(`_SYSTEMD_UNIT=${unit}.service`, ...ofProcess.flatMap((match) => ['+', match]))
  ).split('\n');
  const line =
    lines.findLast((one) => isFatal(one)) ?? lines.findLast((one) => ERROR.test(one)) ?? lines.at(-1);
  return quoteLine(line) || 'it has logged nothing';
}
