import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { fill, fillWithHistory, fillWithLiveData } from '../../support/etcd/fill.ts';
import { QUOTA_RULE_ONLY, fillToQuota, QUOTA } from '../../support/etcd/full-cluster.ts';
import {
  type ProxiedCluster,
  startProxiedCluster,
  beforeFirst,
} from '../../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../../support/run/assertions.ts';
import { getReport } from '../../support/run/report.ts';
import { runJob, startJob } from '../../support/process/run-job.ts';
import { setAlarm } from '../../support/etcd/alarm.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { waitUntil } from '../../support/util/wait.ts';

const EVENTS = '/registry/events/default/';
const SECRETS = '/registry/secrets/default/';
const VALUE_BYTES = 16_384;
const args = ['guard'];
/** A young Event whose key begins with the key of the oldest one. */
const LONGER_KEY = `${EVENTS}oldest-000000-and-more`;

/** Fills the quota with live data: Secrets first, then Events. */
async function startFullOfEvents() {
  // If etcd commits late, the Events exceed the quota by far, and most of them must go.
  const proxied = await startProxiedCluster({ quotaBytes: QUOTA, extraArgs: ['--backend-batch-limit=1'] });
  const { cluster } = proxied;
  await fill(cluster, { prefix: SECRETS, keys: 100, valueBytes: VALUE_BYTES });
  await fill(cluster, { prefix: `${EVENTS}oldest-`, keys: 20, valueBytes: VALUE_BYTES });
  await fill(cluster, { prefix: `${EVENTS}older-`, keys: 480, valueBytes: VALUE_BYTES });
  await cluster.etcdctl('put', LONGER_KEY, 'x');
  await fillWithLiveData(cluster, EVENTS);
  return proxied;
}

async function listKeys({ cluster }: ProxiedCluster, prefix: string) {
  const text = await cluster.etcdctl('get', prefix, '--prefix', '--keys-only');
  return text.split('\n').filter((line) => line !== '');
}

/** Runs the guard, and asserts that all Events stay and that a warning names the obstacle. */
async function assertNothingDeleted(proxied: ProxiedCluster, env: Record<string, string>, obstacle = '') {
  const before = await listKeys(proxied, EVENTS);
  const result = await runJob(proxied.env({ ...QUOTA_RULE_ONLY, GUARD_EXPENDABLE: 'events', ...env }), {
    args,
  });
  const report = getReport(result);
  assert.deepEqual(await listKeys(proxied, EVENTS), before);
  assert.equal(report.deleted, undefined);
  assertMentions(
    report.warnings[report.warningCodes.indexOf('etcd-still-full')],
    'GUARD_EXPENDABLE',
    obstacle,
  );
  return report;
}

