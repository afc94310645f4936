import { ArgumentError, defineCommand, RUN_FLAGS } from '../cli/command.ts';
import { ETCD_EXIT_CODES, RUN_EXIT_CODES } from '../cli/help.ts';
import { EXIT } from '../errors.ts';
import { runGuard } from '../guard/loop.ts';

export const command = defineCommand({
  summary: 'start a run only if a database is nearly full',
  synopsis: '[--every TIME] [--stay TIME [--job NAMESPACE/NAME]]',
  help: `Reads the same variables as a run.
- Below GUARD_QUOTA_USAGE (default: DEFRAG_QUOTA_USAGE) it writes one log line.
- Above it, a run normally starts if it may free space. The exceptions include
  a single member, an unhealthy cluster, and a recent run (GUARD_MIN_PAUSE).
- At NOSPACE a run starts, and can keep less history than COMPACTION_RETENTION.
- If that run cannot help, checks exit with 5 until a retry is due.
For all rules, see "The guard" in the manual's operations.md.`,
  options: {
    every: { type: 'string', value: 'TIME', help: 'keep checking, and wait TIME between checks' },
    stay: {
      type: 'string',
      value: 'TIME',
      help: 'keep checking for TIME if etcd is nearly full, or is filling up',
    },
    job: { type: 'string', value: 'NAMESPACE/NAME', help: 'the Kubernetes Job of a check that stays' },
  },
  flags: RUN_FLAGS,
  reportsErrorsOnStdout: true,
  exitCodes: {
    ...ETCD_EXIT_CODES,
    [EXIT.backupFailed]: RUN_EXIT_CODES[EXIT.backupFailed],
    [EXIT.ok]: 'a run succeeded, or none was started; etcd can still be nearly full',
    [EXIT.partial]: 'a run was incomplete, or NOSPACE remains and another run would not help',
  },
  parse({ readDuration, values: { job } }) {
    const stayMs = readDuration('stay');
    if (job !== undefined && (stayMs === undefined || !job.includes('/')))
      throw new ArgumentError('--job needs --stay, and a value of the form NAMESPACE/NAME');
    return { everyMs: readDuration('every'), stayMs, job };
  },
  run: runGuard,
});
