import { test } from 'node:test';
import { assertAlerts, assertSilent, listRules, renderRules, type Series } from './rules.ts';

/** The alerts on run metrics over a healthy week, with a textfile on each node. There is a sample every five minutes. */

const [HOUR, DAY] = [12, 288];
const MIB = 2 ** 20;
const NODES = ['cp-1', 'cp-2', 'cp-3'];
/** The node of each day's run, and the MiB of the database before and after that run. */
const RUNS: [node: string, before: number, after: number][] = [
  ['cp-2', 40, 40],
  ['cp-1', 100, 100],
  ['cp-1', 100, 100],
  ['cp-3', 300, 300],
  ['cp-1', 300, 100],
  ['cp-1', 100, 100],
  ['cp-2', 110, 110],
];

function simulateWeek(isAway: (node: string, step: number) => boolean, runs = RUNS): Series {
  const latest = new Map<string, { node: string; value: number }>();
  const samples: Record<string, string[]> = {};
  for (let step = 0; step < 7 * DAY; step += 1) {
    const now = step * 300;
    const write = (node = '', metrics: Record<string, number> = {}, labels = '') => {
      for (const [name, value] of Object.entries(metrics))
        latest.set(`etcd_upkeep_${name}{cluster="a",instance="${node}"${labels}}`, { node, value });
    };
    const ended = {
      last_run_timestamp_seconds: now,
      last_success_timestamp_seconds: now,
      last_run_exit_code: 0,
      run_duration_seconds: 60,
      suspected_losses: 0,
      copy_success: 1,
    };
    const run = runs[step / DAY];
    if (run) {
      const [node, before, after] = run;
      write(node, {
        ...ended,
        backup_raw_bytes: before * MIB,
        client_certificate_expiry_timestamp_seconds: 3e7,
      });
      write(node, { member_db_size_bytes: before * MIB }, ',member="m",when="before"');
      write(node, { member_db_size_bytes: after * MIB }, ',member="m",when="after"');
      write(node, { objects: 100 + step }, ',resource="pods"');
      write(node, { step_status: 0 }, ',step="disarm",status="failed"');
    }
    // Hourly backups and the guard's checks change nodes.
    const ofBackup = Object.entries(ended).map(([name, value]) => [`backup_${name}`, value]);
    if (step % HOUR === 0) write(NODES[(step / HOUR) % 3], Object.fromEntries(ofBackup));
    if (step % 2 === 0)
      write(NODES[step % 3], { guard_check_ok: 1, guard_last_check_timestamp_seconds: now });

    for (const [name, { node, value }] of latest)
      (samples[name] ??= Array(step).fill('_')).push(isAway(node, step) ? 'stale' : String(value));
  }
  return Object.fromEntries(Object.entries(samples).map(([name, list]) => [name, list.join(' ')]));
}

const rules = listRules(await renderRules({ values: { backup: { schedule: '@hourly' } } })).filter(
  ({ expr }) => expr.includes('etcd_upkeep_'),
);

// At worst, the rules are evaluated during the minute without the exporter.
for (const [duration, length] of Object.entries({ 'a minute': 1, 'two hours': 2 * HOUR }))
  for (const [when, start] of Object.entries({
    'as a run ends': 0,
    'just after a run': 2,
    'between runs': 9 * HOUR,
  }))
    test(`no alert fires if the exporter of cp-1 is away for ${duration} each day, ${when}`, () =>
      assertSilent(
        rules,
        simulateWeek((node, step) => node === 'cp-1' && step >= DAY && (step - start) % DAY < length),
        '7d',
      ));

test('a real shrink fires although an exporter is away for two hours each day', () =>
  assertAlerts({ groups: [{ name: 'runs', rules }] }, 'EtcdUpkeepBackupShrank', {
    series: simulateWeek(
      (node, step) => node === 'cp-1' && step >= DAY && (step - 9 * HOUR) % DAY < 2 * HOUR,
      RUNS.with(6, ['cp-2', 10, 10]),
    ),
    at: '6d10h',
    firing: [{ cluster: 'a', instance: 'cp-2', severity: 'warning' }],
  }));
