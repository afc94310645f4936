import { copyFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { runJob } from '../../support/process/run-job.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { createAuthority } from '../../support/tls/pki.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { ETCD_TLS, type FakeNode, startFakeCluster } from './fake-node.ts';
import {
  assertOneCluster,
  buildNodeEnv,
  failOn,
  FORCE,
  KEY,
  restoreOn,
  restorePaused,
  saveSnapshot,
} from './operator.ts';
import { runRestore } from './run-restore.ts';

const PAGE = 'docs/troubleshooting.md#an-untrusted-certificate';

const locate = ({ root }: FakeNode, file: keyof typeof ETCD_TLS) => join(root, ETCD_TLS[file]);

test("if etcd's certificates have the subject of their CA, the advice leads to a backup and a restore", async () => {
  await using scratch = await scratchFolder('pki');
  const commonName = 'etcd';
  const authority = await createAuthority(scratch.path, 'ca', { commonName, keyIdentifiers: false });
  await using cluster = await startFakeCluster(3, {
    issue: async (name) => ({ ca: authority.ca, ...(await authority.server({ name, commonName })) }),
  });
  const { nodes } = cluster;
  const first = cluster.node(0);
  await first.etcdctl('put', KEY, 'then');
  const file = await saveSnapshot(first);
  await first.etcdctl('put', KEY, 'now');
  const run = (ETCDCTL_CACERT: string) =>
    runJob({
      ...buildNodeEnv(first),
      ETCDCTL_ENDPOINTS: first.clientUrl,
      ETCDCTL_CACERT,
      ETCDCTL_CERT: locate(first, 'cert'),
      ETCDCTL_KEY: locate(first, 'key'),
    });

  const { error } = assertRunEnded(await run(authority.ca), 3, 'failed', 'etcd-ca-untrusted');
  assertMentions(error, 'subject', 'ETCDCTL_CACERT', PAGE);
  assertMentions(await failOn(first, 5, 'restore-node-misconfigured', file, ...FORCE), PAGE);

  const bundle = join(scratch.path, 'bundle.crt');
  const paths = [authority.ca, ...nodes.map((node) => locate(node, 'cert'))];
  await writeFile(bundle, (await Promise.all(paths.map((path) => readFile(path, 'utf8')))).join('\n'));
  assertCommandEnded(await run(bundle), 0);

  // ETCDCTL_CACERT does not apply to the peers.
  await first.pause();
  const refused = await runRestore(first.root, [file, '--yes', '--root', first.root], {
    ETCDCTL_CACERT: bundle,
  });
  assertMentions(assertCommandEnded(refused, 5).stderr, PAGE);

  for (const node of nodes) await copyFile(bundle, locate(node, 'ca'));
  await restorePaused(first, '--join', '--yes');
  await assertOneCluster(nodes, 'now');
  for (const node of nodes) await node.pause();
  await restorePaused(first, file, '--yes');
  await restoreOn(first, '--start', '--yes');
  for (const node of nodes.slice(1)) await restorePaused(node, '--join', '--yes');
  await assertOneCluster(nodes, 'then');

  // The other fix: with another subject, the CA alone is enough.
  for (const node of nodes) {
    const pair = await authority.server({ name: `new-${node.name}` });
    for (const kind of ['cert', 'key'] as const) await copyFile(pair[kind], locate(node, kind));
  }
  assertCommandEnded(await run(authority.ca), 0);
});
