import { type CommandContext, createEnvironmentRedactor, createOutput } from '../../../src/cli/output.ts';

/** The context of `restore` for tests that call its parts directly. `notes` collects standard error. */
export function createContext(env: Record<string, string> = {}): CommandContext & { notes: string[] } {
  const notes: string[] = [];
  const redactor = createEnvironmentRedactor(env);
  return {
    args: [],
    env,
    version: '0.0.0',
    holder: 'test',
    stdoutIsTTY: false,
    stderrIsTTY: false,
    signal: new AbortController().signal,
    storeChoice: 'first-or-copy',
    onWarning: () => undefined,
    redactor,
    notes,
    ...createOutput({ print: () => undefined, note: (text) => void notes.push(text) }, redactor),
  };
}
