import type { Cluster } from '../support/etcd/cluster-handle.ts';
import { connectEtcd } from '../support/etcd/client.ts';

/** One key that was written, or deleted: then it has no value. */
export interface Write {
  revision: number;
  key: string;
  /** The size of key and value. */
  bytes: number;
}

/** All writes between two revisions, including the later one. They must not be compacted. */
export async function listWritesBetween(cluster: Cluster, from: number, to: number): Promise<Write[]> {
  const client = await connectEtcd(cluster, await cluster.leader());
  const writes: Write[] = [];
  const all = { key: Buffer.from('\0'), range_end: Buffer.from('\0') };
  try {
    for (let revision = from + 1; revision <= to; revision += 1) {
      const at = String(revision);
      const { kvs } = await client.kv.range({ ...all, revision: at, min_mod_revision: at });
      if (kvs.length === 0) writes.push({ revision, key: '', bytes: 0 });
      for (const { key, value } of kvs) {
        writes.push({ revision, key: key.toString(), bytes: key.length + value.length });
      }
    }
    return writes;
  } finally {
    client.close();
  }
}
