import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { fill } from '../../support/etcd/fill.ts';
import { callGateway } from '../../support/etcd/gateway.ts';
import { QUOTA_RULE_ONLY, fillToQuota, QUOTA } from '../../support/etcd/full-cluster.ts';
import { type ProxiedCluster, startProxiedCluster } from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { getReport } from '../../support/run/report.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';

const EVENTS = '/registry/events/default/';
const SECRETS = '/registry/secrets/default/';
const VALUE_BYTES = 16_384;
const args = ['guard'];

/** Fills the quota with live data: Secrets first, then Events in the order of their names. */
async function startFullOfEvents() {
  const proxied = await startProxiedCluster({ quotaBytes: QUOTA });
  await fill(proxied.cluster, { prefix: SECRETS, keys: 100, valueBytes: VALUE_BYTES });
  await fillWith(proxied, EVENTS);
  return proxied;
}

async function fillWith({ cluster }: ProxiedCluster, prefix: string) {
  const filling = async () => {
    for (let round = 0; ; round += 1)
      await fill(cluster, { prefix: `${prefix}${round}-`, keys: 20, valueBytes: VALUE_BYTES });
  };
  await assert.rejects(filling(), /database space exceeded/);
}

async function keysBelow({ cluster }: ProxiedCluster, prefix: string) {
  const text = await cluster.etcdctl('get', prefix, '--prefix', '--keys-only');
  return text.split('\n').filter((line) => line !== '');
}

/** Runs the guard, and asserts that all Events stay and that a warning names the obstacle. */
async function assertNothingDeleted(proxied: ProxiedCluster, env: Record<string, string>, obstacle: RegExp) {
  const before = await keysBelow(proxied, EVENTS);
  const result = await runJob(proxied.env({ ...QUOTA_RULE_ONLY, GUARD_EXPENDABLE: 'events', ...env }), {
    args,
  });
  const report = getReport(result);
  assert.deepEqual(await keysBelow(proxied, EVENTS), before);
  assert.equal(report.deleted, undefined);
  assert.match(report.warnings.find((text) => text.includes('GUARD_EXPENDABLE')) ?? '', obstacle);
  return report;
}

describe('live data that fills the quota', { concurrency: 2 }, () => {
  test('without GUARD_EXPENDABLE no object is deleted, and the run exits with 5', async () => {
    await using proxied = await startFullOfEvents();
    const before = await keysBelow(proxied, '/registry/');
    const report = assertRunEnded(await runJob(proxied.env(QUOTA_RULE_ONLY), { args }), 5, 'partial');
    assertSteps(report, { disarm: ['refused', /Delete what is not needed/] });
    assert.equal(report.deleted, undefined);
    assert.deepEqual(await keysBelow(proxied, '/registry/'), before);
  });

  test('history is kept with COMPACTION_SHORTEN_WHEN_FULL=false, and so are the Events', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    await fill(proxied.cluster, { prefix: EVENTS, keys: 20, valueBytes: 1000 });
    await fillToQuota(proxied);
    const env = {
      COMPACTION_SHORTEN_WHEN_FULL: 'false',
      COMPACTION_RETENTION: '10000',
      BACKUP_CHECK_STRUCTURE: 'false',
    };
    await assertNothingDeleted(proxied, env, /COMPACTION_SHORTEN_WHEN_FULL/);
    await proxied.cluster.etcdctl('get', 'a', '--rev=2');
  });

  test('20 small Events are not deleted if Secrets fill the quota', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    await fill(proxied.cluster, { prefix: EVENTS, keys: 20, valueBytes: 1000 });
    await fillWith(proxied, SECRETS);
    assert.equal((await assertNothingDeleted(proxied, {}, /MiB/)).exitCode, 5);
  });

  test('nothing is deleted while a setting makes that useless, and the compaction after a deletion is reported', async () => {
    await using proxied = await startFullOfEvents();
    await assertNothingDeleted(
      proxied,
      { COMPACTION_SHORTEN_WHEN_FULL: 'false' },
      /COMPACTION_SHORTEN_WHEN_FULL/,
    );
    await assertNothingDeleted(proxied, { DEFRAG_SINGLE_MEMBER: 'false' }, /DEFRAG_SINGLE_MEMBER/);
    await assertNothingDeleted(proxied, { BACKUP_CHECK_STRUCTURE: 'false' }, /BACKUP_CHECK_STRUCTURE/);
    // All history is compacted by now, so only the deletion leaves something to compact.
    const env = proxied.env({ ...QUOTA_RULE_ONLY, GUARD_EXPENDABLE: 'events' });
    const report = assertRunEnded(await runJob(env, { args }), 0, 'ok');
    assertSteps(report, { compact: 'done', disarm: 'done' });
    assert.ok((report.compaction?.to ?? 0) > (report.backup?.revision ?? Infinity));
  });

  test('nothing is deleted if the alarm was off and a client wrote after the backup', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    const { id, httpUrl } = cluster.member(0);
    const body = { action: 'ACTIVATE', memberID: BigInt(`0x${id}`).toString(), alarm: 'NOSPACE' };
    const writeAndRaise = async () => {
      await cluster.etcdctl('alarm', 'disarm');
      await cluster.etcdctl('put', 'a', 'b');
      await callGateway(httpUrl, {}, 'maintenance/alarm', { body });
    };
    await fill(cluster, { prefix: EVENTS, keys: 200, valueBytes: VALUE_BYTES });
    await writeAndRaise();
    let writing: Promise<void> | undefined;
    proxied.before('KV/Compact', () => {
      writing ??= writeAndRaise();
      return writing;
    });
    await assertNothingDeleted(proxied, { QUOTA_BYTES: '3Mi' }, /after the backup/);
  });

  test('GUARD_EXPENDABLE deletes only the oldest objects of the named resource, until writes work', async () => {
    await using proxied = await startFullOfEvents();
    const { cluster } = proxied;
    const secrets = await keysBelow(proxied, SECRETS);
    const events = await keysBelow(proxied, EVENTS);
    const env = proxied.env({ ...QUOTA_RULE_ONLY, GUARD_EXPENDABLE: 'events' });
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
    await fillToQuota(proxied);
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
    const env = proxied.env({ ...QUOTA_RULE_ONLY, ETCDCTL_ENDPOINTS, GUARD_EXPENDABLE: 'events' });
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
      filling ??= fillWith(proxied, EVENTS);
      await filling;
    });
    const env = proxied.env({ ...QUOTA_RULE_ONLY, GUARD_QUOTA_USAGE: '0.5', GUARD_EXPENDABLE: 'events' });
    const report = assertRunEnded(await runJob(env, { args }), 5, 'partial');
    assertSteps(report, { backup: 'done', compact: 'done', disarm: 'refused' });
    assert.equal(report.deleted, undefined);
    const left = await keysBelow(proxied, EVENTS);
    assert.ok(left.includes(`${EVENTS}0-000000`), 'no backup has this Event');
  });
});
