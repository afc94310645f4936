/** Writes the table of `src/codes.ts` into docs/troubleshooting.md and the kubectl plugin. `npm run docs` runs it. */

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CODE_GROUPS, CODES, explainCode } from '../src/codes.ts';

export const TROUBLESHOOTING = join(import.meta.dirname, '../docs/troubleshooting.md');
const PLUGIN = join(import.meta.dirname, '../bin/kubectl-etcd_upkeep');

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

/** Replaces the here-document `CODES`. */
function insertPluginCodes(script: string): string {
  const rows = CODES.map((code) => {
    const { cause, remedy, pages } = explainCode(code);
    return `${code}|${cause}|${remedy}|${pages.join(' ')}\n`;
  });
  return script.replace(/(?<=<<'CODES'\n)[^]*?(?=^CODES$)/m, () => rows.join(''));
}

if (import.meta.main) {
  await writeFile(TROUBLESHOOTING, insertCodes(await readFile(TROUBLESHOOTING, 'utf8')));
  await writeFile(PLUGIN, insertPluginCodes(await readFile(PLUGIN, 'utf8')));
}
