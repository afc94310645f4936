import { existsSync, readFileSync } from 'node:fs';
import { after, beforeEach, snapshot } from 'node:test';
import { isMainThread } from 'node:worker_threads';
import { resolveSnapshotPath, serializeSnapshot } from './snapshots.ts';

// Loaded into the process of every test file.

/** The file's own `after` hooks run in this time, and some of them stop a Kubernetes node. */
const GRACE_MS = Number(process.env['TEST_EXIT_GRACE_MS'] ?? 120_000);
const TICKS_PER_SECOND = 100;

/** Fails a file that leaves a socket or a process open. `--test-force-exit` would hide late failures. */
function failOnOpenHandles(): void {
  let timer: NodeJS.Timeout | undefined;
  // A file can declare more tests after a top-level await.
  beforeEach(() => clearTimeout(timer));
  after(() => {
    timer = setTimeout(() => {
      console.error(`The file did not exit. Still open: ${process.getActiveResourcesInfo().join(', ')}`);
      process.exit(1);
    }, GRACE_MS).unref();
  });
}

/** Prints the CPU time of this process and of its children that have exited, for `runFile`. */
function printCpuSeconds(): void {
  if (!existsSync('/proc/self/stat')) return;
  const stat = readFileSync('/proc/self/stat', 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
  console.log(`CPU seconds: ${ticks / TICKS_PER_SECOND}`);
}

if (isMainThread) {
  snapshot.setResolveSnapshotPath((file = '') => resolveSnapshotPath(file));
  snapshot.setDefaultSnapshotSerializers([serializeSnapshot]);
  failOnOpenHandles();
  process.on('exit', printCpuSeconds);
}
