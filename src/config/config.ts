import {
  ConfigurationError,
  createEnvironmentReader,
  createLoader,
  type Environment,
  type EnvironmentReader,
} from './environment.ts';
import { readEtcd } from './etcd.ts';
import { isInKubernetes, readCopyStore, readRecipients, readStore, readStoreNode } from './settings.ts';
import { readRunSinks } from './sinks.ts';
import { readForCopy } from './stores/copy-environment.ts';
import { SCHEMES } from './stores/store.ts';
import { checkUnknownVariables } from './near-misses.ts';

/** The configuration of a run. Names that end in `Ms` are milliseconds, those that end in `Bytes` are bytes. */
export type Config = ReturnType<typeof readAll>;

/** What a run needs to report how it ended, even if the rest of its configuration is wrong. */
type ReportingConfig = ReturnType<typeof readReporting>;

/** The second store, to which verified backups are copied. */
export type CopyConfig = NonNullable<Config['backup']['copy']>;

export type Compression = Config['backup']['compression'];

/** How many backups to keep, as in restic. If all are 0, every backup is kept. */
export type KeepPolicy = Config['backup']['keep'];

/** The configuration, or the error that says what is wrong with it. */
export type Configuration = { readonly reporting: ReportingConfig } & (
  | { readonly ok: true; readonly config: Config }
  | { readonly ok: false; readonly error: unknown }
);

/** Reads environment variables and the files that they name. It never throws, so that a run can report the error. */
export function readConfiguration(environment: Environment, { isBackupOnly = false } = {}): Configuration {
  const env = createEnvironmentReader(environment);
  const reporting = readReporting(env, isBackupOnly);
  try {
    const config = readAll(env, reporting);
    if (env.problems.length > 0) throw new ConfigurationError(env.problems);
    return { reporting, ok: true, config };
  } catch (error) {
    return { reporting, ok: false, error };
  }
}

/** Like `readConfiguration`, but throws the error: a ConfigurationError with every problem at once. */
export const loadConfig = createLoader((env) => readAll(env, readReporting(env)));

/** For `check`, which continues after a problem: an invalid variable has its default. Never run with this configuration. */
export function readConfigWithProblems(environment: Environment) {
  const env = createEnvironmentReader(environment);
  return { config: readAll(env, readReporting(env)), problems: env.problems };
}

const readReporting = (env: EnvironmentReader, isBackupOnly = false) => ({
  /** True for the command `backup`, which changes nothing in the cluster. */
  isBackupOnly,
  logLevel: env.read('LOG_LEVEL'),
  /** Undefined: `text` in a terminal, otherwise `json`. */
  logFormat: env.read('LOG_FORMAT'),
  /** Undefined: the cluster's ID in hex. */
  clusterName: env.read('CLUSTER_NAME'),
  terminationLog: env.read('TERMINATION_LOG'),
  sinks: readRunSinks(env, isBackupOnly),
});