describe('live data that fills the quota', () => {
  test('history is kept with COMPACTION_SHORTEN_WHEN_FULL=false, and so are the Events', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    await fill(proxied.cluster, { prefix: EVENTS, keys: 20, valueBytes: 1000 });
    await fillWithHistory(proxied.cluster);
    const env = {
      COMPACTION_SHORTEN_WHEN_FULL: 'false',
      COMPACTION_RETENTION: '10000',
      BACKUP_CHECK_STRUCTURE: 'false',
    };
    await assertNothingDeleted(proxied, env, 'COMPACTION_SHORTEN_WHEN_FULL');
    await proxied.cluster.etcdctl('get', 'a', '--rev=2');
  });

  test('20 small Events are not deleted if Secrets fill the quota', async () => {
    await using proxied = await startProxiedCluster({ quotaBytes: QUOTA });
    await fill(proxied.cluster, { prefix: EVENTS, keys: 20, valueBytes: 1000 });
    await fillWithLiveData(proxied.cluster, SECRETS);
    assert.equal((await assertNothingDeleted(proxied, {}, 'MiB')).exitCode, 5);
  });

  test('nothing is deleted without GUARD_EXPENDABLE or while a setting makes that useless, and a later deletion is compacted', async () => {
    await using proxied = await startFullOfEvents();
    const before = await listKeys(proxied, '/registry/');
    const unset = assertRunEnded(
      await runJob(proxied.env(QUOTA_RULE_ONLY), { args }),
      5,
      'partial',
      'etcd-still-full',
    );
    assert.deepEqual([unset.deleted, await listKeys(proxied, '/registry/')], [undefined, before]);
    for (const name of ['COMPACTION_SHORTEN_WHEN_FULL', 'DEFRAG_SINGLE_MEMBER', 'BACKUP_CHECK_STRUCTURE'])
      await assertNothingDeleted(proxied, { [name]: 'false' }, name);
    // All history is compacted by now, so only the deletion leaves something to compact.
    const env = proxied.env({ ...QUOTA_RULE_ONLY, GUARD_EXPENDABLE: 'events' });
    const report = assertRunEnded(await runJob(env, { args }), 0, 'ok');
    assertSteps(report, { compact: 'done', disarm: 'done' });
    assert.ok((report.compaction?.to ?? 0) > (report.backup?.revision ?? Infinity));
  });

  test('nothing is deleted if the alarm was off and a client wrote after the backup', async () => {
    await using proxied = await startProxiedCluster();
    const { cluster } = proxied;
    const writeAndRaise = async () => {
      await cluster.etcdctl('alarm', 'disarm');
      await cluster.etcdctl('put', 'a', 'b');
      await setAlarm(cluster, 'NOSPACE');
    };
    await fill(cluster, { prefix: EVENTS, keys: 200, valueBytes: VALUE_BYTES });
    await writeAndRaise();
    beforeFirst(proxied, 'KV/Compact', writeAndRaise);
    await assertNothingDeleted(proxied, { QUOTA_BYTES: '3Mi' });
  });

  test('GUARD_EXPENDABLE deletes only the oldest objects of the named resource, until writes work', async () => {
    await using proxied = await startFullOfEvents();
    const { cluster } = proxied;
    const secrets = await listKeys(proxied, SECRETS);
    const events = await listKeys(proxied, EVENTS);
    const env = proxied.env({ ...QUOTA_RULE_ONLY, GUARD_EXPENDABLE: 'events', COMPACTION_RETENTION: '0' });
    const report = assertRunEnded(await runJob(env, { args }), 0, 'ok');
    assertSteps(report, { backup: 'done', defragment: 'done', disarm: 'done' });
    const left = await listKeys(proxied, EVENTS);
    assert.deepEqual(report.deleted, [{ resource: 'events', count: events.length - left.length }]);
    assert.ok(
      left.length > events.length / 2 && left.length < events.length,
      `${left.length} of ${events.length}`,
    );
    assert.deepEqual(
      left.filter((key) => key.startsWith(`${EVENTS}oldest-`)),
      [LONGER_KEY],
    );
    assertMentions(
      report.warnings[report.warningCodes.indexOf('objects-deleted')],
      String(report.backup?.name),
    );
    assert.deepEqual(await listKeys(proxied, SECRETS), secrets);
    assert.match(await cluster.etcdctl('put', 'a', 'b'), /OK/);
    // The summary does not quote the alarm that the run has ended.
    assert.ok(!report.summary.includes(report.warnings[report.warningCodes.indexOf('etcd-nospace')] ?? ''));
  });

  test('deleted objects are reported even if their compaction fails', async () => {
    await using proxied = await startFullOfEvents();
    const { length } = await listKeys(proxied, EVENTS);
    const countDeleted = async () => length - (await listKeys(proxied, EVENTS)).length;
    proxied.before('KV/Compact', async () => ((await countDeleted()) > 0 ? 'cut' : undefined));
    const env = proxied.env({ ...QUOTA_RULE_ONLY, GUARD_EXPENDABLE: 'events' });
    const { warnings, warningCodes, backup } = assertRunEnded(await runJob(env, { args }), 5, 'partial');
    assertMentions(
      warnings[warningCodes.indexOf('objects-deleted')],
      await countDeleted(),
      String(backup?.name),
    );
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
    assert.equal((await listKeys(proxied, EVENTS)).length, 40);
  });

  test('expendable objects that were written after the backup are deleted only after another', async () => {
    await using proxied = await startProxiedCluster({ size: 3, quotaBytes: QUOTA });
    await fill(proxied.cluster, { prefix: SECRETS, keys: 500, valueBytes: VALUE_BYTES });
    await waitUntil('half of the quota is used', async () =>
      (await proxied.cluster.status()).every(({ dbSize }) => dbSize >= QUOTA / 2),
    );
    beforeFirst(proxied, 'KV/Compact', () => fillWithLiveData(proxied.cluster, EVENTS));
    const env = proxied.env({ ...QUOTA_RULE_ONLY, GUARD_QUOTA_USAGE: '0.5', GUARD_EXPENDABLE: 'events' });
    const { firstBackup, deleted, usage } = assertRunEnded(await runJob(env, { args }), 0, 'ok');
    assert.ok(firstBackup && Number(deleted?.[0]?.count) > 0);
    const saved = usage?.resources.find(({ resource }) => resource === 'events')?.keys;
    assert.equal(saved, (await listKeys(proxied, EVENTS)).length + Number(deleted?.[0]?.count));
  });
});
