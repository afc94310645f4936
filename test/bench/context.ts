import type { AgeKey } from '../support/backups/age.ts';
import type { Corpus } from './corpus/content.ts';

/** The kinds of database content: text like Kubernetes objects, many small live keys, incompressible bytes, or what an API server wrote. */
export const DATA_KINDS = ['text', 'keys', 'random', 'objects', 'encrypted'] as const satisfies (
  | 'text'
  | 'keys'
  | 'random'
  | Corpus
)[];
export type DataKind = (typeof DATA_KINDS)[number];

/** The settings of every benchmark. Sizes are Kubernetes quantities. */
export interface Bench {
  /** The size of a `text`, `keys` or `random` database. The other kinds have a fixed size. */
  size: string;
  /** The size of the larger database, for the memory and recovery benchmarks. */
  large: string;
  /** The sizes of the databases behind the API servers. */
  apiSizes: string[];
  /** Locks etcd's databases in memory, for a VM that evicts its page cache. */
  mlock: boolean;
  /** The database content for the memory and hourly benchmarks. */
  filling: DataKind;
  /** The number of backups to list. */
  backups: number;
  /** The size of the larger fleet. The smaller one has a tenth of it. */
  clusters: number;
  /** The size of a flood. */
  events: number;
  /** The number of hourly backups. */
  hours: number;
  /** The number of repetitions, whose median is reported. */
  runs: number;
  /** The script of another commit, which replaces the steps by hand as the baseline. */
  against: string | undefined;
  /** A working directory on a disk. */
  folder: string;
  /** The directory for backups, below the working directory. It does not exist yet. */
  store: string;
  key: AgeKey;
}

/** Prints to standard error, so that standard output has only the table. */
export function printProgress(text: string): void {
  console.error(`== ${text}`);
}
