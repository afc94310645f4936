import { truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { ageBackup } from '../../support/backups/age-backup.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { locateDatabase } from '../../support/etcd/lost-data.ts';
import type { FakeNode } from './fake-node.ts';
import { backUp, buildNodeEnv, startInteractiveRestore } from './operator.ts';

// Nodes that keep their backups on their own disks.

const LIST_PROMPT = /to stop( \[\d+\])?:/;

export const getStore = ({ root }: FakeNode) => join(root, 'var/backups/etcd-upkeep');
export const runOn = (node: FakeNode, env = {}) => backUp(node, { NODE_NAME: node.name, ...env });
export const age = (node: FakeNode, name: string) => ageBackup(join(getStore(node), 'prod'), name, 9);

/** The settings that the node script takes from the release. */
export const inheritEnv = (node: FakeNode) => ({
  ...buildNodeEnv(node),
  ETCDCTL_ENDPOINTS: node.clientUrl,
  NODE_NAME: node.name,
  NODE_BACKUP_DIR: '/var/backups/etcd-upkeep',
});

export async function putKeys(node: FakeNode, count: number): Promise<void> {
  for (let index = 0; index < count; index += 1)
    await callGateway(node.clientUrl, {}, 'kv/put', { body: { key: btoa(`/key/${index}`), value: 'AA==' } });
}

export async function damage(node: FakeNode): Promise<void> {
  await node.pause('SIGKILL');
  await truncate(locateDatabase({ dataDir: node.data }), 100);
}

/** Runs `restore` in a terminal up to its list of backups, and stops there. */
export async function showList(node: FakeNode, ...args: string[]) {
  await using terminal = await startInteractiveRestore(node, ...args);
  await terminal.answer(LIST_PROMPT, 'no');
  const output = await terminal.expectExit(4);
  return { output, hasDefault: LIST_PROMPT.exec(output)?.[1] !== undefined };
}
