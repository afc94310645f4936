import type { Etcd3 } from 'etcd3';
import type { UsageFigures } from '../../../src/bolt/usage/usage.ts';

/** The usage according to etcd itself: live keys from a Range, and every revision from a watch. */
export interface ReferenceUsage {
  total: UsageFigures;
  byResource: Record<string, UsageFigures>;
  byNamespace: Record<string, UsageFigures>;
  /** The bytes by key, with the key in hexadecimal. */
  bytes: Map<string, number>;
  revisions: Map<string, number>;
}

const ALL = Buffer.from([0]);
const LOCK = 'etcd-upkeep/lock';

/**
 * Reads the usage at a revision, before any compaction. `classifyKey` derives resource and namespace, independently of the
 * program.
 */
export async function readReferenceUsage(
  client: Etcd3,
  revision: number,
  classifyKey: (key: string) => { resource: string; namespace: string },
): Promise<ReferenceUsage> {
  const { kvs } = await client.kv.range({ key: ALL, range_end: ALL, revision: String(revision) });
  const bytes = new Map(kvs.map(({ key, value }) => [key.toString('hex'), value.length]));
  const usage: ReferenceUsage = {
    total: createFigures(),
    byResource: {},
    byNamespace: {},
    bytes,
    revisions: new Map(),
  };
  for (const { key, put, size } of await changesUntil(client, revision)) {
    const text = Buffer.from(key, 'hex').toString('latin1');
    if (text.startsWith(LOCK)) {
      bytes.delete(key);
      continue;
    }
    const { resource, namespace } = classifyKey(text);
    usage.byResource[resource] ??= createFigures();
    usage.byNamespace[namespace] ??= createFigures();
    const revisions = (usage.revisions.get(key) ?? 0) + 1;
    usage.revisions.set(key, revisions);
    for (const figures of [usage.total, usage.byResource[resource], usage.byNamespace[namespace]])
      count(figures, revisions === 1 ? bytes.get(key) : undefined, put ? size : 0);
  }
  return usage;
}

const createFigures = (): UsageFigures => ({ keys: 0, revisions: 0, liveBytes: 0, historyBytes: 0 });

/** The live value is counted with the first revision of a key, so it is not history. */
function count(figures: UsageFigures, live: number | undefined, size: number): void {
  figures.revisions += 1;
  figures.historyBytes += size - (live ?? 0);
  figures.liveBytes += live ?? 0;
  if (live !== undefined) figures.keys += 1;
}

interface Change {
  key: string;
  put: boolean;
  size: number;
}

/** Watches from the first revision until one after `revision`. A write makes sure that such a revision exists. */
async function changesUntil(client: Etcd3, revision: number): Promise<Change[]> {
  const watcher = await client.watch().prefix('').startRevision('1').create();
  const changes: Change[] = [];
  const done = new Promise<void>((resolve, reject) => {
    watcher.on('error', reject);
    watcher.on('data', ({ events }) => {
      for (const { type, kv } of events) {
        if (Number(kv.mod_revision) > revision) return resolve();
        changes.push({ key: kv.key.toString('hex'), put: type === 'Put', size: kv.value.length });
      }
    });
  });
  await client.put('behind').value('it');
  await done;
  await watcher.cancel();
  return changes;
}
