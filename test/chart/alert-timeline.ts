import type { SettingRow } from '../support/setting-rows.ts';
import type { Series } from './rules.ts';

/**
 * A model of a release and its etcd, with one sample an hour. etcd gets 150,000 revisions a day. Only runs compact it,
 * unless that step is off.
 */

/** Hour 0 is Thursday, 1 January 1970 at 05:00, after that night's run would have started. */
const INSTALL_HOUR = 5;
const REVISIONS_PER_HOUR = 6250;
const MB = 1e6;
/** Events triple the data between these hours. */
const [EVENTS_FROM, EVENTS_UNTIL] = [30, 56];

export type Fault = 'runs stop' | 'compactions stop' | 'objects are deleted' | 'no metrics arrive';

function matchesCronField(field: string, value: number, minimum = 0): boolean {
  const [range = '', step = '1'] = field.split('/');
  const [from = 0, until = from] = range === '*' ? [minimum, Infinity] : range.split('-').map(Number);
  return value >= from && value <= until && (value - from) % Number(step) === 0;
}

/** The hours of a year in which a run starts. The schedule must not restrict the month, or both day and weekday. */
export function listRunHours(schedule: string): number[] {
  const [, hours = '', days = '', , weekdays = ''] = schedule.split(' ');
  return Array.from({ length: 364 * 24 }, (_, hour) => hour).filter((hour) => {
    const date = new Date((INSTALL_HOUR + hour) * 3_600_000);
    return (
      matchesCronField(hours, date.getUTCHours()) &&
      matchesCronField(days, date.getUTCDate(), 1) &&
      matchesCronField(weekdays, date.getUTCDay())
    );
  });
}

/** The hours that the window needs to fill. */
export function getWindowHours({ compaction: { retention = 10_000 } = {} }: SettingRow['values']): number {
  if (typeof retention === 'number') return Math.ceil(retention / REVISIONS_PER_HOUR);
  return Number.parseInt(retention, 10) * (retention.endsWith('d') ? 24 : 1);
}

/** The revision to which the last of these runs compacts. */
function findTarget(values: SettingRow['values'], runs: number[]): number {
  const { retention = 10_000 } = values.compaction ?? {};
  const now = runs.at(-1) ?? 0;
  if (typeof retention === 'number') return now * REVISIONS_PER_HOUR - retention;
  // Every other run is a little early, so a mark whose age equals the window is still too young.
  const oldest = now - getWindowHours(values) - (runs.length % 2 === 0 ? 0.1 : 0);
  return (runs.findLast((hour) => hour <= oldest) ?? 0) * REVISIONS_PER_HOUR;
}

const ofRun = (metric: string, labels = ''): string => `etcd_upkeep_${metric}{cluster="a"${labels}}`;
const ofEtcd = (metric: string): string => `etcd_${metric}{job="kube-etcd",instance="m1"}`;
const ofCronJob = (metric: string, name = 'etcd-upkeep'): string =>
  `kube_cronjob_${metric}{namespace="kube-system",cronjob="${name}"}`;

interface Timeline {
  values: SettingRow['values'];
  runHours: number[];
  endHour: number;
  fault?: { kind: Fault; fromHour: number };
}

export function simulate({ values, runHours, endHour, fault }: Timeline): Series {
  const { backup = {}, compaction = {}, defrag = {} } = values;
  // With raised thresholds, the file is one that only the default thresholds would have defragmented.
  const isTolerated = defrag.minFragmentation !== undefined || defrag.minDbSize !== undefined;
  let [size, compacted] = [isTolerated ? 1000 * MB : 0, 0];
  const latest = new Map<string, number>();
  const samples = new Map<string, string[]>();
  for (let hour = 0; hour <= endHour; hour++) {
    const has = (kind: Fault) => fault?.kind === kind && hour >= fault.fromHour;
    const report = (name: string, value: number) => {
      if (!(has('no metrics arrive') && name.startsWith('etcd_upkeep_'))) latest.set(name, value);
    };
    const hasEvents = !isTolerated && hour >= EVENTS_FROM && hour < EVENTS_UNTIL;
    const inUse = (isTolerated ? 300 : 150) * MB * (hasEvents ? 3 : 1);
    size = Math.max(size, inUse);
    if (compaction.enabled === false && !has('compactions stop')) compacted = hour * REVISIONS_PER_HOUR;

    if (runHours.includes(hour) && !has('runs stop')) {
      if (backup.enabled !== false) report(ofRun('backup_raw_bytes'), size);
      report(ofRun('member_db_size_bytes', ',member="m1",when="before"'), size);
      if (compaction.enabled !== false && !has('compactions stop')) {
        const runs = runHours.filter((start) => start <= hour);
        compacted = Math.max(compacted, findTarget(values, runs));
      }
      if (defrag.enabled !== false && !isTolerated) size = inUse;
      report(ofRun('member_db_size_bytes', ',member="m1",when="after"'), size);
      report(ofRun('objects', ',resource="pods"'), has('objects are deleted') ? 100 : 1000);
      report(ofRun('objects', ',resource="events"'), hasEvents ? 90_000 : 10);
      report(ofRun('run_duration_seconds'), 60);
      report(ofRun('last_run_exit_code'), 0);
      report(ofRun('last_run_timestamp_seconds'), hour * 3600);
      report(ofRun('last_success_timestamp_seconds'), hour * 3600);
      report(ofCronJob('status_last_successful_time'), hour * 3600);
    }
    report(ofCronJob('created'), 0);
    report(ofCronJob('status_last_successful_time', 'etcd-upkeep-guard'), hour * 3600);
    report(ofRun('guard_check_ok'), 1);
    report(ofRun('guard_last_check_timestamp_seconds'), hour * 3600);
    report(ofEtcd('server_quota_backend_bytes'), 8000 * MB);
    report(ofEtcd('mvcc_db_total_size_in_bytes'), size);
    report(ofEtcd('mvcc_db_total_size_in_use_in_bytes'), inUse);
    report(ofEtcd('debugging_mvcc_current_revision'), hour * REVISIONS_PER_HOUR);
    report(ofEtcd('debugging_mvcc_compact_revision'), compacted);

    for (const [name, value] of latest) {
      const list = samples.get(name) ?? Array.from({ length: hour }, () => '_');
      // A scrape of etcd fails now and then.
      list.push(name.includes('kube-etcd') && hour % 100 === 99 ? 'stale' : String(value));
      samples.set(name, list);
    }
  }
  return Object.fromEntries([...samples].map(([name, list]) => [name, list.join(' ')]));
}
