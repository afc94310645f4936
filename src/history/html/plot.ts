import { type HistoryRun, computeUpperMedian } from '../runs.ts';
import { BYTE_UNITS, escapeControlsKeepLines } from '../../util/format.ts';
import { DAY_MS, HOUR_MS } from '../../util/async.ts';

// The size of a drawing, and the edges of the plot in it.
const WIDTH = 960;
const HEIGHT = 220;
const LEFT = 84;
const RIGHT = WIDTH - 48;
const TOP = 18;
const BOTTOM = HEIGHT - 28;
/** The width of a date with its year and time of day. */
const DATE_WIDTH = 130;

export interface Plot {
  title: string;
  runs: readonly HistoryRun[];
  scale: Scale;
  /** Values drawn as lines, with a dot for each run. */
  lines?: readonly Band[];
  /** Values drawn on top of each other. */
  stack?: readonly Band[];
  /** Values drawn as bars over the time since the previous run. */
  bars?: Values;
  /** Values drawn as a dashed line, for example the quota. */
  limit?: Values;
  /** The tooltip of each run. */
  tips: readonly string[];
}

/** Returns true if no value of a plot is known. */
export const isEmptyPlot = ({ bars: values = [], lines = [], stack = [] }: Plot): boolean =>
  [values, ...[...lines, ...stack].map((band) => band.values)].flat().every((value) => value === undefined);

/** Draws a plot over time. Values that are not known leave a gap. */
export function renderPlot(plot: Plot): Markup {
  const { title, runs, scale, lines = [], stack = [] } = plot;
  const timeline = buildTimeline(runs, DATE_WIDTH / (RIGHT - LEFT));
  const frame: Frame = {
    runs,
    xs: timeline.positions.map(toX),
    toY: (value) => roundCoordinate(BOTTOM - (value / scale.max) * (BOTTOM - TOP)),
  };
  return markup`<svg viewBox="0 0 ${WIDTH} ${HEIGHT}" role="img" aria-label="${title}">
${drawGaps(frame)}
${drawValueAxis(scale, frame)}
${drawTimeAxis(timeline)}
${drawBands(stack, frame)}
${plot.bars && drawBars(plot.bars, frame)}
${plot.limit && drawLimits(plot.limit, frame)}
${lines.map((line) => markup`<g class="${line.class}">${drawCurve(line.values, frame)}</g>`)}
${drawRestarts(frame)}
${drawProblems(frame)}
${drawTooltips(plot.tips, frame)}
</svg>`;
}

const toX = (position: number): number => roundCoordinate(LEFT + position * (RIGHT - LEFT));

function drawValueAxis({ ticks }: Scale, { toY }: Frame): Markup[] {
  return ticks.map(({ value, label }) => {
    const y = toY(value);
    return markup`<line class="grid" x1="${LEFT}" x2="${RIGHT}" y1="${y}" y2="${y}"/>
<text class="value" x="${LEFT - 8}" y="${y + 4}">${label}</text>`;
  });
}

function drawTimeAxis({ dates }: Timeline): Markup[] {
  return dates.map(({ position, label }) => {
    const x = toX(position);
    return markup`<line class="tick" x1="${x}" x2="${x}" y1="${BOTTOM}" y2="${BOTTOM + 5}"/>
<text class="date" x="${x}" y="${BOTTOM + 19}">${label}</text>`;
  });
}

/** A value axis from 0 to `max`, with round numbers on it. */
export interface Scale {
  max: number;
  ticks: readonly { value: number; label: string }[];
}

interface Unit {
  size: number;
  name: string;
}

const toUnits = (names: readonly string[], factor: number): Unit[] =>
  names.map((name, power) => ({ size: factor ** power, name: name && ` ${name}` }));

const UNITS = {
  bytes: toUnits(BYTE_UNITS, 1024),
  speed: toUnits(
    BYTE_UNITS.map((name) => `${name}/s`),
    1024,
  ),
  count: toUnits(['', 'k', 'M', 'bn', 'tn'], 1000),
  seconds: toUnits(['s', 'min', 'h'], 60),
};
export type Quantity = keyof typeof UNITS;

const INTERVALS = 4;
const ROUND_STEPS = [1, 2, 2.5, 5, 10];

