import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline/promises';
import { endProcess, guardProcess } from '../process/process-guard.ts';
import { plainEnv, runProgram } from '../process/run-program.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { boltMaker } from '../tools/tools.ts';

/**
 * A series of transactions as etcd writes them. The recipe determines the content of the file, but not the page layout,
 * because bbolt iterates over maps when it commits. An omitted field means none.
 */
export interface Recipe {
  seed?: number;
  /** The page size; by default that of the machine. */
  pageSize?: number;
  /** etcd writes no free list on Linux. */
  freelistSync?: boolean;
  freelistType?: 'map' | 'array';
  keys: number;
  transactions: number;
  /** The maximum number of operations in one transaction. */
  operations?: number;
  /** All operations of a transaction have one revision. */
  txn?: boolean;
  /** One in this many operations is a deletion. */
  deleteEvery?: number;
  /** The minimum and maximum size of a value in bytes. */
  value: [least: number, most: number];
  /** One in this many values has a size in the range `big` instead. */
  bigEvery?: number;
  big?: [least: number, most: number];
  /** The number of transactions between compactions. */
  compactEvery?: number;
  /** The number of revisions that a compaction keeps. */
  retain?: number;
  /** The last compaction was begun and not finished. */
  unfinished?: boolean;
  /** One in this many keys has a lease. */
  leaseEvery?: number;
  users?: number;
  roles?: number;
  leases?: number;
  alarms?: number;
  members?: number;
  /** Makes the bucket `meta` too large to be inline. */
  confStateBytes?: number;
}

/** The result of checking a database with bbolt and with etcd's own decoding. */
export interface Verdict {
  /** Why bbolt's check, a bbolt write or etcd's startup refuses the database. Empty if none does. */
  structure: string[];
  /** Defects inside values that would crash etcd. */
  values: string[];
  /** The number of keys by bucket. Empty buckets are omitted. */
  keys: Record<string, number>;
  revision: number;
  /** The scheduled compact revision, or -1 if there was no compaction. */
  scheduled: number;
  finished: number;
  consistentIndex: number;
}

/** Creates a snapshot as etcd sends it, without the trailing checksum. */
export async function createDatabase(recipe: Recipe): Promise<{ file: Buffer; holds: Verdict }> {
  await using folder = await scratchFolder('bolt');
  const path = join(folder.path, 'made.db');
  const input = JSON.stringify(recipe);
  const holds: Verdict = JSON.parse(
    await runProgram(await boltMaker(), ['make', path], { env: plainEnv(), input, timeoutMs: 300_000 }),
  );
  return { file: await readFile(path), holds };
}

export interface ReferenceChecker extends AsyncDisposable {
  /** Checks one database at a time. If bbolt crashes on it, the panic message is the reason for the refusal. */
  judge(file: Buffer): Promise<Verdict>;
}

/** Starts a process that checks one database after another. A small one takes a millisecond. */
export async function startReferenceChecker(): Promise<ReferenceChecker> {
  const folder = await scratchFolder('judge');
  const binary = await boltMaker();
  let running: Running | undefined;
  return {
    async judge(file) {
      running ??= start(binary, folder.path);
      const { child, lines } = running;
      const length = Buffer.alloc(4);
      length.writeUInt32BE(file.length);
      child.stdin.write(length);
      child.stdin.write(file);
      const line = await lines.next();
      if (line.done !== true) return parsed(line.value);
      const why = await running.end;
      running = undefined;
      return {
        structure: [why],
        values: [],
        keys: {},
        revision: 0,
        scheduled: -1,
        finished: -1,
        consistentIndex: 0,
      };
    },
    async [Symbol.asyncDispose]() {
      if (running !== undefined) await endProcess(running.child, 'SIGKILL');
      await folder[Symbol.asyncDispose]();
    },
  };
}

function parsed(line: string): Verdict {
  const verdict: Verdict = JSON.parse(line);
  return verdict;
}

interface Running {
  child: ChildProcessWithoutNullStreams;
  lines: AsyncIterator<string>;
  /** Resolves with the reason for the exit of the process. */
  end: Promise<string>;
}

function start(binary: string, folder: string): Running {
  // A truncated memory map raises a signal, and a core dump would be slow.
  const child = spawn(binary, ['judge', folder], { env: plainEnv({ GOTRACEBACK: 'none' }) });
  guardProcess(child);
  let words = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => (words = `${words}${text}`.slice(0, 2000)));
  child.stdin.on('error', () => {}); // it died before reading all input; `end` has the reason
  const end = once(child, 'close').then(() => `died: ${words.trim().split('\n')[0] ?? ''}`);
  return { child, lines: createInterface(child.stdout)[Symbol.asyncIterator](), end };
}
