/**
 * The settings that operators change: each row of the README's table, and each step turned off. Alerts, the install notes
 * and advice must be true with every row.
 */

export interface SettingRow {
  name: string;
  /** Chart values. */
  values: {
    schedule?: string;
    etcd?: object;
    backup?: { enabled?: boolean; [key: string]: unknown };
    compaction?: { enabled?: boolean; retention?: number | string };
    defrag?: { enabled?: boolean; minFragmentation?: number; minDbSize?: string; quotaUsage?: number };
  };
  /** The same settings as variables. A schedule has none, and a test sets those of its own etcd. */
  env: Record<string, string>;
}

type Setting = Omit<SettingRow, 'name'>;

const schedule = (cron: string): Setting => ({ values: { schedule: cron }, env: {} });
const retain = (retention: number | string): Setting => ({
  values: { compaction: { retention } },
  env: { COMPACTION_RETENTION: String(retention) },
});

const WEEKLY = schedule('0 3 * * 0');
const WEEKDAYS = schedule('0 3 * * 1-5');
const NO_BACKUPS: Setting = {
  values: { backup: { enabled: false, skipConfirmed: true } },
  env: { BACKUP_ENABLED: 'false', BACKUP_SKIP_CONFIRMED: 'true' },
};
const NO_COMPACTION: Setting = {
  values: { compaction: { enabled: false } },
  env: { COMPACTION_ENABLED: 'false' },
};
const NO_DEFRAG: Setting = { values: { defrag: { enabled: false } }, env: { DEFRAG_ENABLED: 'false' } };

/** Combines settings that have different top-level values. */
const row = (name: string, ...settings: Setting[]): SettingRow => ({
  name,
  values: Object.assign({}, ...settings.map(({ values }) => values)),
  env: Object.assign({}, ...settings.map(({ env }) => env)),
});

export const SETTING_ROWS: readonly SettingRow[] = [
  row('default values'),
  row('a run every six hours', schedule('0 */6 * * *')),
  row('a run every second day', schedule('0 3 */2 * *')),
  row('runs on weekdays', WEEKDAYS),
  row('a weekly run', WEEKLY),
  row('a monthly run', schedule('0 3 1 * *')),
  row('a window of 500 revisions', retain(500)),
  row('a window of 1000000 revisions', retain(1_000_000)),
  row('a window of 72h', retain('72h')),
  row('a window of 30d', retain('30d')),
  row('a weekly run, and a window of 1000000 revisions', WEEKLY, retain(1_000_000)),
  row('a weekly run, and a window of 72h', WEEKLY, retain('72h')),
  row('runs on weekdays, and a window of 72h', WEEKDAYS, retain('72h')),
  row('defragmentation from 80 % unused', {
    values: { defrag: { minFragmentation: 0.8 } },
    env: { DEFRAG_MIN_FRAGMENTATION: '0.8' },
  }),
  row('defragmentation from 2Gi', {
    values: { defrag: { minDbSize: '2Gi' } },
    env: { DEFRAG_MIN_DB_SIZE: '2Gi' },
  }),
  row('nearly full from half of the quota', {
    values: { defrag: { quotaUsage: 0.5 } },
    env: { DEFRAG_QUOTA_USAGE: '0.5' },
  }),
  row('only the last backup is kept', {
    values: { backup: { keepLast: 1, keepDaily: 0, keepWeekly: 0 } },
    env: { BACKUP_KEEP_LAST: '1', BACKUP_KEEP_DAILY: '0', BACKUP_KEEP_WEEKLY: '0' },
  }),
  row('other endpoints and certificates', {
    values: {
      etcd: {
        endpoints: ['https://127.0.0.1:2379', 'https://127.0.0.2:2379'],
        tls: { hostPath: { cacert: '/pki/ca.pem', cert: '/pki/etcd.pem', key: '/pki/etcd-key.pem' } },
      },
    },
    env: {},
  }),
  row('backups off', NO_BACKUPS),
  row('backups off, and a window of 500 revisions', NO_BACKUPS, retain(500)),
  row('backups off, and a window of 72h', NO_BACKUPS, retain('72h')),
  row('compaction off', NO_COMPACTION),
  row('defragmentation off', NO_DEFRAG),
  row('backups and compaction off', NO_BACKUPS, NO_COMPACTION),
  row('compaction and defragmentation off', NO_COMPACTION, NO_DEFRAG),
];
