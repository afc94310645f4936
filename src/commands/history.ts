import { defineCommand, OUTPUT, STORE, STORE_FLAGS } from '../cli/command.ts';
import { STORE_HELP } from '../cli/help.ts';
import { loadDiskNode, loadStoreSettings } from '../config/settings.ts';
import { EXIT } from '../errors.ts';
import { formatHistoryTable, formatShown } from '../history/table.ts';
import { renderEmptyPage, renderPage } from '../history/html/page.ts';
import { type History, MAX_RUNS, readHistory } from '../history/runs.ts';
import { findRepository, noteCopyStore } from '../repository/open.ts';

const DEFAULT_RUNS = 30;

export const command = defineCommand({
  summary: 'show how the database grew, and when it reaches the quota',
  synopsis: '[--last N] [-o json|html]',
  help: `The figures come from the backups in the store, so deleted ones are missing.
SIZE is the database file, which the quota limits.
Below the table, SIZE and IN USE are drawn with a bar for each backup:
- a space means days without a backup,
- | means that the cluster was restored, or that a clock was wrong,
- a dot means that the value is unknown.
-o html creates a page with charts: history -o html > history.html
${STORE_HELP}`,
  options: {
    output: { ...OUTPUT, choices: ['table', 'json', 'html'] },
    last: {
      type: 'string',
      value: 'N',
      help: `the newest N backups (default ${DEFAULT_RUNS}, at most ${MAX_RUNS})`,
    },
    store: STORE,
  },
  flags: STORE_FLAGS,
  exitCodes: {
    [EXIT.ok]: 'shown, even if there is no backup',
    [EXIT.backupFailed]: 'the store, or every manifest, cannot be read',
  },
  parse: ({ readCount, format }) => ({ last: readCount('last', MAX_RUNS) ?? DEFAULT_RUNS, format }),
  async run({ last, format }, context) {
    const { env, print, note, columns: width } = context;
    const found = await findRepository(loadStoreSettings(env), context);
    const now = new Date();
    const history =
      found.kind === 'repository'
        ? await readHistory(found.repository, last, now.getTime(), loadDiskNode(env))
        : found.why;
    if (typeof history === 'string') {
      note(history);
      noteCopyStore(context);
      if (format === 'json') print({ runs: [] });
      if (format === 'html') print(renderEmptyPage(history));
      return EXIT.ok;
    }
    noteContext(history, note);
    if (format === 'json') print(history);
    else print(format === 'html' ? renderPage(history, now) : formatHistoryTable(history, now, width));
    return EXIT.ok;
  },
});

/** The maximum number of unusable manifests that are named on standard error. JSON names all. */
const MAX_NOTED = 5;

function noteContext(history: History, note: (text: string) => void): void {
  const { cluster, store, leftOut } = history;
  note(`${formatShown(history)} of ${cluster} in ${store}`);
  for (const { name, problem } of leftOut.slice(0, MAX_NOTED)) note(`ignored ${name}: ${problem}`);
  if (leftOut.length > MAX_NOTED) note(`ignored ${leftOut.length - MAX_NOTED} more`);
}
