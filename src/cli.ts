import { findCommand, parseInvocation } from './cli/arguments.ts';
import { type CommandTable, loadCommand } from './cli/command.ts';
import { createFlagNamer, readFlagVariables } from './cli/flags.ts';
import {
  createEnvironmentRedactor,
  createOutput,
  extendRedactor,
  type ProcessContext,
} from './cli/output.ts';
import { createEnvironmentReader, listSecrets } from './config/environment.ts';
import { extractSecrets } from './config/secrets.ts';
import { type Diagnostic, EXIT, formatWarning, toExitCode, withCode } from './errors.ts';
import { addRefusals } from './config/near-misses.ts';
import {
  checkServiceSettings,
  findServiceSettings,
  isStartedWithSettings,
  omitSinks,
} from './node/service-settings.ts';

/** All commands, in the order of the overview. Each is loaded on demand, so those that need only a store start without gRPC. */
export const COMMANDS: CommandTable = {
  run: () => import('./commands/run.ts'),
  backup: () => import('./commands/backup.ts'),
  guard: () => import('./commands/guard.ts'),
  status: () => import('./commands/status.ts'),
  check: () => import('./commands/check.ts'),
  list: () => import('./commands/list.ts'),
  history: () => import('./commands/history.ts'),
  fleet: () => import('./commands/fleet.ts'),
  usage: () => import('./commands/usage.ts'),
  verify: () => import('./commands/verify.ts'),
  release: () => import('./commands/release.ts'),
  delete: () => import('./commands/delete.ts'),
  fetch: () => import('./commands/fetch.ts'),
  copy: () => import('./commands/copy.ts'),
  restore: () => import('./commands/restore.ts'),
  diff: () => import('./commands/diff.ts'),
  drill: () => import('./commands/drill.ts'),
  apiserver: () => import('./commands/apiserver.ts'),
  browse: () => import('./commands/browse.ts'),
  kubeconfig: () => import('./commands/kubeconfig.ts'),
  'node-script': () => import('./commands/node-script.ts'),
  completion: async () => ({ command: (await import('./commands/completion.ts')).createCommand(COMMANDS) }),
};

/** A pod's log mixes both streams. Output escapes control characters, so no line of standard output starts with this one. */
const markLines = (text: string): string => text.replaceAll(/[^\n]*\n/g, '\u001E$&');

/** Prints the process's warnings, including those from loading the command, unless the command logs its warnings. */
async function forwardWarnings(
  name: string,
  { onWarning }: ProcessContext,
  print: (warning: Diagnostic) => void,
): Promise<void> {
  const early: Diagnostic[] = [];
  let listen = (warning: Diagnostic): void => void early.push(warning);
  onWarning((warning) => listen(warning));
  listen = (await loadCommand(COMMANDS, name))?.logsWarnings ? () => undefined : print;
  for (const warning of early) listen(warning);
}

/**
 * Whether the command gets the sinks of the service or the release whose settings it inherits. A report of `fleet` or `drill`
 * there would hide a failure of the schedule. `check` tests the sinks, and sends only with `--notify`.
 */
export function inheritsSinks(args: readonly string[]): boolean {
  try {
    return ['run', 'backup', 'guard', 'check'].includes(findCommand(COMMANDS, args).name);
  } catch {
    return false; // `main` reports the wrong command line.
  }
}

/** Runs the command that the arguments name, by default `run`. @returns the exit code */
export async function main(context: ProcessContext): Promise<number> {
  const flagVariables = readFlagVariables(context.args);
  const service = await findServiceSettings({ ...context.env, ...flagVariables });
  const inherited = service && (inheritsSinks(context.args) ? service.env : omitSinks(service.env));
  if (inherited) context.exportSettings(inherited);
  const given = { ...context, env: { ...inherited, ...context.env } };
  if (createEnvironmentReader(given.env).read('MARK_STDERR'))
    given.note = (text) => context.print(markLines(text));
  const nameFlags = createFlagNamer(flagVariables);
  // An error may quote any argument.
  const urls = given.args.flatMap((arg) => /[a-z0-9]+:\/\/.*/is.exec(arg) ?? []);
  let redactor = createEnvironmentRedactor({ ...given.env, ...flagVariables }, [
    ...listSecrets(given.env),
    ...urls.flatMap((url) => extractSecrets('store', url)),
  ]);
  let output = createOutput(given, redactor, nameFlags);
  given.onCrash(output.printError);
  try {
    const { name, args } = findCommand(COMMANDS, given.args);
    await forwardWarnings(name, given, (warning) => output.note(formatWarning(warning)));
    if (name === 'version') {
      output.print(`${given.version}\n`);
      return EXIT.ok;
    }
    const invocation = await parseInvocation(COMMANDS, name, args, given.env);
    if ('help' in invocation) {
      output.print(invocation.help);
      return EXIT.ok;
    }
    const { command, storeChoice, warnings } = invocation;
    if (service?.failure && command.flags) throw service.failure;
    const usesSettings = service !== undefined || (await isStartedWithSettings(context.env));
    const ignored = usesSettings ? await checkServiceSettings(invocation.env) : [];
    const env = addRefusals(
      invocation.env,
      ignored.filter(({ isRefused }) => isRefused),
    );
    for (const warning of [...ignored.map(({ variable, message }) => `${variable} ${message}`), ...warnings])
      output.warn(withCode('config-suspicious', warning));
    if (service && command.flags?.includes('store')) output.note(`settings from ${service.path}`);
    if (command.ignoresDryRun && createEnvironmentReader(env).read('DRY_RUN'))
      output.note(
        formatWarning(
          withCode('config-suspicious', `DRY_RUN is set, but ${name} has no dry run and ignores it`),
        ),
      );
    if (command.reportsErrorsOnStdout && Object.keys(flagVariables).length > 0) {
      redactor = extendRedactor(redactor, nameFlags);
      output = createOutput(given, redactor);
    }
    return await command.run(invocation.args, { ...given, ...output, env, redactor, storeChoice });
  } catch (error) {
    output.printError(error);
    return toExitCode(error);
  }
}
