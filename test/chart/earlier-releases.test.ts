import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { RELEASES } from '../support/contract/contract.ts';
import {
  CHART,
  getCronJob,
  getEnv,
  parseManifests,
  SKIP_OPENAPI,
  getPod,
  pickHelm,
} from '../support/kubernetes/chart.ts';
import { findDroppedValues, upgradeConfirmed } from '../support/kubernetes/notes.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { runProgram } from '../support/process/run-program.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import type { HelmVersion } from '../support/tools/tools.ts';
import { listRules } from './rules.ts';
import {
  formatKindAndName,
  createNamespaces,
  type Server,
  type StoredObject,
  startServer,
} from './server.ts';

/** Upgrades from earlier charts, on a real API server. */

const EARLIER = join(REPOSITORY, 'test/chart/earlier');
const RELEASED = join(EARLIER, 'released');
const GIVEN = join(RELEASED, 'given-values.yaml');
/** A release of 45 characters. */
const NAME = 'etcd-backup-of-the-third-cluster-in-frankfurt';
const PERSISTENCE = '--set=backup.persistence.enabled=true';

let server: Server;
before(async () => {
  server = await startServer();
});
after(() => server[Symbol.asyncDispose]());

async function newRelease(version: HelmVersion, name: string, release = 'etcd-upkeep') {
  const namespace = `${name}-${version.replace('.', '-')}`;
  await createNamespaces(server.api, namespace);
  const run = (command: string, chart: string, ...args: string[]) =>
    server.helm(version, namespace, command, release, chart, SKIP_OPENAPI, ...args);
  return {
    namespace,
    install: (chart: string, ...args: string[]) => run('install', chart, ...args),
    upgrade: (...args: string[]) => run('upgrade', CHART, ...args),
    objects: () => server.listObjects(namespace),
  };
}

const getUids = (objects: StoredObject[]): Record<string, string> =>
  Object.fromEntries(objects.map((object) => [formatKindAndName(object), object.metadata.uid]));

/** The names of the PVCs, and the one that the runs use. */
function findClaims(objects: StoredObject[]): { claims: string[]; used: string } {
  const claims = objects.filter(({ kind }) => kind === 'PersistentVolumeClaim').map(formatKindAndName);
  const { volumes = [] } = getPod(objects);
  const [used = ''] = /(?<="claimName":")[^"]+/.exec(JSON.stringify(volumes)) ?? [];
  return { claims, used };
}

/** The first release's defaults. The job has the same defaults if another rule is set. */
const LEFT_TO_THE_JOB = { BACKUP_KEEP_DAILY: '0', BACKUP_KEEP_MONTHLY: '0' };

for (const [version, how, args, leftOut] of [
  ['4.3', 'with the values of the release', ['--reuse-values'], {}],
  ['3.19', 'with the values of the release', ['--reuse-values'], {}],
  ['3.19', 'with its values over the new defaults', ['--reset-then-reuse-values'], LEFT_TO_THE_JOB],
  ['4.3', 'with the same file', ['--reset-values', `--values=${GIVEN}`], LEFT_TO_THE_JOB],
] as const) {
  test(`helm ${version}: an upgrade from the first release, ${how}, keeps objects, PVC, schedule and variables`, async () => {
    const release = await newRelease(version, `first${args.length}${args[0].length}`);
    await release.install(RELEASED, `--values=${GIVEN}`);
    const earlier = await release.objects();
    await release.upgrade(...args);
    const now = await release.objects();
    const { 'CronJob/etcd-upkeep-guard': guard, ...others } = getUids(now);
    assert.ok(guard, 'the upgrade turns it on');
    assert.deepEqual(others, getUids(earlier));
    assert.deepEqual(findClaims(now), findClaims(earlier));
    const [was, is] = [getCronJob(earlier).spec, getCronJob(now).spec];
    assert.deepEqual({ ...is, jobTemplate: undefined }, { ...was, jobTemplate: undefined });
    const { DEFRAG_MOVE_LEADER: _, ...variables } = getEnv(earlier);
    assert.equal(getEnv(now)['DEFRAG_MOVE_LEADER'], 'auto', 'the earlier default is not a choice');
    assert.deepEqual({ ...getEnv(now), ...variables }, { ...getEnv(now), ...leftOut });
  });
}

