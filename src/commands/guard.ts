import { defineCommand, RUN_FLAGS } from '../cli/command.ts';
import { ETCD_EXIT_CODES, RUN_EXIT_CODES } from '../cli/help.ts';
import { EXIT } from '../errors.ts';
import { runGuard } from '../guard/loop.ts';

export const command = defineCommand({
  summary: 'start a run only if a database is nearly full',
  synopsis: '[--every TIME]',
  help: `Reads the same variables as a run.
- Below GUARD_QUOTA_USAGE (default: DEFRAG_QUOTA_USAGE) it writes one log line.
- Above it, a run normally starts if it may free space. The exceptions include
  a single member, an unhealthy cluster, and a recent run (GUARD_MIN_PAUSE).
- At NOSPACE a run starts, and can keep less history than COMPACTION_RETENTION.
- If that run cannot help, checks exit with 5 until a retry is due.
For all rules, see "The guard" in the manual's operations.md.`,
  options: {
    every: { type: 'string', value: 'TIME', help: 'keep checking, and wait TIME between checks' },
  },
  flags: RUN_FLAGS,
  reportsErrorsOnStdout: true,
  exitCodes: {
    ...ETCD_EXIT_CODES,
    [EXIT.backupFailed]: RUN_EXIT_CODES[EXIT.backupFailed],
    [EXIT.ok]: 'a run succeeded, or none was started; etcd can still be nearly full',
    [EXIT.partial]: 'a run was incomplete, or NOSPACE remains and another run would not help',
  },
  parse: ({ readDuration }) => ({ everyMs: readDuration('every') }),
  run: ({ everyMs }, context) => runGuard(everyMs, context),
});
