import assert from 'node:assert/strict';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, describe, test } from 'node:test';
import { assertCommandEnded, getPrintedCode, runCommand } from '../../support/process/run-command.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { startFakeCluster } from './fake-node.ts';
import { age, damage, inheritEnv, runOn } from './node-disks.ts';
import { failOn, FORCE } from './operator.ts';
import { runRestore } from './run-restore.ts';

// Every way to a backup has the same doubt. cp-2's backup is nine days old, and cp-1 has last night's.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const cluster = stack.use(await startFakeCluster(3));
const [first, second] = [cluster.node(0), cluster.node(1)];
const old = await age(second, await runOn(second));
const newest = await runOn(first);
const DOUBT = '[restore-newer-data]';
const daysAgo = (days: number): string => new Date(Date.now() - days * 86_400_000).toISOString();

let count = 0;
const newPath = (): string => join(second.root, `result-${(count += 1)}`);
const restoreInto = (node = second, ...args: string[]) =>
  runRestore(node.root, [...args, '--into', newPath()], inheritEnv(node));

for (const isUp of [true, false])
  describe(isUp ? 'while etcd responds' : 'without etcd', { concurrency: 1 }, () => {
    const hint = isUp ? newest : old;

    test('a restore refuses latest and --before', async () => {
      if (!isUp) await Promise.all(cluster.nodes.map(damage));
      for (const selector of [['latest'], ['--before', daysAgo(0)]]) {
        assertMentions(
          await failOn(second, 5, 'restore-newer-data', ...selector, ...FORCE, '--start'),
          hint,
          old,
        );
        const into = assertCommandEnded(await restoreInto(second, ...selector), 5);
        assertMentions(into.stderr, DOUBT, hint, old);
      }
    });

    test('a name, the node with the newest backup, and a time at which the old one was current work', async () => {
      for (const [node, name, ...args] of [
        [second, old, old],
        [second, old, '--before', daysAgo(8.5)],
        [first, newest, 'latest'],
      ] as const) {
        const { stdout, stderr } = assertCommandEnded(await restoreInto(node, ...args), 0);
        assertMentions(stdout, name, 'ago');
        assert.equal(stderr, '');
      }
    });

    test('commands that only read go on with a warning, except in a pod', async () => {
      const commands = [['fetch', 'latest', newPath()], ['verify'], ['usage']];
      for (const args of commands)
        assertMentions(assertCommandEnded(await runCommand(args, inheritEnv(second)), 0).stderr, DOUBT, hint);
      const inPod = await runCommand(['verify'], {
        ...inheritEnv(second),
        KUBERNETES_SERVICE_HOST: '127.0.0.1',
      });
      assert.equal(assertCommandEnded(inPod, 0).stderr, '');
    });
  });

test("a restore for a distribution's own command refuses too", async () => {
  await rm(second.manifests, { recursive: true });
  await mkdir(join(second.root, 'var/lib/k0s/pki/etcd'), { recursive: true });
  await writeFile(join(second.root, 'var/lib/k0s/pki/etcd/ca.crt'), '');
  const restore = (which: string) => runCommand(['restore', which, '--root', second.root]);
  assert.equal(getPrintedCode(await restore('latest')), 'restore-newer-data');
  assertMentions(assertCommandEnded(await restore(old), 0).stdout, 'k0s restore');
});
