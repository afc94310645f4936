import type { Cluster } from '../../support/etcd/cluster.ts';
import { createRandom } from '../../support/util/random.ts';
import type { Api } from './api.ts';
import { createCrds } from './kinds/custom.ts';
import { createNamespace } from './kinds/namespace.ts';
import { createNode } from './kinds/nodes.ts';
import { createClock, type WriterContext } from './context.ts';
import { repeat } from './text.ts';
import { createWriter } from './writer.ts';

/** The number of concurrent writers, each in its own namespace. */
const WRITERS = 32;
const NODES = 96;
/** The number of writes between two checks of the database size. */
const WRITES = 100;

/** Writes to a cluster until its database has that many bytes. Returns the number of writes. */
export async function writeUntil(bytes: number, etcd: Cluster, api: Api): Promise<number> {
  await createCrds(api);
  const nodes = repeat(NODES, (index) => `node-${index}.example.com`);
  const contexts = repeat(WRITERS, (index) => createContext(api, index, nodes));
  await Promise.all(contexts.map((context) => settle(context)));
  let written = 0;
  const member = etcd.member(0);
  const size = async () => (await member.status()).dbSize;
  await Promise.all(
    contexts.map(async (context) => {
      const write = createWriter(context);
      while ((await size()) < bytes) {
        for (let number = 0; number < WRITES; number += 1) await write();
        written += WRITES;
      }
    }),
  );
  return written;
}

function createContext(api: Api, index: number, nodes: readonly string[]): WriterContext {
  const random = createRandom(1 + index);
  return {
    api,
    random,
    namespace: `team-${index}`,
    nodes,
    ownNodes: nodes.filter((_, node) => node % WRITERS === index),
    time: createClock(random),
  };
}

async function settle(context: WriterContext): Promise<void> {
  await createNamespace(context);
  for (const node of context.ownNodes) await createNode(context, node);
}
