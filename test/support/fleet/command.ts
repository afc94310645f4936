import assert from 'node:assert/strict';
import type { FleetReport } from '../../../src/fleet/report.ts';
import { runInProcess } from '../process/in-process-command.ts';

/** Runs `fleet -o json` in this process, and asserts its exit code. */
export async function runFleet(env: Record<string, string>, code: number, ...args: string[]) {
  const { stdout, stderr, code: actual } = await runInProcess(['fleet', '-o', 'json', ...args], env);
  assert.equal(actual, code, `${stdout}\n${stderr}`);
  const report: FleetReport = JSON.parse(stdout);
  return {
    ...report,
    stderr,
    /** Each row as `NAME STATUS`. */
    rows: report.clusters.map(({ cluster, status }) => `${cluster} ${status}`),
    find: (name: string) => report.clusters.find(({ cluster }) => cluster === name) ?? assert.fail(name),
  };
}

export const MAX_AGE = ['--max-age', '26h'];
