/** Writes the table of `src/codes.ts` into docs/troubleshooting.md. `npm run docs` runs it. */

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CODE_GROUPS } from '../src/codes.ts';

export const TROUBLESHOOTING = join(import.meta.dirname, '../docs/troubleshooting.md');

/** The page has the remedies of failed backups and urgent problems. `help CODE` prints the others. */
const WITHOUT_REMEDY = new Set(['deferrable', 'warning', 'skipped', 'command', 'restore']);

function formatGroup(name: string, rows: Record<string, readonly [string, string]>): string {
  const codes = Object.keys(rows).map((code) => `\`${code}\``);
  if (WITHOUT_REMEDY.has(name)) return `${codes.join(', ')}.`;
  const lines = Object.values(rows).map(([, remedy], index) => `| ${codes[index]} | ${remedy} |`);
  return ['| Code | Fix |', '|---|---|', ...lines].join('\n').replaceAll('(troubleshooting.md#', '(#');
}

/** Replaces the paragraph after each `<!-- GROUP -->`. */
export const insertCodes = (page: string): string =>
  Object.entries(CODE_GROUPS).reduce(
    (text, [name, rows]) =>
      text.replace(new RegExp(`(?<=<!-- ${name} -->\n)(?:.+\n)*`), () => `${formatGroup(name, rows)}\n`),
    page,
  );

if (import.meta.main) await writeFile(TROUBLESHOOTING, insertCodes(await readFile(TROUBLESHOOTING, 'utf8')));
