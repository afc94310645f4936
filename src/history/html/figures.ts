import { OTHER } from '../../bolt/usage/usage.ts';
import { type HistoryRun, listNotes, type ResourceSizes, computeResourceSizes } from '../runs.ts';
import { formatByteRate, formatBytes, formatCount, formatDuration, formatTime } from '../../util/format.ts';
import {
  createScale,
  isEmptyPlot,
  type Markup,
  markup,
  type Plot,
  type Quantity,
  renderPlot,
  type Values,
} from './plot.ts';
import { formatKnown, formatQuotaShare } from '../table.ts';

/** Renders the plots with their legends. @param runs at least one, and none dated in the future */
export const renderFigures = (runs: readonly HistoryRun[]): Markup[] => [
  renderDatabaseSizes(runs),
  ...renderResourceSizes(runs),
  ...MEASURES.map((measure) => renderMeasure(measure, runs)),
];

/** A quota above this multiple of the file's size is only named: drawn to scale, it would flatten the lines. */
const FAR_QUOTA = 4;

function renderDatabaseSizes(runs: readonly HistoryRun[]): Markup {
  const [raw, inUse, quota] = [
    runs.map(({ rawBytes }) => rawBytes),
    runs.map(({ inUseBytes }) => inUseBytes),
    runs.map(({ quotaBytes }) => quotaBytes),
  ];
  const [maxSize, maxQuota] = [findMax([...raw, ...inUse]), findMax(quota)];
  const isFar = maxQuota > maxSize * FAR_QUOTA;
  const lines = [
    { class: 'size', values: raw },
    { class: 'use', values: inUse },
  ];
  const quotaKey = isFar
    ? markup`<span class="key limit">quota of ${formatBytes(maxQuota)} (above the plot)</span>`
    : markup`<span class="key limit">quota</span>`;
  return renderFigure(
    {
      title: 'Database size',
      runs,
      scale: createScale(isFar ? maxSize : Math.max(maxSize, maxQuota), 'bytes'),
      lines,
      ...(!isFar && maxQuota > 0 && { limit: quota }),
      tips: runs.map((run) => formatTip(run, formatSizeTip(run))),
    },
    markup`<span class="key size">database file</span>${
      inUse.some((bytes) => bytes !== undefined) ? markup`<span class="key use">in use</span>` : undefined
    }${maxQuota > 0 ? quotaKey : undefined}`,
  );
}

/** How many resources have a colour of their own. */
const COLOURS = 7;

/** Renders the plot of what fills the database. Empty if no run has usage data. */
function renderResourceSizes(runs: readonly HistoryRun[]): Markup[] {
  const resources = computeResourceSizes(runs, COLOURS);
  if (resources.length === 0) return [];
  const colours = resources.map(({ resource }, index) => (resource === OTHER ? 'others' : `fill${index}`));
  const plot = {
    title: 'Usage by resource',
    runs,
    // The totals in the manifests can differ from the sum of the resources.
    scale: createScale(findMax(runs.map((_, at) => sumRun(resources, at))), 'bytes'),
    // History is on top, because a compaction removes it.
    stack: [
      ...resources.map(({ live }, index) => ({ class: `${colours[index]}`, values: live })),
      ...resources.map(({ history }, index) => ({ class: `${colours[index]} past`, values: history })),
    ],
    tips: runs.map((run, index) => formatTip(run, formatUsageTip(run, resources, index))),
  };
  const keys = resources.map(
    ({ resource }, index) => markup`<span class="key fill ${colours[index]}">${resource}</span>`,
  );
  return [renderFigure(plot, markup`${keys}<span class="key fill past">lighter: history</span>`)];
}

const sumRun = (resources: readonly ResourceSizes[], at: number): number =>
  resources.reduce((sum, { live, history }) => sum + (live[at] ?? 0) + (history[at] ?? 0), 0);

function formatUsageTip({ usage }: HistoryRun, resources: readonly ResourceSizes[], at: number): string {
  if (usage === undefined) return 'unknown';
  return [
    `total ${formatUsage(usage.total.liveBytes, usage.total.historyBytes)}`,
    ...resources.map(
      ({ resource, live, history }) => `${resource} ${formatUsage(live[at] ?? 0, history[at] ?? 0)}`,
    ),
  ].join('\n');
}

const formatUsage = (live: number, history: number): string =>
  `${formatBytes(live)}, history ${formatBytes(history)}`;

/** A plot of one value for each run. */
interface Measure {
  title: string;
  getValue: (run: HistoryRun) => number | undefined;
  quantity: Quantity;
  format: (value: number) => string;
  shape: 'line' | 'bars';
  legend: string;
}

const MEASURES: readonly Measure[] = [
  {
    title: 'Revisions per day',
    getValue: ({ revisionsPerDay }) => revisionsPerDay,
    quantity: 'count',
    format: (count) => `${formatCount(count)} revisions per day`,
    shape: 'bars',
    legend: 'between two backups; lighter over a gap',
  },
  {
    title: 'Backup duration',
    getValue: ({ seconds }) => seconds,
    quantity: 'seconds',
    format: formatDuration,
    shape: 'line',
    legend: 'until the backup was verified',
  },
  {
    title: 'Backup throughput',
    getValue: ({ bytesPerSecond }) => bytesPerSecond,
    quantity: 'speed',
    format: formatByteRate,
    shape: 'line',
    legend: 'database file / duration',
  },
];

function renderMeasure(measure: Measure, runs: readonly HistoryRun[]): Markup {
  const { title, quantity, format, shape, legend } = measure;
  const values = runs.map(measure.getValue);
  const plot = {
    title,
    runs,
    scale: createScale(findMax(values), quantity),
    ...(shape === 'bars' ? { bars: values } : { lines: [{ class: 'size', values }] }),
    tips: runs.map((run, index) => formatTip(run, formatKnown(values[index], format) ?? 'unknown')),
  };
  return renderFigure(plot, markup`<span class="key ${shape === 'bars' ? 'bar' : 'size'}">${legend}</span>`);
}

/** Renders a plot with its legend, or only a caption if no value is known. */
const renderFigure = (plot: Plot, keys: Markup): Markup =>
  isEmptyPlot(plot)
    ? markup`<figure>
<figcaption><h2>${plot.title}</h2><span class="soft">unknown</span></figcaption>
</figure>
`
    : markup`<figure>
<figcaption><h2>${plot.title}</h2>${keys}</figcaption>
<div class="wide">${renderPlot(plot)}</div>
</figure>
`;

const findMax = (values: Values): number => Math.max(0, ...values.flatMap((value) => value ?? []));

const formatTip = (run: HistoryRun, text: string): string =>
  [formatTime(new Date(run.time)), text, ...listNotes(run)].join('\n');

function formatSizeTip(run: HistoryRun): string {
  const share = formatQuotaShare(run);
  return [
    `database file ${formatBytes(run.rawBytes)}${share === undefined ? '' : `, ${share} of the quota`}`,
    `in use ${formatKnown(run.inUseBytes, formatBytes) ?? 'unknown'}`,
  ].join('\n');
}
