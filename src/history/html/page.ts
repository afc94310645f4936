import { type Columns, formatCells, formatOrDash } from '../../cli/output.ts';
import {
  formatByteRate,
  formatBytes,
  formatCount,
  formatDuration,
  formatMinute,
  formatTime,
} from '../../util/format.ts';
import { formatKnown, formatQuotaShare, formatShown, summarizeHistory } from '../table.ts';
import { type History, type HistoryRun, listNotes } from '../runs.ts';
import { renderFigures } from './figures.ts';
import { type Markup, markup } from './plot.ts';

/** Renders the history as one page. It has no script and loads nothing. */
export function renderPage(history: History, now: Date): string {
  const { cluster, store, runs, leftOut } = history;
  const dated = runs.filter(({ future }) => !future);
  return renderDocument(
    `${cluster}: etcd backups`,
    markup`<h1>${cluster}</h1>
<p class="soft">${formatShown(history)} in ${store}, ${formatMinute(now)} UTC</p>
${dated.length > 0 ? renderTiles(dated) : undefined}
${summarizeHistory(history).map(
  (text) => markup`<p>${toSentence(text)}</p>
`,
)}<p class="soft">${formatLegend(dated)}</p>
${dated.length > 0 ? renderFigures(dated) : undefined}
${renderRestarts(dated)}
<h2 class="table">Backups</h2>
<div class="wide">${renderRunTable(runs)}</div>
${leftOut.map(({ name, problem }) => markup`<p class="soft">ignored ${name}: ${problem}</p>`)}`,
  );
}

/** Renders the page for a store with nothing to show. */
export const renderEmptyPage = (why: string): string =>
  renderDocument('etcd backups', markup`<h1>No backups</h1><p>${toSentence(why)}</p>`);

const toSentence = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;

/** Renders the HTML document. Its policy forbids loading anything, even if a name were interpreted as markup. */
function renderDocument(title: string, body: Markup): string {
  const page = markup`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src data:">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<link rel="icon" href="data:,">
<title>${title}</title>
<style>${{ markup: STYLE }}</style>
</head>
<body>
${body}
</body>
</html>
`;
  return page.markup;
}

/** One figure at the top of the page. An unknown value is undefined. */
type Tile = readonly [name: string, value: string | undefined, remark: string | undefined];

/** Renders the known values of the newest run. */
function renderTiles(runs: readonly HistoryRun[]): Markup {
  const newest = runs.at(-1);
  if (newest === undefined) return markup``;
  const tiles = [
    createTimeTile(newest),
    ...createSizeTiles(newest),
    createRevisionsTile(newest, runs),
    createDurationTile(newest),
  ];
  const shown = tiles.filter(([, value]) => value !== undefined);
  return markup`<dl>${shown.map(([name, value, remark]) => markup`<div><dt>${name}</dt><dd>${value}<small>${remark}</small></dd></div>`)}</dl>`;
}

function createTimeTile({ time, storedBytes }: HistoryRun): Tile {
  const [day, clock] = formatTime(new Date(time)).split(' ');
  return ['Last backup', day, `${clock} UTC, ${formatBytes(storedBytes)} stored`];
}

function createSizeTiles(run: HistoryRun): Tile[] {
  const { rawBytes, inUseBytes, quotaBytes = 0 } = run;
  const share = formatQuotaShare(run);
  const quota = share && `${share} of the quota of ${formatBytes(quotaBytes)}`;
  const file: Tile = ['Database file', formatBytes(rawBytes), quota];
  if (inUseBytes === undefined) return [file];
  const free = Math.max(0, rawBytes - inUseBytes);
  return [file, ['In use', formatBytes(inUseBytes), `${formatBytes(free)} can be reclaimed`]];
}

function createRevisionsTile({ revisionsPerDay }: HistoryRun, runs: readonly HistoryRun[]): Tile {
  const lastKnown = runs.findLast((run) => run.revisionsPerDay !== undefined)?.revisionsPerDay;
  const remark = revisionsPerDay === undefined ? 'when last known' : 'since the previous backup';
  return ['Revisions per day', formatKnown(lastKnown, formatCount), remark];
}

