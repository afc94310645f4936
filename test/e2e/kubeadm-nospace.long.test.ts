import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { GROWING } from '../support/etcd/aged-data.ts';
import { commitPuts } from '../support/etcd/fill.ts';
import { createRandom } from '../support/util/random.ts';
import { MIB } from '../support/util/units.ts';
import { waitForApiServers } from './accident.ts';
import { poll } from './api.ts';
import { placeOn } from './full-release.ts';
import { restartWithQuota, startNodeDisks } from './node-disks.ts';
import { assertControllersWork, createConfigMap, createPrograms } from './restore-setup.ts';

// Three kubeadm nodes with the static guard, whose etcd has objects that a defragmentation grows.

const QUOTA = 128 * MIB;

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const guard = { enabled: true, staticPod: { enabled: true } };
const { first, hosts, plane } = await startNodeDisks(stack, { suspend: true, guard });
const connection = stack.use(await restartWithQuota(plane, first, QUOTA));

async function readStatus(): Promise<
  { dbSize: number; dbSizeInUse: number; header: { revision: number } }[]
> {
  const members: { Status: never }[] = JSON.parse(
    await plane.etcdctl('endpoint', 'status', '--write-out=json'),
  );
  return members.map(({ Status }) => Status);
}

/** Writes objects between renewals, as `fillAged` does. They are outside of /registry, because they are not Kubernetes objects. */
async function addAgedObjects(usage: number): Promise<void> {
  const random = createRandom(1);
  for (let count = 0; ;) {
    const [{ dbSizeInUse, header } = assert.fail()] = await readStatus();
    if (count > 0) await plane.etcdctl('compact', '--physical', String(header.revision));
    if (dbSizeInUse >= usage * QUOTA) return;
    for (let batch = 0; batch < 12; batch += 1) {
      const puts: [string, Buffer][] = [];
      for (; puts.length < 120; count += 1) {
        puts.push([`/shop/objects/${count}`, Buffer.alloc(GROWING(random))]);
        for (let left = 1 + random.below(4); left > 0; left -= 1)
          puts.push([`/shop/leases/${puts.length}`, Buffer.alloc(500)]);
      }
      await commitPuts(connection, puts);
    }
  }
}

const readLogs = (pattern: string): Promise<string[]> =>
  Promise.all(hosts.map((host) => host.shell(`grep -h '${pattern}' /var/log/pods/*guard*/*/*.log || true`)));

test('the static guard ends NOSPACE with files above 90 % of the quota, and Kubernetes works again', async (t) => {
  await addAgedObjects(0.79);
  const programs = await createPrograms(stack);
  for (const host of hosts) await placeOn(host, programs);
  await poll('a check on each node', async () => (await readLogs('"msg"')).every((log) => log !== ''));

  await assert.rejects(async () => {
    for (;;) await commitPuts(connection, [['/shop/flood', Buffer.alloc(500_000)]]);
  }, /database space exceeded/);
  const rescue = await poll('the rescue', async () => (await readLogs('disarmed NOSPACE')).join(''));
  const report = JSON.parse(rescue.slice(rescue.indexOf('{'), rescue.indexOf('\n')));
  t.diagnostic(report.summary);
  assert.equal(report.exitCode, 0);
  assert.ok(report.warningCodes.includes('quota-nearly-full'));

  await waitForApiServers(plane);
  await assertControllersWork(plane, 'rescued');
  for (let index = 0; index < 50; index += 1) await createConfigMap(plane, `after-${index}`);
  const usages = (await readStatus()).map(({ dbSize }) => dbSize / QUOTA);
  t.diagnostic(`files at ${usages.map((usage) => (100 * usage).toFixed(1)).join(', ')} %`);
  assert.ok(Math.max(...usages) > 0.9);
  assert.equal(await plane.etcdctl('alarm', 'list'), '');
});