test('the alerts follow the schedule although --reuse-values passes the earlier default thresholds', async () => {
  const release = await newRelease('4.3', 'alerts');
  await release.install(RELEASED, '--set=schedule=@weekly,prometheusRule.enabled=true');
  await release.upgrade('--reuse-values');
  const found = (await release.objects()).find(({ kind }) => kind === 'PrometheusRule');
  const waits = listRules(Object(found?.spec)).filter((rule) => rule.for === '170h');
  assert.deepEqual(
    waits.map(({ alert }) => alert),
    ['EtcdUpkeepNotSeen', 'EtcdNotCompacted'],
  );
});

test('a PVC whose name was truncated without a hash stays in use', async () => {
  const claim = `${NAME}-etcd-u-backups`;
  const release = await newRelease('3.19', 'long', NAME);
  await release.install(join(EARLIER, 'long-name'));
  const earlier = getUids(await release.objects());
  for (const _ of ['first', 'second']) {
    const notes = await release.upgrade(PERSISTENCE);
    assert.match(notes, new RegExp(`PersistentVolumeClaim ${claim}\\b`));
    const objects = await release.objects();
    assert.deepEqual(findClaims(objects), { claims: [`PersistentVolumeClaim/${claim}`], used: claim });
    assert.deepEqual({ ...getUids(objects), ...earlier }, getUids(objects));
  }
});

test("another release's PVC with the truncated name is left alone", async () => {
  const namespace = 'neighbours';
  const first = await newRelease('4.3', namespace, NAME);
  await first.install(join(EARLIER, 'long-name'));
  const second = await newRelease('4.3', namespace, `${NAME}-etcd-u2`);
  await second.install(CHART, PERSISTENCE);
  const { claims, used } = findClaims(await second.objects());
  assert.equal(claims.length, 2);
  assert.match(used, /-[0-9a-f]{8}-backups$/);
});

test('a PVC with the current name wins over one with the truncated name', async () => {
  const release = await newRelease('4.3', 'both', NAME);
  await release.install(CHART, PERSISTENCE);
  const { used } = findClaims(await release.objects());
  const earlier = parseManifests(await readFile(join(EARLIER, 'long-name/templates/claim.yaml'), 'utf8'));
  for (const claim of earlier)
    await apply(server.api, { ...claim, metadata: { ...claim.metadata, namespace: release.namespace } });
  await release.upgrade(PERSISTENCE);
  assert.equal(findClaims(await release.objects()).used, used);
});

for (const [index, commit] of RELEASES.entries())
  test(`an upgrade from ${commit} warns only of the values that it drops`, async () => {
    await using folder = await scratchFolder('chart');
    const chart = join(folder.path, 'chart.tgz');
    await runProgram('git', ['archive', `--output=${chart}`, commit, 'chart'], { cwd: REPOSITORY });
    // The first release sets its default rules itself.
    const rules = commit === '0d8bcce' ? ['--reuse-values'] : [];
    for (const [name, values, dropped] of [
      ['default', 'clusterName=prod', []],
      ['bucket', 'clusterName=prod,backup.store=s3://etcd', ['backup.store']],
      ['rule', 'clusterName=prod,backup.keepDaily=30', ['backup.keepDaily']],
    ] as const) {
      const release = await newRelease(pickHelm(index), `${name}-${commit}`);
      await release.install(chart, `--set=${values}`);
      const preview = async (...args: string[]) =>
        findDroppedValues(
          await upgradeConfirmed((...flags) => release.upgrade('--dry-run=server', ...args, ...flags)),
        );
      assert.deepEqual(await preview(`--set=${values}`, ...rules), []);
      if (rules.length === 0) assert.deepEqual(await preview('--set=clusterName=prod'), dropped);
    }
  });
