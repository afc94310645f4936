/** Prints a line to standard error, in place of the runner's progress line if there is one. */
export function printStatus(line: string): void {
  process.stderr.write(`${process.stderr.isTTY ? '\r\x1b[K' : ''}${line}\n`);
}
