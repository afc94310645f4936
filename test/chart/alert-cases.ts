import type { Case, Series } from './rules.ts';

/** When each alert must fire, and when not. Samples come every five minutes from 1970 on: 12 an hour, 288 a day. */

const HOUR = 12;
const DAY = 288;

/** A series that holds each value for a number of steps. */
const steps = (...parts: [value: number | string, count: number][]): string =>
  parts.map(([value, count]) => (value === '_' ? `_x${count}` : `${value}+0x${count - 1}`)).join(' ');
const always = (value: number): string => steps([value, 10 * DAY]);

const run = (metric: string, labels = ''): string => `etcd_upkeep_${metric}{cluster="a"${labels}}`;
const success = (labels = ''): string => run('last_success_timestamp_seconds', labels);
const ended = (labels = ''): string => run('last_run_timestamp_seconds', labels);
const code = (labels = ''): string => run('last_run_exit_code', labels);
const etcd = (metric: string, labels = ''): string =>
  `etcd_${metric}{job="kube-etcd",instance="m1"${labels}}`;
const SIZE = etcd('mvcc_db_total_size_in_bytes');
const IN_USE = etcd('mvcc_db_total_size_in_use_in_bytes');
const QUOTA = etcd('server_quota_backend_bytes');
const COMPACTED = etcd('debugging_mvcc_compact_revision');
const CURRENT = etcd('debugging_mvcc_current_revision');
const DEFRAG = etcd('disk_defrag_inflight');

/** The metrics of a node's last run. Without an error code, they are those of an older image. */
export const endedOnNode = (
  node: string,
  end: number,
  exitCode: number,
  error?: string,
  prefix = 'last_run',
): Series => ({
  [run(`${prefix}_timestamp_seconds`, `,instance="${node}"`)]: always(end),
  [run(`${prefix}_exit_code`, `,instance="${node}"`)]: always(exitCode),
  ...(error && {
    [run(`${prefix}_error`, `,instance="${node}",code="${error}"`)]: always(error === 'none' ? 0 : 1),
  }),
});
/** Two nodes with a textfile each. The run on the first node is older. */
const twoNodes = (first: number, second: number): Series => ({
  ...endedOnNode('n1', 3600, first),
  ...endedOnNode('n2', 7200, second),
});
const exited = (value: number): Series => ({ [code()]: always(value), [ended()]: always(3600) });
const reported = (metric: string, value: number): Series => ({ ...exited(0), [run(metric)]: always(value) });
/** The database sizes of a first run, and the raw sizes of its backup and of the next. */
const runs = (before: number, after: number, next: number): Series => ({
  [success()]: steps([0, DAY], [86_400, DAY]),
  [run('backup_raw_bytes')]: steps([before, DAY], [next, DAY]),
  [run('member_db_size_bytes', ',member="m",when="before"')]: steps([before, DAY], [next, DAY]),
  [run('member_db_size_bytes', ',member="m",when="after"')]: steps([after, DAY], [next, DAY]),
});
/** The sizes of a run every six hours, each before and after it. */
const sixHourly = (...sizes: [before: number, after: number][]): Series => {
  const series = (index: 0 | 1) => steps(...sizes.map((pair): [number, number] => [pair[index], 6 * HOUR]));
  return {
    [success()]: steps(...sizes.map((_, index): [number, number] => [index * 21_600, 6 * HOUR])),
    [run('backup_raw_bytes')]: series(0),
    [run('member_db_size_bytes', ',member="m",when="before"')]: series(0),
    [run('member_db_size_bytes', ',member="m",when="after"')]: series(1),
  };
};
const LARGE: [number, number] = [1000, 1000];
const SMALL: [number, number] = [300, 300];
/** The textfiles of nodes, with one run a day. Each run has its node, and the sizes before and after it. */
function runsOnNodes(...days: [node: string, before: number, after?: number][]): Series {
  const series: Series = {};
  for (const node of new Set(days.map(([name]) => name))) {
    const newest = days.map((_, day) => days.findLastIndex(([name], index) => name === node && index <= day));
    const hold = (getValue: (day: number) => number | undefined): string =>
      steps(...newest.map((day): [number | string, number] => [day < 0 ? '_' : (getValue(day) ?? 0), DAY]));
    const labels = `,instance="${node}"`;
    series[success(labels)] = hold((day) => day * 86_400);
    series[run('backup_raw_bytes', labels)] = hold((day) => days[day]?.[1]);
    series[run('member_db_size_bytes', `${labels},member="m",when="before"`)] = hold((day) => days[day]?.[1]);
    series[run('member_db_size_bytes', `${labels},member="m",when="after"`)] = hold(
      (day) => days[day]?.[2] ?? days[day]?.[1],
    );
  }
  return series;
}
const durations = (usually: number, lately: number): Series => ({
  [run('run_duration_seconds')]: steps([usually, 7 * DAY], [lately, DAY]),
  [ended()]: steps([3600, 7 * DAY], [7 * 86_400, DAY]),
});
const filled = (percent: number): Series => ({ [SIZE]: always(percent * 1e7), [QUOTA]: always(1e9) });