function readAll(env: EnvironmentReader, reporting: ReportingConfig) {
  const { read } = env;
  const config = {
    ...reporting,
    etcd: readEtcd(env),
    dryRun: read('DRY_RUN'),
    nodeName: read('NODE_NAME'),
    isInKubernetes: isInKubernetes(env.environment),
    /** Undefined: nothing ends the run from outside. */
    deadlineSeconds: read('ACTIVE_DEADLINE_SECONDS'),
    lock: { ttlMs: read('LOCK_TTL'), waitMs: read('LOCK_WAIT') },
    memberWaitMs: read('MEMBER_WAIT'),
    evictionThreshold: read('BACKUP_EVICTION_THRESHOLD'),
    consistencyCheck: read('CONSISTENCY_CHECK'),
    backup: readBackup(env),
    compaction: {
      enabled: read('COMPACTION_ENABLED') && !reporting.isBackupOnly,
      retention: read('COMPACTION_RETENTION'),
      shortenWhenFull: read('COMPACTION_SHORTEN_WHEN_FULL'),
      timeoutMs: read('COMPACTION_TIMEOUT'),
    },
    defrag: {
      enabled: read('DEFRAG_ENABLED') && !reporting.isBackupOnly,
      minFragmentation: read('DEFRAG_MIN_FRAGMENTATION'),
      minDbSizeBytes: read('DEFRAG_MIN_DB_SIZE'),
      quotaUsage: read('DEFRAG_QUOTA_USAGE'),
      minReclaimBytes: read('DEFRAG_MIN_RECLAIM'),
      moveLeader: read('DEFRAG_MOVE_LEADER'),
      singleMember: read('DEFRAG_SINGLE_MEMBER'),
      /** 0: no limit. */
      maxPauseMs: read('DEFRAG_MAX_PAUSE'),
      waitMs: read('DEFRAG_WAIT'),
      timeoutMs: read('DEFRAG_TIMEOUT'),
      allowKnownBadVersions: read('DEFRAG_ALLOW_KNOWN_BAD_VERSIONS'),
    },
    guard: {
      quotaUsage: read('GUARD_QUOTA_USAGE') ?? read('DEFRAG_QUOTA_USAGE'),
      minPauseMs: read('GUARD_MIN_PAUSE'),
      /** Names of resources, for example `events`. */
      expendable: read('GUARD_EXPENDABLE') ?? [],
    },
    alarmDisarm: read('ALARM_DISARM'),
    objectPrefix: read('OBJECT_PREFIX'),
    objectCounts: read('OBJECT_COUNTS'),
    /** Undefined: what each member reports. */
    quotaBytes: read('QUOTA_PREFER_REPORTED') ? undefined : read('QUOTA_BYTES'),
    /** What is allowed but looks like a mistake. The checks below may add to it. */
    warnings: env.warnings,
  };
  // Only validated here: cli.ts applies it to every command.
  read('MARK_STDERR');
  checkCombinations(config, env);
  checkUnknownVariables(env);
  return config;
}

function readBackup(env: EnvironmentReader) {
  const { read } = env;
  warnAboutIdentity(env);
  const store = readStore(env);
  const enabled = read('BACKUP_ENABLED');
  const skipConfirmed = read('BACKUP_SKIP_CONFIRMED');
  const second = readCopyStore(env, store);
  return {
    enabled,
    skipConfirmed,
    store,
    node: readStoreNode(env, store),
    hostPath: read('NODE_BACKUP_DIR'),
    /** Undefined: there is no second store. Its rules and its timeout are those of the first one, unless it has its own. */
    copy: second && {
      ...second,
      ...readForCopy(env, (copy, { hasOwn }) => ({
        keep: readKeep(copy),
        inheritsRules: !hasOwn('BACKUP_KEEP_LAST'),
        timeoutMs: copy.read('BACKUP_TIMEOUT'),
      })),
    },
    /** True if the node script runs without a second store that the schedule may have, as in the repair of a full etcd. */
    isCopyTurnedOff:
      env.environment['ETCD_UPKEEP_NODE'] !== undefined && env.environment['BACKUP_COPY_STORE'] === '',
    compression: read('BACKUP_COMPRESSION'),
    checkStructure: read('BACKUP_CHECK_STRUCTURE'),
    recipients: readRecipients(env),
    files: read('BACKUP_FILES') ?? [],
    keep: readKeep(env),
    /** Undefined: the backup is not held. */
    hold: read('BACKUP_HOLD'),
    /** 0: no loss is suspected. */
    lossThreshold: read('BACKUP_LOSS_THRESHOLD'),
    lossApplications: read('BACKUP_LOSS_APPLICATIONS'),
    /** Undefined: the backups show the limit. */
    overdueAfterMs: read('BACKUP_OVERDUE_AFTER'),
    timeoutMs: read('BACKUP_TIMEOUT'),
  };
}

const MAIN_RULES = ['BACKUP_KEEP_LAST', 'BACKUP_KEEP_DAILY', 'BACKUP_KEEP_WEEKLY'] as const;

