import assert from 'node:assert/strict';

/** Asserts that a message has this data: a name, a path, a variable, a number or a command. Only snapshots check wording. */
export function assertMentions(message: string | undefined, ...names: readonly (string | number)[]): void {
  for (const name of names) assert.ok(message?.includes(String(name)), `no ${name} in: ${message}`);
}