const A = { cluster: 'a' };
const M1 = { job: 'kube-etcd', instance: 'm1' };
const critical = (labels: object) => ({ ...labels, severity: 'critical' });
const warning = (labels: object) => ({ ...labels, severity: 'warning' });
const info = (labels: object) => ({ ...labels, severity: 'info' });

const NOSPACE = etcd('debugging_server_alarms', ',server_id="1",alarm_type="NOSPACE"');
const CORRUPT = etcd('debugging_server_alarms', ',server_id="1",alarm_type="CORRUPT"');
const INTACT = etcd('server_healthcheck', ',type="readyz",name="data_corruption"');
const NO_SPACE = critical({ job: 'kube-etcd', alarm_type: 'NOSPACE' });
const DIFFERENT = critical({ job: 'kube-etcd', alarm_type: 'CORRUPT' });
/** Measured on etcd 3.6: four writers hit the quota and the alarm is disarmed, twice. */
const FOUR_WRITERS = steps([4, 6], [3, 6], [7, 3], [6, DAY]);
const disarm = (status: string, value: number, instance = 'n1', end = 3600): Series => ({
  [run('step_status', `,instance="${instance}",step="disarm",status="${status}"`)]: always(value),
  [ended(`,instance="${instance}"`)]: always(end),
});

/** The runs' CronJob as kube-state-metrics reports it. It was created at the start of the series. */
const cronJob = (metric: string, name = 'etcd-upkeep'): string =>
  `kube_cronjob_${metric}{namespace="kube-system",cronjob="${name}"}`;
const CREATED: Series = { [cronJob('created')]: always(0) };
const succeeded = (...at: [second: number | string, steps: number][]): Series => ({
  ...CREATED,
  [cronJob('status_last_successful_time')]: steps(...at),
});
/** A Job that started at the given second, with or without the condition Failed. */
const job = (owner: string, start: number, isFailed = true): Series => {
  const labels = (more: string) => `{namespace="kube-system",job_name="${owner}-${start}"${more}}`;
  return {
    [`kube_job_owner${labels(`,owner_kind="CronJob",owner_name="${owner}"`)}`]: always(1),
    [`kube_job_status_start_time${labels('')}`]: always(start),
    ...(isFailed && {
      [`kube_job_failed${labels(',condition="true"')}`]: always(1),
      [`kube_job_failed${labels(',condition="false"')}`]: always(0),
    }),
  };
};
/** A Job that has a pod at work for so many steps. A pod that is terminating does not count. */
const activeJob = (owner: string, start: number, count = DAY): Series => ({
  ...job(owner, start, false),
  [`kube_job_status_active{namespace="kube-system",job_name="${owner}-${start}"}`]: steps(
    [1, count],
    [0, DAY],
  ),
});
const OF_RELEASE = { namespace: 'kube-system' };
const RUN = 'etcd-upkeep';
const RUN_FAILED = warning({ ...OF_RELEASE, owner_name: RUN });
const GUARD = 'etcd-upkeep-guard';
const DRILL = 'etcd-upkeep-drill';
/** A drill succeeded in the first hour, and optionally again at the given second. */
const drillSucceeded = (again = 3600): Series => ({
  ...succeeded([3600, DAY]),
  [cronJob('created', DRILL)]: always(0),
  [cronJob('status_last_successful_time', DRILL)]: steps([3600, 3 * HOUR], [again, DAY]),
});
const DRILL_FAILED = warning({ ...OF_RELEASE, owner_name: DRILL });

