import type { EndedRun } from './ended-run.ts';
import { FAULT_NAMES } from './faults.ts';

/** How often each fault was injected and hit, and how the runs ended. */
export class Tally {
  runs = 0;
  /** The number of runs during which the machine was too busy. */
  busy = 0;
  cpuSeconds = 0;
  readonly #planned = new Map<string, number>();
  readonly #begun = new Map<string, number>();
  readonly #hit = new Map<string, number>();
  readonly #codes = new Map<string, Map<string, number>>();

  add({ injected, result, others, settings, wasBusy }: EndedRun): void {
    if (wasBusy) this.busy += 1;
    this.runs += 1 + others.length;
    this.cpuSeconds += result.cpuSeconds ?? 0;
    const code = String(result.code ?? result.signal);
    for (const { name, begun, hit } of injected) {
      count(this.#planned, name);
      if (begun) count(this.#begun, name);
      if (!hit) continue;
      count(this.#hit, name);
      this.#countCode(name, code);
    }
    this.#countCode('(all)', code);
    const features = [settings.incident, settings.env.BACKUP_HOLD && 'held', result.report?.copy && 'copied'];
    for (const feature of features)
      if (typeof feature === 'string' && feature !== '') this.#countCode(`(${feature})`, code);
    if (injected.every(({ hit }) => !hit)) this.#countCode('(none)', code);
  }

  #countCode(name: string, code: string): void {
    const codes = this.#codes.get(name) ?? new Map<string, number>();
    this.#codes.set(name, codes);
    count(codes, code);
  }

  text(): string {
    const rows = [
      '(all)',
      '(none)',
      '(full of history)',
      '(stays full)',
      '(held)',
      '(copied)',
      ...FAULT_NAMES,
    ].map((name) => {
      const codes = [...(this.#codes.get(name) ?? [])].toSorted(([a], [b]) => a.localeCompare(b));
      const ended = codes.map(([code, times]) => `${code}: ${times}`).join(', ');
      const counts = [this.#planned, this.#begun, this.#hit].map((of) =>
        String(of.get(name) ?? '').padStart(6),
      );
      return `${name.padEnd(42)}${counts.join('')}   ${ended}`;
    });
    const head = `${'fault'.padEnd(42)}  drawn begun   hit   exit codes of the runs that it hit`;
    return [head, ...rows].join('\n');
  }
}

const count = (of: Map<string, number>, name: string): void => void of.set(name, (of.get(name) ?? 0) + 1);
