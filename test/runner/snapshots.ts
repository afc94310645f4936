import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, resolve } from 'node:path';
import type * as Yaml from 'yaml';

const TESTS = dirname(import.meta.dirname);

/** `test/unit/log.test.ts` has its snapshots in `test/snapshots/unit/log.snapshot`. */
export const resolveSnapshotPath = (file: string): string =>
  join(TESTS, 'snapshots', relative(TESTS, resolve(TESTS, '..', file)).replace(/\.test\.ts$/, '.snapshot'));

export const takesSnapshots = (file: string): boolean =>
  existsSync(resolveSnapshotPath(file)) ||
  readFileSync(resolve(TESTS, '..', file), 'utf8').includes('.assert.snapshot(');

/** Stores a string as it is, and other values as YAML, which keeps the lines of the strings in them. */
export function serializeSnapshot(value: unknown): string {
  // A snapshot is a template literal, which would turn a carriage return into a line feed.
  if (typeof value === 'string') return value.replaceAll('\r', '␍');
  // Loaded on demand, because every test file imports this module.
  const { stringify }: typeof Yaml = createRequire(import.meta.url)('yaml');
  return stringify(value, { lineWidth: 0, aliasDuplicateObjects: false, keepUndefined: true }).trimEnd();
}
