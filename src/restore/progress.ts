import type { CommandContext } from '../cli/output.ts';

/** With a margin for a busy machine, this keeps every silence below 15 s. Steps that know what they wait for say so earlier. */
const SILENCE_SECONDS = 12;

/** Wraps a context, so that it prints a line whenever the restore has been silent for too long, except at a prompt. */
export function reportProgress(context: CommandContext): CommandContext & Disposable {
  const { note, readLine } = context;
  let timer: NodeJS.Timeout | undefined;
  const stop = (): void => clearInterval(timer);
  const restart = (): void => {
    stop();
    let seconds = 0;
    timer = setInterval(() => {
      seconds += SILENCE_SECONDS;
      note(`still in progress after ${seconds} s`);
    }, SILENCE_SECONDS * 1000).unref();
  };

  restart();
  return {
    ...context,
    // Standard output does not count: a script may capture it.
    note(text) {
      note(text);
      restart();
    },
    readLine:
      readLine &&
      (() => {
        stop();
        return readLine().finally(restart);
      }),
    [Symbol.dispose]: stop,
  };
}
