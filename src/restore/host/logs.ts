import { glob, open, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { readAt } from '../../backup/unpack.ts';
import { escapeControls } from '../../util/format.ts';
import type { Target } from '../target.ts';
import type { StaticPod } from './static-pods.ts';

// Finds out from etcd's log why it has exited. The result is only shown, and decides nothing.

const POD_LOGS = '/var/log/pods';
const TAIL_BYTES = 2 ** 18;
const MAX_LINE_LENGTH = 1000;
const QUERY_TIMEOUT_MS = 10_000;
/** The fatal lines of logrus, zap, capnslog, klog and the Go runtime. */
const FATAL = /level=(?:fatal|panic)|"level":"(?:fatal|panic)"| C \| |^F\d{4} |^panic: |^fatal error: /;
const REJECTED_FLAG =
  /^flag provided but not defined|^invalid (?:boolean )?value |(?:failed to verify|error verifying) flags/;

export const isFatal = (line: string): boolean => FATAL.test(line) || REJECTED_FLAG.test(line);

export const quoteLine = (line = ''): string =>
  escapeControls(line.replaceAll(/K10\w+::[^\s"]+/g, '[token]').replace(/,"stacktrace":.*/, '}')).slice(
    0,
    MAX_LINE_LENGTH,
  );

export const locateLog = (component: string, unit: string | undefined): string =>
  unit === undefined ? `${POD_LOGS}/*_${component}-*/${component}/` : `journalctl -u ${unit}`;

/** The last fatal line of etcd's most recent process. Empty if there is none, or if the log cannot be read. */
export async function findFatalLine(target: Target): Promise<string> {
  const pod = target.pods.get('etcd');
  const text = await (pod ? readPodLog(target, pod) : readUnitLog(target)).catch(() => '');
  target.signal.throwIfAborted();
  const lines = text.split('\n').filter(isFatal);
  // After zap's line, Go repeats a panic without its cause.
  return quoteLine(lines.findLast((line) => line.startsWith('{')) ?? lines.at(-1));
}

async function readPodLog({ node }: Target, { name, container }: StaticPod): Promise<string> {
  let newest = { path: '', mtimeMs: 0, size: 0 };
  const pattern = `${name.replace('/', '_')}-*/${container}/*.log`;
  for await (const found of glob(pattern, { cwd: node.toLocalPath(POD_LOGS) })) {
    const path = node.toLocalPath(join(POD_LOGS, found));
    const { mtimeMs, size } = await stat(path);
    if (mtimeMs > newest.mtimeMs) newest = { path, mtimeMs, size };
  }
  await using file = await open(newest.path);
  const tail = await readAt(file, Math.max(0, newest.size - TAIL_BYTES), TAIL_BYTES);
  return tail.toString().replaceAll(/^\S+ std(?:out|err) [FP] /gm, '');
}

async function readUnitLog(target: Target): Promise<string> {
  const unit = target.member.unit ?? 'etcd';
  const state = await querySystemd(target, 'systemctl', 'show', '--property=ExecMainPID', unit);
  const pid = /=([1-9]\d*)/.exec(state)?.[1];
  if (pid === undefined) return '';
  return querySystemd(target, 'journalctl', '--boot', `_PID=${pid}`, '--lines=1000', '--output=cat');
}

/** The output of systemctl or journalctl. Empty if the program is missing or hangs, as on a failing disk. */
export async function querySystemd(
  { node, signal }: Target,
  ...command: [string, ...string[]]
): Promise<string> {
  const timeout = AbortSignal.timeout(QUERY_TIMEOUT_MS);
  try {
    return (await node.run(command, AbortSignal.any([signal, timeout])))?.stdout.trim() ?? '';
  } catch (error) {
    if (error !== timeout.reason) throw error;
    return '';
  }
}
