import assert from 'node:assert/strict';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { DAMAGES, listFiles } from '../etcd/restore/damages.ts';
import type { Host } from '../support/kubernetes/network.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { deployApplication, losePower, waitForApiServers } from './accident.ts';
import { poll } from './api.ts';
import { startNodeDisks } from './node-disks.ts';
import {
  assertThreeEqualMembers,
  BACKUP_PROMPT,
  CONFIRM_PROMPT,
  installNodeScript,
  listConfigMaps,
  typeRestore,
} from './restore-setup.ts';

// A power cut damages all three kubeadm nodes, and the operator takes the first proposal. Each test continues with the state that
// the previous one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { first, hosts, plane, paste } = await startNodeDisks(stack, { suspend: true, clusterName: 'prod' });
const backUp = () => paste('kubectl etcd-upkeep run --node cp-1');
for (const host of hosts) await installNodeScript(host);
await deployApplication(plane);
await backUp();

const locate = ({ folder }: Host) => [join(folder, 'etcd/member'), join(folder, 'earlier')] as const;
const findSnap = async (host: Host) => (await listFiles(locate(host)[0], '.snap')).at(-1);

/** Copies each database, and waits until Raft has taken a later snapshot. */
async function keepEarlierData(): Promise<void> {
  for (const host of hosts) {
    const [member, earlier] = locate(host);
    await host.shell('pkill -STOP -x etcd');
    await cp(join(member, 'snap'), join(earlier, 'snap'), { recursive: true });
    await host.shell('pkill -CONT -x etcd');
  }
  const before = await Promise.all(hosts.map(findSnap));
  for (const [index, host] of hosts.entries())
    while ((await findSnap(host)) === before[index]) await plane.etcdctl('put', 'filler', 'x');
}

for (const [index, { damage, message, isKept }] of (
  [
    { damage: 'WAL altered', message: 'crc mismatch', isKept: true },
    {
      damage: 'db with a page referenced twice',
      message: 'failed to get all reachable pages',
      isKept: false,
    },
    { damage: 'db stale', message: "snapshot file doesn't exist", isKept: true },
  ] as const
).entries())
  test(`${damage}: applications run again, and the next backup succeeds`, async (t) => {
    if (damage === 'db stale') await keepEarlierData();
    await plane.kubectl('create', 'configmap', `today-${index}`);
    await deployApplication(plane);
    await losePower(hosts, async (host) => {
      await DAMAGES[damage](...locate(host));
      const manifest = join(host.folder, 'kubernetes/manifests/etcd.yaml');
      await writeFile(
        manifest,
        (await readFile(manifest, 'utf8')).replace(/snapshot-count=\d+/, 'snapshot-count=300'),
      );
    });
    for (const host of hosts)
      await poll('CrashLoopBackOff', () =>
        host.shell('journalctl -u kubelet | grep "etcd.*CrashLoopBackOff"'),
      );

    const began = performance.now();
    const output = await first.watch(async () => {
      await using terminal = typeRestore(first);
      if (!isKept) await terminal.answer(BACKUP_PROMPT, '');
      await terminal.answer(CONFIRM_PROMPT, 'yes');
      return await terminal.expectExit(0);
    });
    t.diagnostic(output);
    await first.shell('etcd-upkeep restore --accept');
    await Promise.all(hosts.slice(1).map((host) => host.restore('etcd-upkeep restore --join --yes')));
    for (const host of hosts) await host.shell('systemctl restart kubelet');
    await waitForApiServers(plane);
    t.diagnostic(`three API servers after ${Math.round((performance.now() - began) / 1000)} s`);

    assert.equal((await listConfigMaps(plane)).includes(`today-${index}`), isKept);
    await deployApplication(plane);
    assert.doesNotMatch(await backUp(), /data-loss-suspected/);
    await assertThreeEqualMembers(plane);
    assertMentions(output, message);
  });
