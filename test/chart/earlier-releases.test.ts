import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import {
  CHART,
  getEnv,
  parseManifests,
  SKIP_OPENAPI,
  getPod,
  pickHelm,
} from '../support/kubernetes/chart.ts';
import { readContract } from '../support/contract/contract.ts';
import { findDroppedValues } from '../support/kubernetes/notes.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { runProgram } from '../support/process/run-program.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import type { HelmVersion } from '../support/tools/tools.ts';
import {
  formatKindAndName,
  createNamespaces,
  type Server,
  type StoredObject,
  startServer,
} from './server.ts';

/** Upgrades from earlier charts, on a real API server. */

const EARLIER = join(REPOSITORY, 'test/chart/earlier');
const LAST_RELEASE = readContract().commit;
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

test('a PVC whose name was truncated without a hash stays in use', async () => {
  const claim = `${NAME}-etcd-u-backups`;
  const release = await newRelease('3.22', 'long', NAME);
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

test('an upgrade from the last release keeps the objects and variables of the defaults and of each preset', async () => {
  await using folder = await scratchFolder('chart');
  const archive = join(folder.path, 'chart.tar');
  await runProgram('git', ['archive', `--output=${archive}`, LAST_RELEASE, 'chart'], { cwd: REPOSITORY });
  await runProgram('tar', ['-xf', archive, '-C', folder.path]);
  const chart = join(folder.path, 'chart');
  const presets = (await readdir(join(chart, 'presets'))).map((name) => `--values=${chart}/presets/${name}`);
  for (const [index, values] of ['--set=clusterName=prod', ...presets].entries()) {
    const release = await newRelease(pickHelm(index), `last-${index}`);
    await release.install(chart, values, '--set=image.repository=registry.example.com/etcd-upkeep');
    const earlier = await release.objects();
    assert.deepEqual(findDroppedValues(await release.upgrade('--reset-then-reuse-values')), [], values);
    const now = await release.objects();
    assert.deepEqual(getUids(now), getUids(earlier), values);
    assert.partialDeepStrictEqual(getEnv(now), getEnv(earlier), values);
    assert.deepEqual(getPod(now)['securityContext'], getPod(earlier)['securityContext'], values);
  }
});
