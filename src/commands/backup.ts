import { defineCommand, RUN_FLAGS } from '../cli/command.ts';
import { RUN_EXIT_CODES } from '../cli/help.ts';
import { readConfiguration } from '../config/config.ts';
import { EXIT } from '../errors.ts';
import { runOnce } from '../run/execute.ts';

export const command = defineCommand({
  summary: 'take a verified backup, prune and copy, without maintenance',
  synopsis: '',
  help: `Works like run, but never compacts, defragments or disarms alarms. Schedule it
between runs to limit data loss, and set BACKUP_KEEP_HOURLY to keep its backups.
In etcd, it writes only its lock and its own keys below etcd-upkeep/.

If another run holds the lock, it exits with 0 once that run has stored a
backup. With BACKUP_HOLD, it waits for the lock instead. It waits for a run
for a minute, or for LOCK_WAIT, plus up to a third of LOCK_TTL. It waits for
another backup until that one's timeouts have passed.

It reports separately from runs, so that neither hides the other's failures: to
BACKUP_HEARTBEAT_URL instead of HEARTBEAT_URL, with the metrics
etcd_upkeep_backup_*, and to NAME.backup.prom if METRICS_TEXTFILE is NAME.prom.`,
  flags: RUN_FLAGS,
  reportsErrorsOnStdout: true,
  logsWarnings: true,
  exitCodes: {
    ...RUN_EXIT_CODES,
    [EXIT.ok]: 'a verified backup was stored',
    [EXIT.locked]: 'the wait for another run timed out',
  },
  run: (_, context) => runOnce(readConfiguration(context.env, { isBackupOnly: true }), context),
});