/**
 * Reads how many backups to keep. If none of the main rules is set, their defaults apply, and hourly or monthly backups come
 * on top. If one is set, the others are 0, except BACKUP_KEEP_LAST: `BACKUP_KEEP_LAST=0` alone keeps every backup. With
 * hourly backups the last seven would be those of a morning, so BACKUP_KEEP_HOURLY makes that one 0 too.
 */
export function readKeep({ getRaw, read }: EnvironmentReader) {
  const hourly = read('BACKUP_KEEP_HOURLY');
  const anySet = MAIN_RULES.some((name) => getRaw(name) !== undefined);
  const readUnlessOtherIsSet = (name: (typeof MAIN_RULES)[number]): number =>
    anySet && getRaw(name) === undefined ? 0 : read(name);
  return {
    last: hourly > 0 ? readUnlessOtherIsSet('BACKUP_KEEP_LAST') : read('BACKUP_KEEP_LAST'),
    hourly,
    daily: readUnlessOtherIsSet('BACKUP_KEEP_DAILY'),
    weekly: readUnlessOtherIsSet('BACKUP_KEEP_WEEKLY'),
    monthly: read('BACKUP_KEEP_MONTHLY'),
  };
}

function warnAboutIdentity({ environment, getRaw, warn }: EnvironmentReader): void {
  // The node script gives the key to every command.
  if (getRaw('BACKUP_AGE_IDENTITY_FILE') === undefined || environment['ETCD_UPKEEP_NODE'] !== undefined)
    return;
  warn(
    'BACKUP_AGE_IDENTITY_FILE is not needed for a run, and anyone with access to the job can read every backup with it: ' +
      'set it only for the commands that read backups',
  );
}

/** To etcd's --auto-compaction-retention a bare number means hours, so a small one was probably copied from there. */
const MIN_PLAUSIBLE_REVISIONS = 100;

/** Reports variables that are wrong only in combination. */
function checkCombinations(
  { backup, clusterName, compaction, defrag, isBackupOnly }: Config,
  { report, warn }: EnvironmentReader,
): void {
  const isFirstBucket = backup.store.kind !== 'file';
  const kind = isFirstBucket ? backup.store.kind : (backup.copy?.config.kind ?? 'file');
  if (backup.enabled && kind !== 'file' && clusterName === undefined) {
    const variable = isFirstBucket ? 'BACKUP_STORE' : 'BACKUP_COPY_STORE';
    report(
      'CLUSTER_NAME',
      `is required with ${variable}=${SCHEMES[kind]}://...: clusters that share a bucket can have the same ID`,
    );
  }
  if (backup.files.length > 0 && backup.recipients.length === 0)
    report(
      'BACKUP_FILES',
      'needs BACKUP_AGE_RECIPIENTS: the files contain private keys, and are only stored encrypted',
    );
  if (!backup.enabled && isBackupOnly)
    report('BACKUP_ENABLED', 'is false, but the command is backup. Remove the variable');
  if (!backup.enabled && backup.copy !== undefined)
    warn('BACKUP_COPY_STORE has no effect, because BACKUP_ENABLED is false');
  if (!backup.enabled && backup.hold !== undefined)
    report('BACKUP_HOLD', 'is set, but BACKUP_ENABLED is false: without a backup there is nothing to hold');
  const { retention } = compaction;
  if (
    compaction.enabled &&
    typeof retention === 'number' &&
    retention > 0 &&
    retention < MIN_PLAUSIBLE_REVISIONS
  ) {
    warn(
      `COMPACTION_RETENTION=${retention} means ${retention} revisions, not hours as in etcd's --auto-compaction-retention. ` +
        `For a duration, add its unit: ${retention}h`,
    );
  }
  if (!backup.enabled && !backup.skipConfirmed && (compaction.enabled || defrag.enabled)) {
    report(
      'BACKUP_ENABLED',
      'is false, but COMPACTION_ENABLED or DEFRAG_ENABLED is true; to change the cluster without a backup, also set ' +
        'BACKUP_SKIP_CONFIRMED=true',
    );
  }
}