export function createScale(maxValue: number, kind: Quantity): Scale {
  const units = UNITS[kind];
  const [smallest = { size: 1, name: '' }] = units;
  // At least two of a unit: half a minute is 30 s.
  const unit = units.findLast(({ size }) => maxValue >= size * 2) ?? smallest;
  const step = roundUp(maxValue > 0 ? maxValue / unit.size / INTERVALS : 1);
  const count = Math.max(1, Math.ceil(maxValue / unit.size / step));
  const ticks = Array.from({ length: count + 1 }, (_, index) => {
    const figure = Number((index * step).toPrecision(6)); // 3 * 0.1 is 0.30000000000000004
    return { value: figure * unit.size, label: figure === 0 ? '0' : `${figure}${unit.name}` };
  });
  return { max: count * step * unit.size, ticks };
}

function roundUp(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  return (ROUND_STEPS.find((step) => step * power >= value * 0.999) ?? 10) * power;
}

/** The widest gap, in usual intervals. Otherwise one wrong clock would push all other runs together. */
const WIDEST_GAP = 4;
/** If all runs are within this time, they are labelled with their time of day. */
const SHORT_MS = 2 * DAY_MS;
/** If all runs are within this time, they are labelled with seconds. */
const VERY_SHORT_MS = HOUR_MS / 2;

type Timeline = ReturnType<typeof buildTimeline>;

/**
 * Computes the positions of the runs and of the dates below them, from 0 to 1. They are to scale, except for long gaps.
 * @param dateWidth the width of a date, as a share of the axis
 */
export function buildTimeline(runs: readonly HistoryRun[], dateWidth: number) {
  const widths = runs.map((run, index) => {
    const before = runs[index - 1];
    return before === undefined ? 0 : Date.parse(run.time) - Date.parse(before.time);
  });
  const regular = widths.filter((width, index) => width > 0 && runs[index]?.gapDays === undefined);
  // Among many hourly backups, a gap must still be wider than the interval of the daily ones.
  const usual = Math.max(computeUpperMedian(regular) ?? DAY_MS, Math.min(DAY_MS, Math.max(0, ...regular)));
  const cap = usual * WIDEST_GAP;
  let reached = 0;
  const ends = widths.map((width, index) => {
    reached += runs[index]?.gapDays === undefined ? width : Math.min(width, cap);
    return reached;
  });
  // A single run, or runs of the same moment, are in the middle.
  const positions = ends.map((end) => (reached === 0 ? 0.5 : end / reached));
  return { positions, dates: selectDates(runs, positions, dateWidth) };
}

/** Selects as many dates as fit, from the newest backwards. */
function selectDates(
  runs: readonly HistoryRun[],
  positions: readonly number[],
  dateWidth: number,
): { position: number; label: string }[] {
  const chosen: { position: number; time: string }[] = [];
  for (const [index, { time }] of [...runs.entries()].toReversed()) {
    const position = positions[index] ?? 0;
    const next = chosen[0];
    if (next === undefined || next.position - position >= dateWidth) chosen.unshift({ position, time });
  }
  const times = runs.map(({ time }) => Date.parse(time));
  const span = Math.max(...times) - Math.min(...times);
  return chosen.map(({ position, time }, index) => {
    const before = chosen[index - 1]?.time ?? '';
    const year = before.slice(0, 4) === time.slice(0, 4) ? [] : [time.slice(0, 4)];
    if (span >= SHORT_MS) return { position, label: [formatDay(time), ...year].join(' ') };
    const day = before.slice(0, 10) === time.slice(0, 10) ? [] : [formatDay(time), ...year];
    const clock = time.slice(11, span < VERY_SHORT_MS ? 19 : 16);
    return { position, label: [...day, clock].join(' ') };
  });
}

const DAY = new Intl.DateTimeFormat('en-GB', { day: 'numeric', month: 'short', timeZone: 'UTC' });

const formatDay = (time: string): string => DAY.format(new Date(time));

/** One value for each run; undefined if it is not known. */
export type Values = readonly (number | undefined)[];

/** Values, and the CSS class that colours them. */
interface Band {
  class: string;
  values: Values;
}

/** The positions in a plot, in units of the drawing. */
interface Frame {
  runs: readonly HistoryRun[];
  /** The x coordinate of each run. */
  xs: readonly number[];
  toY: (value: number) => number;
}

