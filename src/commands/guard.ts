import { defineCommand, RUN_FLAGS } from '../cli/command.ts';
import { RUN_EXIT_CODES } from '../cli/help.ts';
import { EXIT } from '../errors.ts';
import { runGuard } from '../guard/loop.ts';

export const command = defineCommand({
  summary: 'start a run only if a database is nearly full',
  synopsis: '[--every TIME]',
  help: `Reads the same variables as a run.
- Below GUARD_QUOTA_USAGE (default: DEFRAG_QUOTA_USAGE) it writes one log line.
- Above it, a run starts if it can free space. That is estimated from the number
  of objects and their mean size in the last backup. Without these, it starts.
- At NOSPACE a run starts, and keeps as little history as possible.
- If that run cannot help, checks exit with 5 until the data has changed.`,
  options: {
    every: { type: 'string', value: 'TIME', help: 'keep checking, and wait TIME between checks' },
  },
  flags: RUN_FLAGS,
  reportsErrorsOnStdout: true,
  exitCodes: { [EXIT.ok]: 'no run was needed, or another run is in progress', ...RUN_EXIT_CODES },
  parse: ({ readDuration }) => ({ everyMs: readDuration('every') }),
  run: ({ everyMs }, context) => runGuard(everyMs, context),
});
