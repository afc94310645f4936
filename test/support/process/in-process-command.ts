import packageJson from '../../../package.json' with { type: 'json' };
import { withEnv } from './env.ts';

export interface CommandResult {
  code: number | null;
  stdout: string;
  stderr: string;
}

/**
 * Runs a command in this process, which takes a tenth of the time of a child process. Do not use it for `run`, which
 * logs directly to standard output. Run one at a time: the AWS SDK reads its variables from this process.
 */
export async function runInProcess(args: string[], env: Record<string, string> = {}): Promise<CommandResult> {
  const { main } = await import('../../../src/cli.ts');
  using _ = withEnv(Object.fromEntries(Object.entries(env).filter(([name]) => name.startsWith('AWS_'))));
  const output = { stdout: '', stderr: '' };
  const code = await main({
    args,
    env,
    version: packageJson.version,
    holder: 'a test',
    stdoutIsTTY: false,
    stderrIsTTY: false,
    print: (text) => {
      output.stdout += text;
    },
    note: (text) => {
      output.stderr += text;
    },
    signal: AbortSignal.timeout(120_000),
    onWarning: () => undefined,
    exportSettings: () => undefined,
    onCrash: () => undefined,
  });
  return { code, ...output };
}