/** The narrowest gap that has room for its label. */
const LABEL_HEIGHT = 11;
/** The maximum number of runs for which each gets a dot. */
const MAX_DOTTED_RUNS = 150;

const roundCoordinate = (units: number): number => Math.round(units * 10) / 10;

/** Returns true if the line from the previous run is interrupted. */
const isInterrupted = (run: HistoryRun | undefined): boolean =>
  run?.gapDays !== undefined || run?.restart !== undefined;

/** Draws grey areas for times without a backup, labelled with their days because long ones are not to scale. */
function drawGaps({ runs, xs }: Frame): Markup[] {
  return runs.map(({ gapDays, restart }, index) => {
    const [from, to] = [xs[index - 1], xs[index]];
    if (gapDays === undefined || from === undefined || to === undefined) return markup``;
    const band = markup`<rect class="gap" x="${from}" y="${TOP}" width="${roundCoordinate(to - from)}" height="${BOTTOM - TOP}"/>`;
    if (to - from < LABEL_HEIGHT) return band;
    // A restart has a line in the middle.
    const x = roundCoordinate((from + to) / 2) + (restart === undefined ? 4 : -3);
    const y = BOTTOM - 6;
    const days = gapDays < 10 ? gapDays : Math.round(gapDays);
    return markup`${band}<text class="days" x="${x}" y="${y}" transform="rotate(-90 ${x} ${y})">${days} d</text>`;
  });
}

/** Draws a numbered line before each run that starts a new history. */
function drawRestarts({ runs, xs }: Frame): Markup[] {
  let number = 0;
  return runs.map(({ restart }, index) => {
    const [from, to] = [xs[index - 1], xs[index]];
    if (restart === undefined || from === undefined || to === undefined) return markup``;
    number += 1;
    const x = roundCoordinate((from + to) / 2);
    return markup`<line class="restart" x1="${x}" x2="${x}" y1="${TOP}" y2="${BOTTOM}"/>
<text class="mark" x="${x}" y="${TOP - 5}">${number}</text>`;
  });
}

/** Draws a triangle for each run in which the cluster had problems. */
function drawProblems({ runs, xs }: Frame): Markup[] {
  return runs.map((run, index) => {
    const x = xs[index];
    if (run.problems.length === 0 || x === undefined) return markup``;
    return markup`<path class="problem" d="M${x - 4} ${BOTTOM}h8l-4 -8z"/>`;
  });
}

/** Draws a line through the values, with a dot for each run. It is interrupted by gaps, restarts and unknown values. */
function drawCurve(values: Values, { runs, xs, toY }: Frame): Markup {
  const isConnected = (index: number): boolean =>
    values[index] !== undefined && values[index - 1] !== undefined && !isInterrupted(runs[index]);
  const path: string[] = [];
  const dots: Markup[] = [];
  for (const [index, value] of values.entries()) {
    if (value === undefined) continue;
    const [x, y] = [xs[index], toY(value)];
    path.push(`${isConnected(index) ? 'L' : 'M'}${x} ${y}`);
    const isAlone = !isConnected(index) && !isConnected(index + 1);
    if (isAlone || runs.length <= MAX_DOTTED_RUNS) dots.push(markup`<circle cx="${x}" cy="${y}" r="2.6"/>`);
  }
  return markup`<path class="line" d="${path.join('')}"/>${dots}`;
}

/** Half the width of a run in a stack if it is interrupted on both sides. */
const HALF_WIDTH = 3;

/** Stacks values, the first at the bottom, with the same interruptions as a line. All bands must cover the same runs. */
function drawBands(stack: readonly Band[], { runs, xs, toY }: Frame): Markup[] {
  const segments = findSegments(stack[0]?.values ?? [], runs).map((segment) =>
    segment.length > 1
      ? segment.map((index) => ({ index, x: xs[index] ?? 0 }))
      : segment.flatMap((index) =>
          [-HALF_WIDTH, HALF_WIDTH].map((beside) => ({ index, x: (xs[index] ?? 0) + beside })),
        ),
  );
  let floor: readonly number[] = runs.map(() => 0);
  return stack.map((band) => {
    const [lower, upper] = [floor, floor.map((value, index) => value + (band.values[index] ?? 0))];
    floor = upper;
    const formatEdge = (heights: readonly number[], points: (typeof segments)[number]): string =>
      points.map(({ index, x }) => `${roundCoordinate(x)} ${toY(heights[index] ?? 0)}`).join('L');
    const path = segments.map(
      (points) => `M${formatEdge(upper, points)}L${formatEdge(lower, points.toReversed())}Z`,
    );
    return markup`<path class="band ${band.class}" d="${path.join('')}"/>`;
  });
}