/** A guard whose checks have the given result, and were sent at the given seconds. */
const checked = (ok: string, at: string, labels = ''): Series => ({
  [run('guard_check_ok', labels)]: ok,
  [run('guard_last_check_timestamp_seconds', labels)]: at,
});
const ON_TIME = `0+300x${DAY}`;
const guardSucceeded = (at: string): Series => ({
  [cronJob('created', GUARD)]: always(0),
  [cronJob('status_last_successful_time', GUARD)]: at,
});

const EXPIRY = 'client_certificate_expiry_timestamp_seconds';
const expires = (days: number, end = 3600, labels = ''): Series => ({
  [run(EXPIRY, labels)]: always(days * 86_400),
  [ended(labels)]: always(end),
});

/** A backup of backup.schedule with these metrics, which ended at the given second. */
const backedUp = (metrics: Record<string, number>, end = 3600, labels = ''): Series =>
  Object.fromEntries(
    Object.entries({ ...metrics, last_run_timestamp_seconds: end }).map(([name, value]) => [
      run(`backup_${name}`, labels),
      always(value),
    ]),
  );
const BACKUP_SUCCESS = run('backup_last_success_timestamp_seconds');
const BACKUP = 'etcd-upkeep-backup';
const backupSucceeded = (at: string): Series => ({
  [cronJob('created', BACKUP)]: always(0),
  [cronJob('status_last_successful_time', BACKUP)]: at,
});

/** A run or a check has reported this usage at the given second. */
const sawUsage = (reporter: string, at: number, usage: number): Series => ({
  [run('quota_usage_ratio', `,instance="${reporter}"`)]: always(usage),
  [run('quota_usage_timestamp_seconds', `,instance="${reporter}"`)]: always(at),
});

const fires = (series: Series, at: string, ...firing: Case['firing']): Case => ({ series, at, firing });
const quiet = (series: Series, at: string): Case => ({ series, at, firing: [] });

/** The cases of an alert that has the label `code`. */
function buildCodeCases(exitCode: number, prefix?: string): Record<string, Case> {
  const failed = (node: string, end: number, error?: string) =>
    endedOnNode(node, end, exitCode, error, prefix);
  const first = failed('n1', 3600, 'store-full');
  const beside = (second: Series, ...labels: object[]) =>
    fires({ ...first, ...second }, '30m', ...labels.map((one) => warning({ ...A, ...one })));
  const [full, denied] = [{ code: 'store-full' }, { code: 'store-access-denied' }];
  return {
    'with the code of the newest run': beside(failed('n2', 7200, denied.code), denied),
    'without a code if the newest run has an older image': beside(failed('n2', 7200), {}),
    'without the code none': beside(failed('n2', 7200, 'none'), {}),
    'once for a tie with one code': beside(failed('n2', 3600, full.code), full),
    'for each code of a tie': beside(failed('n2', 3600, denied.code), full, denied),
    'once for a tie with an older image': beside(failed('n2', 3600), full),
    'not for the code of an older run': beside(endedOnNode('n2', 7200, 0, 'none', prefix)),
  };
}

