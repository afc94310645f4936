import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeLoss, toFacts } from '../../src/backup/loss/compare.ts';
import { truncateUsage } from '../../src/backup/manifest.ts';
import { EtcdError } from '../../src/etcd/errors.ts';
import { examineAndDecide } from '../support/etcd/fake-check.ts';
import { buildManifest } from '../support/backups/sample-manifest.ts';
import { CLUSTERS } from '../support/ordinary/clusters.ts';
import { connectToModel } from '../support/ordinary/connection.ts';
import { FILL_EVENTS, LOSS_EVENTS, playFill, playLoss, toPrefix } from '../support/ordinary/events.ts';
import { EVENT_BYTES, toGuardFacts } from '../support/ordinary/facts.ts';
import type { Model } from '../support/ordinary/model.ts';

// Every loss on every ordinary cluster. test/matrix/ordinary-clusters.test.ts has every event that fills one.

const toBackup = ({ usage, ...counts }: Model['backup'] = assert.fail('no backup')) =>
  toFacts(buildManifest({ ...counts, usage: truncateUsage(usage) }));

const now = new Date();
const onError = (error: unknown) => assert.fail(String(error));

for (const [name, cluster] of Object.entries(CLUSTERS)) {
  for (const [title, event] of Object.entries(LOSS_EVENTS))
    test(`${name}: ${title} raises ${event.isLoss ? 'the' : 'no'} alarm`, () => {
      const { before, after } = playLoss(cluster, event);
      const reason = describeLoss(toBackup(before.backup), toBackup(after.describe()), { threshold: 0.5 });
      assert.equal(reason !== undefined, event.isLoss, reason);
    });
}

test('the guard warns, whichever of its requests fail', async () => {
  const [cluster = assert.fail(), event = assert.fail()] = [
    CLUSTERS['Helm releases'],
    FILL_EVENTS['slow growth'],
  ] as const;
  const { etcd } = playFill(cluster, event, EVENT_BYTES, 4);
  const facts = { ...toGuardFacts(etcd), now, onError: () => undefined };
  for (const error of [new EtcdError('timeout', 'no response'), new TypeError('a bug')])
    for (let [working, left] = [0, -1]; left < 0; working += 7) {
      left = working;
      const { connection } = connectToModel(etcd, () => assert.ok((left -= 1) >= 0, error));
      assert.equal(
        (await examineAndDecide({ ...facts, connection })).name,
        'warn',
        `after ${working} requests`,
      );
    }
});

test('large new keys at the start of a long list do not hide history that a run can remove', async () => {
  for (const [name, group] of [
    ['30 applications', 'secrets'],
    ['no Kubernetes', '/gateway/tasks/'],
  ] as const)
    for (const large of [3, 30]) {
      const { etcd } = playFill(
        CLUSTERS[name] ?? assert.fail(),
        (live) => {
          live.create('old', { [group]: [1200, 1000] });
          live.create('busy', { [group]: [1, 20_000] });
          live.backUp();
          live.create('argocd', { [group]: [large, 300_000] });
          live.create('tenant', { [group]: [1000, 1000] });
          live.rewrite(`${toPrefix(group)}busy/`, 4000);
          return 'no order';
        },
        0,
        0,
      );
      const { connection } = connectToModel(etcd);
      assert.equal((await examineAndDecide({ ...toGuardFacts(etcd), connection, now, onError })).name, 'run');
    }
});

test('deleting two objects is no cleanup, so the warning keeps its advice', async () => {
  const cluster = CLUSTERS['30 applications'] ?? assert.fail();
  const { etcd } = playFill(
    cluster,
    (live) => {
      live.fill(cluster.growth, EVENT_BYTES);
      live.wait(10);
      live.backUp();
      live.wait(10);
      const keys = [...live.live.keys()].filter((key) => key.includes('/shop/'));
      for (const key of keys.slice(0, 2)) live.write(key);
      return 'no order';
    },
    0,
    1,
  );
  const { connection } = connectToModel(etcd);
  const { cause } = await examineAndDecide({ ...toGuardFacts(etcd), connection, now, onError });
  assert.deepEqual([cause?.resource, cause?.nextStep], [cluster.growth[0], undefined]);
});
