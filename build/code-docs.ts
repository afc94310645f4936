/** Writes the table of `src/codes.ts` into docs/codes.md and the kubectl plugin. `npm run docs` runs it. */

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CODE_GROUPS, CODES, explainCode } from '../src/codes.ts';

const PAGE = join(import.meta.dirname, '../docs/codes.md');
const PLUGIN = join(import.meta.dirname, '../bin/kubectl-etcd_upkeep');

const TITLES: Record<keyof typeof CODE_GROUPS, string> = {
  connection: 'Configuration and connection',
  backup: 'Failed backups',
  urgent: 'Urgent problems',
  deferrable: 'Problems that can wait',
  warning: 'Warnings',
  skipped: 'Skipped steps',
  command: 'Commands',
  restore: 'Restores',
};

const INTRODUCTION = `<!-- npm run docs generates this page from src/codes.ts. -->
# Error codes

Every error, problem and warning has a code, in brackets after its message. The message has the details of your case, so read it first.
\`kubectl etcd-upkeep help CODE\` prints a row of this page. [Troubleshooting](troubleshooting.md) has the longer procedures.
`;

export function formatCodesPage(): string {
  const titles = new Map(Object.entries(TITLES));
  const sections = Object.entries(CODE_GROUPS).map(([name, rows]) => {
    const lines = Object.entries<readonly string[]>(rows).map(
      ([code, row]) => `| \`${code}\` | ${row.join(' | ')} |\n`,
    );
    return `## ${titles.get(name)}\n\n| Code | Cause | Fix |\n|---|---|---|\n${lines.join('')}`;
  });
  return [INTRODUCTION, ...sections].join('\n');
}

/** Replaces the here-document `CODES`. */
function insertPluginCodes(script: string): string {
  const rows = CODES.map((code) => {
    const { cause, remedy, pages } = explainCode(code);
    return `${code}|${cause}|${remedy}|${pages.join(' ')}\n`;
  });
  return script.replace(/(?<=<<'CODES'\n)[^]*?(?=^CODES$)/m, () => rows.join(''));
}

if (import.meta.main) {
  await writeFile(PAGE, formatCodesPage());
  await writeFile(PLUGIN, insertPluginCodes(await readFile(PLUGIN, 'utf8')));
}
