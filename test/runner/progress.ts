const TERMINAL_INTERVAL_MS = 500;
const PLAIN_INTERVAL_MS = 30_000;

/**
 * Shows what is going on until it is disposed of: on a terminal in one line that is rewritten, elsewhere in a new line
 * each half minute.
 */
export function showProgress(text: () => string): Disposable {
  const { isTTY, columns } = process.stdout;
  const draw = isTTY
    ? () => process.stdout.write(`\r\x1b[K${text().slice(0, columns - 1)}`)
    : () => process.stdout.write(`${text()}\n`);
  const timer = setInterval(draw, isTTY ? TERMINAL_INTERVAL_MS : PLAIN_INTERVAL_MS);
  return {
    [Symbol.dispose]() {
      clearInterval(timer);
      if (isTTY) process.stdout.write('\r\x1b[K');
    },
  };
}

/** Prints a line that stays, above the progress. */
export function print(line: string): void {
  process.stdout.write(`${process.stdout.isTTY ? '\r\x1b[K' : ''}${line}\n`);
}

/** `2:05` */
export function clock(ms: number): string {
  const seconds = Math.round(ms / 1000);
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`;
}