const createDurationTile = ({ seconds, bytesPerSecond }: HistoryRun): Tile => [
  'Backup duration',
  formatKnown(seconds, formatDuration),
  formatKnown(bytesPerSecond, formatByteRate),
];

/** Explains the marks that the plots have. */
function formatLegend(runs: readonly HistoryRun[]): string {
  const marks: [boolean, string][] = [
    [runs.some(({ gapDays }) => gapDays !== undefined), 'Grey: days without a backup (not to scale).'],
    [
      runs.some(({ restart }) => restart !== undefined),
      'Numbered line: the cluster was restored, or a clock was wrong (see below).',
    ],
    [runs.some(({ problems }) => problems.length > 0), 'Triangle: the cluster was unhealthy.'],
  ];
  return marks.flatMap(([isShown, text]) => (isShown ? text : [])).join(' ');
}

/** Explains the numbered lines in the plots. */
function renderRestarts(runs: readonly HistoryRun[]): Markup {
  const restarts = runs.filter(({ restart }) => restart !== undefined);
  if (restarts.length === 0) return markup``;
  return markup`<h2 class="table">Restores and clock errors</h2>
<ol>${restarts.map(({ time, restart }) => markup`<li>before ${formatTime(new Date(time))}: ${restart}</li>`)}</ol>`;
}

/** The table of runs in the page. A terminal has room for fewer columns. */
const RUN_COLUMNS: Columns<HistoryRun> = {
  'Time (UTC)': ({ time }) => formatTime(new Date(time)),
  Revision: ({ revision }) => String(revision),
  'Per day': ({ revisionsPerDay }) => formatOrDash(revisionsPerDay, formatCount),
  Size: ({ rawBytes }) => formatBytes(rawBytes),
  'In use': ({ inUseBytes }) => formatOrDash(inUseBytes, formatBytes),
  'Of quota': (run) => formatQuotaShare(run) ?? '-',
  Stored: ({ storedBytes }) => formatBytes(storedBytes),
  Duration: ({ seconds }) => formatOrDash(seconds, formatDuration),
  Speed: ({ bytesPerSecond }) => formatOrDash(bytesPerSecond, formatByteRate),
  Notes: (run) => listNotes(run).join('; '),
};

/** Renders the runs newest first, unlike the table for a terminal. */
const renderRunTable = (runs: readonly HistoryRun[]): Markup => markup`<table>
<thead><tr>${Object.keys(RUN_COLUMNS).map((head) => markup`<th scope="col">${head}</th>`)}</tr></thead>
<tbody>
${runs.toReversed().map(
  (
    run,
  ) => markup`<tr${run.future && markup` class="future"`}>${formatCells(RUN_COLUMNS, run).map((cell) => markup`<td>${cell}</td>`)}</tr>
`,
)}</tbody>
</table>`;