export const CASES: Record<string, Record<string, Case>> = {
  EtcdUpkeepNoSuccess: {
    'more than 26 hours after the last': fires({ [success()]: always(3600) }, '27h30m', critical(A)),
    'also when hourly backups succeed': fires(
      { [success()]: always(3600), [BACKUP_SUCCESS]: `0+300x${2 * DAY}` },
      '27h30m',
      critical(A),
    ),
    'when there never was one': fires({ [ended()]: always(600) }, '30m', critical(A)),
    'also when the figures are lost': fires(
      { [success()]: steps([3600, HOUR], ['_', 3 * DAY]) },
      '27h30m',
      critical(A),
    ),
    'not before': quiet({ [success()]: always(3600), [ended()]: always(3600) }, '27h'),
    'not when another node had one': quiet(
      {
        [success(',instance="n1"')]: always(3600),
        [success(',instance="n2"')]: steps([3600, 2 * DAY], [2 * 86_400, DAY]),
      },
      '60h',
    ),
  },
  EtcdUpkeepNotSeen: {
    'when no run sends metrics': fires({ up: always(1) }, '26h30m', critical({})),
    'not when a run failed': quiet({ [ended()]: always(3600) }, '60h'),
  },
  EtcdUpkeepRunFailed: {
    'after a 4': fires(exited(4), '30m', warning(A)),
    'after a SIGTERM': fires(exited(143), '30m', warning(A)),
    'when the newest of two failed': fires(twoNodes(0, 3), '30m', warning(A)),
    'not while it is tried again': quiet(exited(4), '10m'),
    'not after a 0': quiet(exited(0), '30m'),
    'not after a 5': quiet(exited(5), '30m'),
    'not after a 6': quiet(exited(6), '30m'),
    'not when a newer one went well': quiet(twoNodes(3, 0), '30m'),
    ...buildCodeCases(4),
  },
  EtcdUpkeepRunPartial: {
    'after a 5': fires(exited(5), '30m', warning(A)),
    'not after a 0': quiet(exited(0), '30m'),
    'not after a 4': quiet(exited(4), '30m'),
    ...buildCodeCases(5),
  },
  EtcdUpkeepDataLoss: {
    'when a run holds a backup': fires(reported('suspected_losses', 1), '10m', critical(A)),
    'when an hourly backup does': fires(backedUp({ suspected_losses: 1 }), '10m', critical(A)),
    'not after a later run on another node has seen the release': quiet(
      {
        ...twoNodes(0, 0),
        [run('suspected_losses', ',instance="n1"')]: always(1),
        [run('suspected_losses', ',instance="n2"')]: always(0),
      },
      '10m',
    ),
  },
  EtcdUpkeepBackupShrank: {
    'when it is less than half of what there was': fires(runs(1000, 1000, 400), '30h', warning(A)),
    'for a day': quiet(runs(1000, 1000, 400), '49h'),
    'when half of the objects are gone': fires(
      { [run('objects', ',resource="pods"')]: steps([1000, DAY], [400, DAY]) },
      '30h',
      warning(A),
    ),
    'not for what a defragmentation gave back': quiet(runs(1000, 300, 310), '30h'),
    'not when one of several runs of a day defragmented': quiet(
      sixHourly(LARGE, LARGE, LARGE, [1000, 300], SMALL),
      '26h',
    ),
    'when it halves between two runs of a day': fires(
      sixHourly(LARGE, LARGE, LARGE, LARGE, SMALL),
      '26h',
      warning(A),
    ),
    'not when a run on another node defragmented': quiet(
      runsOnNodes(['n1', 1000], ['n2', 1000, 300], ['n1', 300]),
      '54h',
    ),
    'when it halves since a run on another node': fires(
      runsOnNodes(['n1', 1000], ['n2', 1000], ['n1', 300]),
      '54h',
      warning({ ...A, instance: 'n1' }),
    ),
    'also if another node has an old, small backup': fires(
      runsOnNodes(['n2', 20], ['n1', 1000], ['n1', 300]),
      '54h',
      warning({ ...A, instance: 'n1' }),
    ),
    'not when a run fails on that node': quiet(
      {
        ...runsOnNodes(['n2', 20], ['n1', 1000], ['n1', 1000]),
        [ended(',instance="n2"')]: steps([0, 2 * DAY], [180_000, DAY]),
      },
      '54h',
    ),
    'not when the node of the newest run is removed': quiet(
      Object.fromEntries(
        Object.entries(runsOnNodes(['n2', 40], ['n1', 100])).map(([name, values]) => [
          name,
          name.includes('n1') ? `${values} stale` : `${values} ${values}`,
        ]),
      ),
      '54h',
    ),
    'not for that old backup': quiet(runsOnNodes(['n2', 20], ['n1', 1000], ['n1', 1000]), '54h'),
    'not when a run failed, which keeps the figures': quiet(runs(1000, 1000, 1000), '30h'),
    'not when Events are gone': quiet(
      {
        [run('objects', ',resource="pods"')]: always(100),
        [run('objects', ',resource="events"')]: steps([9000, DAY], [5, DAY]),
      },
      '30h',
    ),
  },
  EtcdUpkeepNearlyFull: {
    'when the newest report has 90 %': fires(
      { ...sawUsage('n1', 60, 0.5), ...sawUsage('n2', 120, 0.9) },
      '30m',
      critical(A),
    ),
    'for as long as nothing reports': fires(sawUsage('n1', 60, 1.01), '30h', critical(A)),
    'once for several nodes': fires(
      { ...sawUsage('n1', 60, 0.95), ...sawUsage('n2', 60, 0.96) },
      '30m',
      critical(A),
    ),
    'not below 90 %': quiet(sawUsage('n1', 60, 0.899), '30m'),
    "not for another node's older report": quiet(
      { ...sawUsage('n1', 60, 0.95), ...sawUsage('n2', 120, 0.5) },
      '30m',
    ),
    'not after the quota was turned off': quiet(
      { ...sawUsage('n1', 60, 0.95), ...sawUsage('n2', 120, 0) },
      '30m',
    ),
  },
  EtcdUpkeepRunSlow: {
    'when it takes ten times as long': fires(durations(100, 1000), '174h', info(A)),
    'not for seconds': quiet(durations(10, 200), '174h'),
    'not for a little more': quiet(durations(1000, 2000), '174h'),
  },
  EtcdUpkeepCopyFailed: {
    'when the last run did not copy': fires(reported('copy_success', 0), '30m', warning(A)),
    'not when it did': quiet(reported('copy_success', 1), '30m'),
  },
  EtcdUpkeepStoreLimited: {
    'when a full disk limited the last run': fires(reported('store_limited', 1), '30m', warning(A)),
    'not when it did not': quiet(reported('store_limited', 0), '30m'),
  },
  EtcdUpkeepCertificateExpiring: {
    'within 14 days': fires(expires(13), '30m', warning(A)),
    'after the expiry': fires(expires(0), '30m', warning(A)),
    'not before': quiet(expires(15), '30m'),
    'not when a newer run has a renewed certificate': quiet(
      { ...expires(2, 3600, ',instance="n1"'), ...expires(365, 7200, ',instance="n2"') },
      '30m',
    ),
  },
  EtcdUpkeepBackupNoSuccess: {
    'after two missed backups, though runs succeed': fires(
      { [BACKUP_SUCCESS]: always(0), [success()]: ON_TIME },
      '155m',
      critical(A),
    ),
    'when there never was one': fires(backedUp({}, 60), '20m', critical(A)),
    'also when the metrics are lost': fires(
      { [BACKUP_SUCCESS]: steps([0, 2], ['_', DAY]) },
      '6h',
      critical(A),
    ),
    'not after one missed backup': quiet({ [BACKUP_SUCCESS]: steps([0, 25], [7500, DAY]) }, '3h'),
    'not when only runs fail': quiet({ [BACKUP_SUCCESS]: ON_TIME, ...exited(4) }, '5h'),
  },
  EtcdUpkeepBackupNotSeen: {
    'when only runs send metrics': fires(exited(0), '26h30m', critical({})),
    'not in the first day of a dry run': quiet({ up: always(1) }, '25h'),
    'not when a backup failed': quiet(backedUp({ last_run_exit_code: 4 }), '27h'),
  },
  EtcdUpkeepBackupFailed: {
    'after a 4, though a later run succeeded': fires(
      { ...backedUp({ last_run_exit_code: 4 }, 60), ...exited(0) },
      '30m',
      warning(A),
    ),
    'after a 5': fires(backedUp({ last_run_exit_code: 5 }), '30m', warning(A)),
    'not after a 6': quiet(backedUp({ last_run_exit_code: 6 }), '30m'),
    ...buildCodeCases(4, 'backup_last_run'),
  },
  EtcdUpkeepBackupCopyFailed: {
    'when the last backup was not copied': fires(backedUp({ copy_success: 0 }), '30m', warning(A)),
    'not when it was': quiet(backedUp({ copy_success: 1 }), '30m'),
  },
  EtcdUpkeepGuardCannotCheck: {
    'when checks keep failing': fires(checked(always(0), ON_TIME), '20m', warning(A)),
    'also when another node has an older success': fires(
      {
        ...checked(always(0), ON_TIME, ',instance="n1"'),
        ...checked(always(1), always(0), ',instance="n2"'),
      },
      '30m',
      warning(A),
    ),
    'not for one check': quiet(checked(steps([1, 2], [0, 2], [1, DAY]), ON_TIME), '25m'),
    'not when another node has an older failure': quiet(
      {
        ...checked(always(1), ON_TIME, ',instance="n1"'),
        ...checked(always(0), always(0), ',instance="n2"'),
      },
      '1h',
    ),
  },
  EtcdUpkeepGuardNotSeen: {
    'when checks have stopped': fires(checked(always(1), always(0)), '55m', warning(A)),
    'when no check sends metrics': fires({ up: always(1) }, '30m', warning({})),
    'not before': quiet(checked(always(1), always(0)), '45m'),
    'not before the first check': quiet({ up: always(1) }, '20m'),
    'not while checks arrive': quiet(checked(always(0), ON_TIME), '5h'),
  },
  EtcdQuotaUsage: {
    'from 65 %': fires(filled(70), '30m', info(M1)),
    'from 75 %': fires(filled(80), '30m', info(M1), warning(M1)),
    'from 85 %': fires(filled(90), '30m', info(M1), warning(M1), critical(M1)),
    'not below': quiet(filled(60), '30m'),
    'not without a quota': quiet({ [SIZE]: always(1e9), [QUOTA]: always(-1) }, '30m'),
  },
  EtcdFragmentation: {
    'after an hour': fires({ [SIZE]: always(1e9), [IN_USE]: always(3e8) }, '70m', warning(M1)),
    'not before': quiet({ [SIZE]: always(1e9), [IN_USE]: always(3e8) }, '50m'),
    'not in a small file': quiet({ [SIZE]: always(1e8), [IN_USE]: always(1e7) }, '70m'),
    'not by half': quiet({ [SIZE]: always(1e9), [IN_USE]: always(5e8) }, '70m'),
  },
  EtcdAlarm: {
    'when writes find no room, once for all members': fires(
      { [NOSPACE]: always(4), [NOSPACE.replace('m1', 'm2')]: always(4) },
      '5m',
      NO_SPACE,
    ),
    'when they find none again': fires({ [NOSPACE]: FOUR_WRITERS }, '65m', NO_SPACE),
    'not after the first disarm, though three are left of four': quiet({ [NOSPACE]: FOUR_WRITERS }, '50m'),
    'not after the second, though six are left': quiet({ [NOSPACE]: FOUR_WRITERS }, '2h'),
    'not when a member that restarted counts down from nothing': quiet(
      { [NOSPACE]: steps([4, 2], ['_', HOUR], [-1, DAY]) },
      '70m',
    ),
    'when writes find no room after that': fires(
      { [NOSPACE]: steps(['_', HOUR], [-1, HOUR], [0, HOUR]) },
      '125m',
      NO_SPACE,
    ),
    'when members differ, for a day': fires({ [CORRUPT]: always(1) }, '23h', DIFFERENT),
    'when the last run could not disarm NOSPACE': fires(
      { ...disarm('failed', 1), ...disarm('done', 0) },
      '5m',
      critical({ ...A, alarm_type: 'NOSPACE' }),
    ),
    'when it refused to': fires(disarm('refused', 1), '5m', critical({ ...A, alarm_type: 'NOSPACE' })),
    'not when it disarmed it': quiet({ ...disarm('failed', 0), ...disarm('done', 1) }, '5m'),
    'not when a later run on another node did': quiet(
      { ...disarm('failed', 1, 'n1', 3600), ...disarm('failed', 0, 'n2', 7200) },
      '5m',
    ),
    'when a member knows that data differ': fires({ [INTACT]: always(0) }, '5m', DIFFERENT),
    'when the file has reached the quota': fires(filled(100), '5m', NO_SPACE),
    'not when it was disarmed': quiet(
      {
        [NOSPACE]: steps([1, 2], [0, 10]),
        [INTACT]: always(1),
      },
      '30m',
    ),
    'not without a quota': quiet({ [SIZE]: always(1e9), [QUOTA]: always(-1) }, '5m'),
  },
  EtcdNotCompacted: {
    'when much history stays for a day': fires(
      { [CURRENT]: `1000+1000x${2 * DAY}`, [COMPACTED]: always(500) },
      '28h',
      warning(M1),
    ),
    'not when it goes on': quiet(
      { [CURRENT]: `200000+1000x${2 * DAY}`, [COMPACTED]: `0+1000x${2 * DAY}` },
      '28h',
    ),
    'not when there is little to do': quiet({ [CURRENT]: always(5000), [COMPACTED]: always(500) }, '28h'),
    'not when Prometheus is new': quiet({ [CURRENT]: always(5e5), [COMPACTED]: always(500) }, '20h'),
  },
  EtcdDefragmentationLong: {
    'after ten minutes': fires({ [DEFRAG]: always(1) }, '15m', warning(M1)),
    'not when it ended': quiet({ [DEFRAG]: steps([1, 2], [0, 10]) }, '20m'),
  },
  EtcdUpkeepJobNoSuccess: {
    'more than 26 hours after the last': fires(succeeded([3600, 2 * DAY]), '27h30m', critical(OF_RELEASE)),
    'when none ever succeeded': fires(CREATED, '26h30m', critical(OF_RELEASE)),
    'not before': quiet(succeeded([3600, 2 * DAY]), '27h'),
    'not when there was one since': quiet(succeeded([3600, DAY], [86_400, DAY]), '30h'),
    'also when the guard finds nothing to do all day': fires(
      { ...succeeded([3600, 2 * DAY]), ...guardSucceeded(`0+300x${2 * DAY}`) },
      '27h30m',
      critical(OF_RELEASE),
    ),
    'also when hourly backups succeed': fires(
      { ...succeeded([3600, 2 * DAY]), ...backupSucceeded(`0+300x${2 * DAY}`) },
      '27h30m',
      critical(OF_RELEASE),
    ),
    'not for a CronJob that is gone': quiet({ up: always(1) }, '60h'),
  },
  EtcdUpkeepJobFailed: {
    'when a run failed': fires({ ...succeeded([3600, DAY]), ...job(RUN, 7200) }, '3h', RUN_FAILED),
    'when the first one failed': fires({ ...CREATED, ...job(RUN, 600) }, '1h', RUN_FAILED),
    'when the guard failed, though it found nothing to do later': fires(
      { ...succeeded([3600, DAY]), ...job(GUARD, 7200), ...job(GUARD, 7800, false) },
      '3h',
      warning({ ...OF_RELEASE, owner_name: GUARD }),
    ),
    'not when a run succeeded since': quiet(
      { ...succeeded([3600, 3 * HOUR], [10_800, DAY]), ...job(RUN, 7200), ...job(GUARD, 7300) },
      '4h',
    ),
    'also when a backup succeeded since': fires(
      { ...succeeded([3600, DAY]), ...job(RUN, 7200), ...backupSucceeded(ON_TIME) },
      '4h',
      RUN_FAILED,
    ),
    'not when a run gave up beside a slow earlier one': quiet(
      { ...succeeded([3600, DAY]), ...activeJob(RUN, 4000), ...job(RUN, 7200) },
      '3h',
    ),
    'when a run failed, and the earlier one is on a dead node': fires(
      { ...succeeded([3600, DAY]), ...activeJob(RUN, 4000, 2 * HOUR), ...job(RUN, 7200) },
      '3h',
      RUN_FAILED,
    ),
    'when a run failed, and later ones cannot start either': fires(
      { ...succeeded([3600, DAY]), ...job(RUN, 4000), ...activeJob(RUN, 5000), ...job(RUN, 7200) },
      '3h',
      RUN_FAILED,
    ),
    'not when all went well': quiet({ ...succeeded([3600, DAY]), ...job(RUN, 7200, false) }, '3h'),
    'not for a Job that browses or drills': quiet(
      { ...succeeded([3600, DAY]), ...job('etcd-upkeep-browse', 7200), ...job(DRILL, 7200) },
      '3h',
    ),
  },
  EtcdUpkeepBackupJobNoSuccess: {
    'after two missed backups, though runs succeed': fires(
      { ...backupSucceeded(always(0)), ...CREATED, [cronJob('status_last_successful_time')]: ON_TIME },
      '155m',
      critical(OF_RELEASE),
    ),
    'not before': quiet(backupSucceeded(always(0)), '145m'),
  },
  EtcdUpkeepBackupJobFailed: {
    'when a backup failed, though a run succeeded since': fires(
      { ...backupSucceeded(always(3600)), ...job(BACKUP, 7200), ...succeeded([9000, DAY]) },
      '3h',
      warning({ ...OF_RELEASE, owner_name: BACKUP }),
    ),
    'not when a backup succeeded since': quiet({ ...backupSucceeded(ON_TIME), ...job(BACKUP, 7200) }, '3h'),
    'not when a run failed': quiet({ ...backupSucceeded(always(3600)), ...job(RUN, 7200) }, '3h'),
  },
  EtcdUpkeepGuardJobNoSuccess: {
    'when checks have stopped, though runs succeed': fires(
      { ...guardSucceeded(always(600)), ...CREATED, [cronJob('status_last_successful_time')]: ON_TIME },
      '65m',
      warning(OF_RELEASE),
    ),
    'when none ever succeeded': fires({ [cronJob('created', GUARD)]: always(0) }, '55m', warning(OF_RELEASE)),
    'not before': quiet(guardSucceeded(always(600)), '55m'),
    'not while checks succeed': quiet(guardSucceeded(ON_TIME), '5h'),
  },
  EtcdUpkeepDrillFailed: {
    'when a drill failed': fires({ ...drillSucceeded(), ...job(DRILL, 7200) }, '3h', DRILL_FAILED),
    'when the first one failed': fires(
      { [cronJob('created', DRILL)]: always(0), ...job(DRILL, 600) },
      '1h',
      DRILL_FAILED,
    ),
    'also when a run succeeded since': fires(
      { ...drillSucceeded(), ...succeeded([3600, 2 * HOUR], [10_000, DAY]), ...job(DRILL, 7200) },
      '4h',
      DRILL_FAILED,
    ),
    'not when a drill succeeded since': quiet({ ...drillSucceeded(10_800), ...job(DRILL, 7200) }, '4h'),
    'not when a run failed': quiet({ ...drillSucceeded(), ...job(RUN, 7200) }, '3h'),
  },
  EtcdUpkeepDryRun: {
    'after 26 hours': fires(CREATED, '26h30m', warning(OF_RELEASE)),
    'not before': quiet(CREATED, '25h'),
  },
};
