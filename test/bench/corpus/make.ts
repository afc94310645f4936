import { randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { stringify } from 'yaml';
import { startCluster } from '../../support/etcd/cluster.ts';
import { startApiServer } from '../../support/kubernetes/apiserver.ts';
import { MIB } from '../../support/util/units.ts';
import { connectApi } from './api.ts';
import { type Corpus, checkContent } from './content.ts';
import { writeUntil } from './write.ts';

/** The size of the database file. */
const BYTES = 400 * MIB;
const QUOTA_BYTES = 4 * BYTES;
/** kube-apiserver spent a sixth of its time on garbage collection. This reduces it, and needs 3 GiB of memory. */
const ENV = { GOGC: '300' };
/** Flags that turn off compaction and anything that would slow the writers down. */
const FLAGS = [
  '--etcd-compaction-interval=0',
  '--enable-priority-and-fairness=false',
  '--max-requests-inflight=0',
  '--max-mutating-requests-inflight=0',
  '--profiling=false',
];
const SECRET = Buffer.alloc(32, 'a key of the benches').toString('base64');
const ENCRYPTION = {
  apiVersion: 'apiserver.config.k8s.io/v1',
  kind: 'EncryptionConfiguration',
  resources: [{ resources: ['*.*'], providers: [{ aesgcm: { keys: [{ name: 'key1', secret: SECRET }] } }] }],
};

/** Fills a real etcd through a real kube-apiserver, and saves a snapshot as `file`. Returns the number of writes. */
export async function buildCorpus(corpus: Corpus, file: string, folder: string): Promise<number> {
  await using etcd = await startCluster({ tls: true, quotaBytes: QUOTA_BYTES, dataDir: folder });
  const token = randomUUID();
  const extraArgs = [...FLAGS, ...(await writeFlagFiles(corpus, token, folder))];
  let written: number;
  {
    await using server = await startApiServer({ etcd, env: ENV, extraArgs });
    using api = await connectApi(server.url, server.authority.ca, token);
    written = await writeUntil(BYTES, etcd, api);
  }
  await checkContent(etcd, corpus);
  await etcd.etcdctl('snapshot', 'save', file);
  return written;
}

/**
 * The flags for the token file and any encryption keys. A token is cheaper than a client certificate, which is verified
 * on each request.
 */
async function writeFlagFiles(corpus: Corpus, token: string, folder: string): Promise<string[]> {
  const tokens = join(folder, 'tokens.csv');
  await writeFile(tokens, `${token},admin,admin,system:masters\n`);
  if (corpus === 'objects') return [`--token-auth-file=${tokens}`];
  const config = join(folder, 'encryption.yaml');
  await writeFile(config, stringify(ENCRYPTION));
  return [`--token-auth-file=${tokens}`, `--encryption-provider-config=${config}`];
}
