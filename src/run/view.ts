import { formatWithCode } from '../cli/output.ts';
import type { Log } from '../log.ts';
import { alignColumns, escapeControls, formatBytes, formatDuration } from '../util/format.ts';
import type { Screen } from '../util/screen.ts';
import { STEP_NAMES, STEP_STATUSES } from './plan/steps.ts';
import type { Report } from './report.ts';
import type { StepReport } from './state.ts';
import { formatReportTable } from './table.ts';

const NAME_WIDTH = Math.max(...STEP_NAMES.map(({ length }) => length));
const STATUS_WIDTH = Math.max(...STEP_STATUSES.map(({ length }) => length));

/** How often a step in progress is shown: a terminal overwrites one line, a log gets a new one. */
const TERMINAL_INTERVAL_MS = 500;
const LOG_INTERVAL_MS = 5_000;

/** Shows a run to a person: a row for each step, the progress of the current one, and the report. */
export class RunView {
  readonly #screen: Screen;
  readonly #redact: (text: string) => string;
  /** The log of a pod has no width, but is usually read in a terminal. */
  readonly #width: number;
  #hasHeader = false;
  #progress = '';

  constructor(screen: Screen, redact: (text: string) => string) {
    this.#screen = screen;
    this.#redact = redact;
    this.#width = screen.columns ?? 80;
  }

  /** Shows the elapsed time and the progress of a step until the result is disposed. */
  trackStep(name: string): Disposable {
    const screen = this.#screen;
    const began = performance.now();
    this.#progress = '';
    const show = (): void => {
      const elapsed = formatDuration((performance.now() - began) / 1000);
      const text = this.#progress === '' ? elapsed : `${elapsed}, ${this.#progress}`;
      if (!screen.isInteractive) return this.#printRow(name, 'running', text);
      this.#printHeader();
      screen.showStatus(this.#formatRow(name, 'running', text, Infinity));
    };
    const timer = setInterval(show, screen.isInteractive ? TERMINAL_INTERVAL_MS : LOG_INTERVAL_MS).unref();
    return {
      [Symbol.dispose]: () => {
        clearInterval(timer);
        screen.clearStatus();
      },
    };
  }

  showProgress(text: string): void {
    this.#progress = text;
  }

  showStep(name: string, { status, code, reason, durationMs }: StepReport): void {
    const duration = durationMs < 1000 ? '' : ` (${formatDuration(durationMs / 1000)})`;
    this.#printRow(name, status, `${formatWithCode(reason, code)}${duration}`);
  }

  showReport(report: Report): void {
    this.#screen.print(formatReportTable(report, this.#width));
  }

  /** Returns a log for the steps, whose `info` lines become the progress of the current step. */
  wrapLog(log: Log): Log {
    return {
      trace: log.trace.bind(log),
      debug: log.debug.bind(log),
      info: (fields: unknown, message?: string) => this.showProgress(describeProgress(fields, message)),
      warn: (fields: unknown, message?: string) => {
        // The copy has a row of its own.
        if (!('copy' in Object(fields))) log.warn(fields, message);
      },
      error: log.error.bind(log),
      fatal: log.fatal.bind(log),
    };
  }

  #printRow(name: string, status: string, text: string): void {
    this.#printHeader();
    this.#screen.print(this.#formatRow(name, status, text, this.#width));
  }

  #printHeader(): void {
    if (!this.#hasHeader) this.#screen.print(this.#formatRow('STEP', 'STATUS', 'DETAILS', this.#width));
    this.#hasHeader = true;
  }

  #formatRow(name: string, status: string, text: string, width: number): string {
    const row = [name.padEnd(NAME_WIDTH), status.padEnd(STATUS_WIDTH), escapeControls(this.#redact(text))];
    return alignColumns([row], width).join('\n');
  }
}

function describeProgress(fields: unknown, message = String(fields)): string {
  const { percent, bytes, megabytesPerSecond, member }: Record<string, unknown> = Object(fields);
  if (typeof percent === 'number')
    return `${percent} %, ${formatBytes(Number(bytes))}, ${Number(megabytesPerSecond)} MB/s`;
  return typeof member === 'string' ? `${message}: ${member}` : message;
}
