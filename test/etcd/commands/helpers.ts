import assert from 'node:assert/strict';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import type { Code } from '../../../src/codes.ts';
import { assertCommandEnded, getPrintedCode, runCommand } from '../../support/process/run-command.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

type Env = Record<string, string>;

/** Runs a command, and asserts its exit code. */
export const run = async (args: string[], env: Env = {}, exitCode = 0) =>
  assertCommandEnded(await runCommand(args, env), exitCode);

/** Replaces what differs from run to run, for a snapshot. The width of a column depends on that too. */
export const mask = (text: string): string =>
  text
    .replaceAll(/(?<![\w/])\/(?!\/)\S*?\/etcd-upkeep-[a-z-]+-[\da-zA-Z]{6}\b|(?<=file:\/\/)\S+/g, 'TMP')
    .replaceAll(/\d{8}T\d{6}Z-\d+/g, 'BACKUP')
    .replaceAll(/\d{4}-\d\d-\d\d[ T][\d:.]*\dZ?/g, 'DATE')
    .replaceAll(/\bage1\w+(\.{3})?/g, 'RECIPIENT')
    .replaceAll(/\b[\da-f]{11,16}\b/g, 'ID')
    .replaceAll(/\b[\d.]+ (B|[KMGTP]iB)\b/g, 'SIZE')
    .replaceAll(/\b[\d.]+ ?(ms|s|m|min|h|d)( ?\d+ ?s)?\b/g, 'TIME')
    .replaceAll(/(?<![a-zA-Z]-?\d*)\d+([.,]\d+)*/g, 'N')
    .replaceAll(/[▁-█]/g, '▄')
    .replaceAll(/ {2,}/g, '  ')
    .trimEnd();

/** Like `assertCommandRefused`, but returns the masked message. Only that distinguishes causes with the same code. */
export async function refuse(args: string[], env: Env, exitCode: number, code: Code, ...names: string[]) {
  const result = await run(args, env, exitCode);
  assert.deepEqual([result.stdout, getPrintedCode(result)], ['', code], result.stderr);
  assertMentions(result.stderr, ...names);
  return mask(result.stderr);
}

/** A new store. Its cluster `prod` has a copy of the files in `source`, if that is given. */
export async function createStore(source?: string) {
  const scratch = await scratchFolder('store');
  const folder = join(scratch.path, 'prod');
  if (source) await cp(source, folder, { recursive: true });
  return { ...scratch, folder, env: { BACKUP_STORE: `file://${scratch.path}` } };
}

/** One field of each row of a JSON document. */
export const pluck = (rows: Record<string, unknown>[], field: string): unknown[] =>
  rows.map((row) => row[field]);
