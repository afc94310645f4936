import { availableParallelism, cpus } from 'node:os';

export interface Scheduling {
  /** How many jobs of the tier may run at once. */
  maxParallel?: number;
  /** The jobs end sooner than the limit adapts, so one more than the number of cores may always run. */
  isQuick?: boolean;
}

export interface Job {
  name: string;
  /** Jobs with a lower rank start first. */
  rank: number;
  tier: Scheduling;
  run(): Promise<void>;
}

const INTERVAL_MS = 1000;
/** Jobs that wait can all become busy at once, and then etcd misses its timeouts. */
const MAX_EXTRA_JOBS = 4;

/** Runs one job per core, and more while the CPU has room, because many tests mostly wait. */
export class Pool implements Disposable {
  readonly running = new Set<Job>();
  readonly #cores: number;
  readonly #timer: NodeJS.Timeout;
  #waiting: Job[] = [];
  #limit = 0;
  #onDrained = (): void => {};

  constructor(cores = availableParallelism(), measureBusyCores = createCpuMeter()) {
    this.#cores = cores;
    this.#timer = setInterval(() => {
      const idle = cores - measureBusyCores();
      // If the CPU is saturated, the next job that ends is not replaced.
      this.#limit = Math.min(
        this.running.size + (idle > 0.1 ? Math.round(idle) : -1),
        cores + MAX_EXTRA_JOBS,
      );
      this.#fill();
    }, INTERVAL_MS);
  }

  add(...jobs: Job[]): void {
    this.#waiting = [...this.#waiting, ...jobs].toSorted((a, b) => a.rank - b.rank);
    this.#fill();
  }

  /** Waits until all jobs have ended. */
  async drain(): Promise<void> {
    if (this.running.size > 0) await new Promise<void>((resolve) => (this.#onDrained = resolve));
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }

  #fill(): void {
    for (;;) {
      const job = this.#waiting.find(
        ({ tier }) => [...this.running].filter((other) => other.tier === tier).length !== tier.maxParallel,
      );
      if (!job || this.running.size >= Math.max(this.#limit, this.#cores + (job.tier.isQuick ? 1 : 0))) break;
      this.#waiting.splice(this.#waiting.indexOf(job), 1);
      this.running.add(job);
      void job.run().finally(() => {
        this.running.delete(job);
        this.#fill();
      });
    }
    if (this.running.size === 0) this.#onDrained();
  }
}

/** Measures how many cores of the machine were busy since the last call. Tool builds are niced, and count as idle. */
function createCpuMeter(): () => number {
  let last = { busy: 0, all: 0 };
  const measure = (): number => {
    const times = cpus().map((cpu) => cpu.times);
    const busy = times.reduce((sum, { user, sys, irq }) => sum + user + sys + irq, 0);
    const all = times.reduce((sum, { idle, nice }) => sum + idle + nice, busy);
    const share = (busy - last.busy) / (all - last.all);
    last = { busy, all };
    return share * times.length;
  };
  measure();
  return measure;
}
