import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { fill } from '../../support/etcd/fill.ts';
import { BY_QUOTA, fillUp, QUOTA } from '../../support/etcd/full-cluster.ts';
import { type ProxiedCluster, startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';

const EVENTS = '/registry/events/default/';
const SECRETS = '/registry/secrets/default/';
const VALUE_BYTES = 16_384;
const args = ['guard'];

/** Fills the quota with live data: Secrets first, then Events in the order of their names. */
async function startFullOfEvents() {
  const proxied = await startProxiedCluster({ quotaBytes: QUOTA });
  await fill(proxied.cluster, { prefix: SECRETS, keys: 100, valueBytes: VALUE_BYTES });
  await fillWithEvents(proxied);
  return proxied;
}

async function fillWithEvents({ cluster }: ProxiedCluster) {
  const filling = async () => {
    for (let round = 0; ; round += 1)
      await fill(cluster, { prefix: `${EVENTS}${round}-`, keys: 20, valueBytes: VALUE_BYTES });
  };
  await assert.rejects(filling(), /database space exceeded/);
}

async function keysBelow({ cluster }: ProxiedCluster, prefix: string) {
  const text = await cluster.etcdctl('get', prefix, '--prefix', '--keys-only');
  return text.split('\n').filter((line) => line !== '');
}

describe('live data that fills the quota', { concurrency: 2 }, () => {
  test('without GUARD_EXPENDABLE no object is deleted, and the run exits with 5', async () => {
    await using proxied = await startFullOfEvents();
    const before = await keysBelow(proxied, '/registry/');
    const report = assertRunEnded(await runJob(proxied.env(BY_QUOTA), { args }), 5, 'partial');
    assertSteps(report, { disarm: ['refused', /Delete what is not needed/] });
    assert.equal(report.deleted, undefined);
    assert.deepEqual(await keysBelow(proxied, '/registry/'), before);
  });

  test('GUARD_EXPENDABLE deletes only the oldest objects of the named resource, until writes work', async () => {
    await using proxied = await startFullOfEvents();
    const { cluster } = proxied;
    const secrets = await keysBelow(proxied, SECRETS);
    const events = await keysBelow(proxied, EVENTS);
    const env = proxied.env({ ...BY_QUOTA, GUARD_EXPENDABLE: 'events' });
    const report = assertRunEnded(await runJob(env, { args }), 0, 'ok');
    assertSteps(report, { backup: 'done', defragment: 'done', disarm: 'done' });
    const left = await keysBelow(proxied, EVENTS);
    assert.deepEqual(report.deleted, [{ resource: 'events', count: events.length - left.length }]);
    assert.ok(
      left.length > events.length / 2 && left.length < events.length,
      `${left.length} of ${events.length}`,
    );
    assert.ok(!left.some((key) => key.startsWith(`${EVENTS}0-`)), 'the first Events are gone');
    assert.ok(
      report.warnings.some((text) => /events were deleted to free space .* contains them/.test(text)),
    );
    assert.deepEqual(await keysBelow(proxied, SECRETS), secrets);
    assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
  });

  test('no expendable object is deleted if the cluster was unhealthy and its history was not compacted', async () => {
    await using proxied = await startProxiedCluster({ size: 3, quotaBytes: QUOTA });
    const { cluster } = proxied;
    await fill(cluster, { prefix: EVENTS, keys: 40, valueBytes: VALUE_BYTES });
    await fillUp(proxied);
    const [first, second] = cluster.members.toSorted((a, b) =>
      BigInt(`0x${a.id}`) < BigInt(`0x${b.id}`) ? -1 : 1,
    );
    assert.ok(first && second);
    // The guard checks, the run finds the member, and then the member does not respond until the compaction is refused.
    let calls = 0;
    let isSilent = true;
    proxied.proxy(second.id).before('Maintenance/Status', () => {
      calls += 1;
      return calls > 2 && isSilent ? { code: 13, message: 'not now' } : undefined;
    });
    const ETCDCTL_ENDPOINTS = proxied.proxy(first.id).url;
    const env = proxied.env({ ...BY_QUOTA, ETCDCTL_ENDPOINTS, GUARD_EXPENDABLE: 'events' });
    await using job = await startJob(env, { args });
    await job.waitForLine(({ step, status }) => step === 'compact' && status === 'refused');
    isSilent = false;
    const report = assertRunEnded(await job.finished, 5, 'partial');
    assert.equal(report.deleted, undefined);
    assert.equal((await keysBelow(proxied, EVENTS)).length, 40);
  });

  test('expendable objects that were written after the backup are not deleted', async () => {
    await using proxied = await startProxiedCluster({ size: 3, quotaBytes: QUOTA });
    await fill(proxied.cluster, { prefix: SECRETS, keys: 500, valueBytes: VALUE_BYTES });
    let filling: Promise<void> | undefined;
    proxied.before('KV/Compact', async () => {
      filling ??= fillWithEvents(proxied);
      await filling;
    });
    const env = proxied.env({ ...BY_QUOTA, GUARD_QUOTA_USAGE: '0.5', GUARD_EXPENDABLE: 'events' });
    const report = assertRunEnded(await runJob(env, { args }), 5, 'partial');
    assertSteps(report, { backup: 'done', compact: 'done', disarm: 'refused' });
    assert.equal(report.deleted, undefined);
    const left = await keysBelow(proxied, EVENTS);
    assert.ok(left.includes(`${EVENTS}0-000000`), 'no backup has this Event');
  });
});