/** The page's CSS. The colours differ in lightness as well as in hue. */
const STYLE = `
:root {
  color-scheme: light dark;
  --page: #ffffff; --card: #f6f8fa; --text: #1f2328; --soft: #59636e; --line: #d9dee4; --grid: #e8ebef;
  --size: #0b5cad; --use: #d9730d; --limit: #c4232f; --bar: #4c7fb0; --gap: #00000010; --warn: #9a4a00;
  --fill0: #0b5cad; --fill1: #d9730d; --fill2: #2c8f4e; --fill3: #a82c74; --fill4: #7d56c2; --fill5: #b5930f;
  --fill6: #1b8ea2; --others: #7d8792;
}
@media (prefers-color-scheme: dark) {
  :root {
    --page: #101418; --card: #191f25; --text: #e6e9ec; --soft: #9aa5b1; --line: #323b45; --grid: #252d35;
    --size: #6cb0f5; --use: #f2a65a; --limit: #ff7b7b; --bar: #5b8fc4; --gap: #ffffff12; --warn: #f2b26b;
    --fill0: #6cb0f5; --fill1: #f2a65a; --fill2: #6cc98a; --fill3: #e57fb8; --fill4: #b195ec; --fill5: #dcc552;
    --fill6: #5cc3d6; --others: #8d98a4;
  }
}
* { box-sizing: border-box; }
body {
  margin: 0 auto; padding: 2rem 1.5rem 3rem; max-width: 70rem; background: var(--page); color: var(--text);
  font: 15px/1.45 system-ui, -apple-system, "Segoe UI", Roboto, "Liberation Sans", sans-serif;
}
h1 { margin: 0; font-size: 1.6rem; font-weight: 600; overflow-wrap: anywhere; }
h2 { margin: 0; font-size: 1.05rem; font-weight: 600; }
p { margin: .3rem 0; }
.soft { color: var(--soft); overflow-wrap: anywhere; }
dl { display: grid; grid-template-columns: repeat(auto-fit, minmax(11.5rem, 1fr)); gap: .8rem; margin: 1.4rem 0; }
dl div { padding: .7rem .9rem; background: var(--card); border: 1px solid var(--line); border-radius: 6px; }
dt { color: var(--soft); font-size: .85rem; }
dd { margin: 0; font-size: 1.15rem; font-weight: 600; font-variant-numeric: tabular-nums; }
dd small { display: block; color: var(--soft); font-size: .8rem; font-weight: 400; }
figure { margin: 2rem 0 0; }
figcaption { display: flex; flex-wrap: wrap; gap: .1rem 1.2rem; align-items: baseline; }
.key { color: var(--soft); font-size: .85rem; }
.key::before { content: ""; display: inline-block; width: 1.2em; margin-right: .4em; vertical-align: middle; border-top: 3px solid var(--key); }
.key.size { --key: var(--size); }
.key.use { --key: var(--use); }
.key.limit { --key: var(--limit); }
.key.limit::before { border-top-style: dashed; border-top-width: 2px; }
.key.bar { --key: var(--bar); }
.key.bar::before { width: .8em; border-top-width: .8em; }
${[0, 1, 2, 3, 4, 5, 6].map((n) => `.fill${n} { --key: var(--fill${n}); }`).join(' ')}
.others { --key: var(--others); }
.key.past { --key: var(--soft); }
.key.past::before { opacity: .45; }
.key.fill::before { width: .8em; border-top-width: .8em; }
.wide { overflow-x: auto; }
svg { display: block; width: 100%; min-width: 40rem; height: auto; margin-top: .4rem; font-size: 12px; }
svg text { fill: var(--soft); font-variant-numeric: tabular-nums; }
.value { text-anchor: end; }
.date, .mark { text-anchor: middle; }
.mark, .days { font-weight: 600; }
.grid { stroke: var(--grid); }
.tick { stroke: var(--soft); }
.gap { fill: var(--gap); }
.problem { fill: var(--warn); }
.restart { stroke: var(--warn); stroke-dasharray: 2 3; stroke-width: 1.5; }
.line { fill: none; stroke: var(--key); stroke-width: 1.8; stroke-linejoin: round; }
circle { fill: var(--key); }
.band { fill: var(--key); stroke: var(--page); stroke-width: .3; stroke-linejoin: round; }
.band.past { fill-opacity: .45; }
g.size { --key: var(--size); }
g.use { --key: var(--use); }
.limit { fill: none; stroke: var(--limit); stroke-width: 1.6; stroke-dasharray: 7 5; }
.bar { fill: var(--bar); }
.bar.average { fill-opacity: .4; }
.tip rect { fill: transparent; }
.tip line { stroke: var(--soft); visibility: hidden; }
.tip:hover line { visibility: visible; }
h2.table { margin: 2.2rem 0 .5rem; }
table { border-collapse: collapse; width: 100%; font-size: .85rem; font-variant-numeric: tabular-nums; }
th, td { padding: .35rem .45rem; text-align: right; white-space: nowrap; border-bottom: 1px solid var(--line); }
th { color: var(--soft); font-weight: 600; }
th:first-child, td:first-child, th:last-child, td:last-child { text-align: left; }
td:last-child { white-space: normal; min-width: 14rem; overflow-wrap: anywhere; color: var(--warn); }
tr.future { opacity: .65; }
`;