/** Groups the indexes of runs into segments without an interruption. */
function findSegments(values: Values, runs: Frame['runs']): number[][] {
  const segments: number[][] = [];
  for (const [index, value] of values.entries()) {
    if (value === undefined) continue;
    const open = segments.at(-1);
    if (open?.at(-1) === index - 1 && !isInterrupted(runs[index])) open.push(index);
    else segments.push([index]);
  }
  return segments;
}

/** Draws a bar from the previous run to each run. Over a gap it is paler, because it is the average of many days. */
function drawBars(values: Values, { runs, xs, toY }: Frame): Markup[] {
  return values.map((value, index) => {
    const [from, to] = [xs[index - 1], xs[index]];
    if (value === undefined || from === undefined || to === undefined) return markup``;
    const kind = runs[index]?.gapDays === undefined ? 'bar' : 'bar average';
    const width = Math.max(0.5, roundCoordinate(to - from - (to - from > 4 ? 1 : 0)));
    const [y, height] = [toY(value), roundCoordinate(BOTTOM - toY(value))];
    return markup`<rect class="${kind}" x="${from}" y="${y}" width="${width}" height="${height}"/>`;
  });
}

/** Draws a line at the height of each value, from halfway before the run to halfway after it. */
function drawLimits(values: Values, frame: Frame): Markup {
  const path = values.map((value, index) => {
    if (value === undefined) return '';
    const [from, to] = getSpan(frame, index);
    return value === values[index - 1] ? `H${to}` : `M${from} ${frame.toY(value)}H${to}`;
  });
  return markup`<path class="limit" d="${path.join('')}"/>`;
}

/** Draws the tooltips that appear when the pointer is over a run. */
function drawTooltips(tooltips: readonly string[], frame: Frame): Markup[] {
  const { xs } = frame;
  return tooltips.map((text, index) => {
    const [from, to] = getSpan(frame, index);
    return markup`<g class="tip"><title>${text}</title>
<rect x="${from}" y="${TOP}" width="${roundCoordinate(to - from)}" height="${BOTTOM - TOP}"/>
<line x1="${xs[index]}" x2="${xs[index]}" y1="${TOP}" y2="${BOTTOM}"/></g>`;
  });
}

/** Returns the x range from halfway to the previous run to halfway to the next. */
function getSpan({ xs }: Frame, index: number): [from: number, to: number] {
  const [before, current = LEFT, after] = [xs[index - 1], xs[index], xs[index + 1]];
  return [
    before === undefined ? LEFT : roundCoordinate((before + current) / 2),
    after === undefined ? RIGHT : roundCoordinate((current + after) / 2),
  ];
}

/** HTML or SVG, which needs no escaping. */
export interface Markup {
  readonly markup: string;
}

type Value = string | number | undefined | Markup | readonly Markup[];

/** A template tag that builds HTML or SVG. Escapes every value that it did not build itself; undefined becomes nothing. */
export function markup(parts: TemplateStringsArray, ...values: readonly Value[]): Markup {
  return { markup: parts.map((part, index) => part + toMarkup(values[index])).join('') };
}

function toMarkup(value: Value): string {
  if (value === undefined) return '';
  if (typeof value === 'number') return String(value);
  if (typeof value === 'string') return escapeHtml(value);
  return 'markup' in value ? value.markup : value.map((one) => one.markup).join('');
}

const ENTITIES: Record<string, string> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
  "'": '&#39;',
};

/** Escapes a string for HTML. Characters that are invisible or change the direction of the text become visible. */
const escapeHtml = (text: string): string =>
  escapeControlsKeepLines(text).replaceAll(/[&<>"']/g, (sign) => ENTITIES[sign] ?? sign);
