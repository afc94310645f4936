import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { endProcess, guardProcess } from './process-guard.ts';

const TERMINAL_MS = 240_000;

/** Starts a command in a terminal, to be read and typed into as a person does. */
export function openTerminal(command: readonly string[], env: NodeJS.ProcessEnv) {
  const line = command.map((word) => `'${word}'`).join(' ');
  const child = spawn('script', ['--quiet', '--return', '--command', `exec ${line}`, '/dev/null'], { env });
  guardProcess(child);
  let output = '';
  let read = 0;
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text.replaceAll('\r', '');
  });
  const closed = once(child, 'close');
  /** Waits for output that follows the last match. @returns the match */
  async function expect(pattern: RegExp): Promise<string> {
    const deadline = Date.now() + TERMINAL_MS;
    while (!pattern.test(output.slice(read))) {
      assert.ok(child.stdout.readable && Date.now() < deadline, `${pattern} is not in:\n${output}`);
      await sleep(20);
    }
    const { index = 0, 0: match = '' } = pattern.exec(output.slice(read)) ?? {};
    read += index + match.length;
    return match;
  }
  return {
    expect,
    async answer(prompt: RegExp, text: string): Promise<void> {
      await expect(prompt);
      child.stdin.write(`${text}\n`);
    },
    /** Presses Ctrl-C. */
    interrupt: (): void => void child.stdin.write('\x03'),
    /** @returns all output */
    async expectExit(code: number): Promise<string> {
      await Promise.race([closed, sleep(TERMINAL_MS, undefined, { ref: false })]);
      assert.equal(child.exitCode, code, output);
      return output;
    },
    [Symbol.asyncDispose]: () => endProcess(child, 'SIGKILL'),
  };
}
