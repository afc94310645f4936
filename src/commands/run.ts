import { defineCommand, RUN_FLAGS } from '../cli/command.ts';
import { RUN_EXIT_CODES } from '../cli/help.ts';
import { readConfiguration } from '../config/config.ts';
import { EXIT } from '../errors.ts';
import { runOnce } from '../run/execute.ts';

export const command = defineCommand({
  summary: 'back up, compact and defragment the cluster (default)',
  synopsis: '',
  help: `Takes a verified backup, applies retention, compacts the history, and
defragments the members that need it. An unhealthy cluster is only backed up.
Start with --dry-run. The log goes to standard output.`,
  flags: RUN_FLAGS,
  reportsErrorsOnStdout: true,
  logsWarnings: true,
  exitCodes: { [EXIT.ok]: 'done, or nothing was needed', ...RUN_EXIT_CODES },
  run: (_, context) => runOnce(readConfiguration(context.env), context),
});
