import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import {
  CHART,
  HELM_VERSIONS,
  parseManifests,
  type RenderOptions,
  render,
  renderText,
} from '../support/kubernetes/chart.ts';
import { formatKindAndName, type Server, startServer } from './server.ts';
import { ALL_KINDS } from './values.ts';
import { renderSubchart } from './wrapper.ts';

const LABEL = /^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$/;
const SUBDOMAIN = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/;

/** A release name of the given length. Names of one length differ only in the last letter. */
const buildReleaseName = (length: number, last: string): string =>
  `${'release-name-'.repeat(4)}x`.slice(0, length - 1) + last;

const LENGTHS = Array.from({ length: 14 }, (_, index) => 40 + index);
const ALIKE = LENGTHS.flatMap((length) => ['a', 'b'].map((last) => buildReleaseName(length, last)));
/** Release names with the character just before the hash: in the names of the run, the drill and browse. */
const listNamesWithCharacter = (sign: string): string[] =>
  [42, 43, 36, 37, 35].map((kept) => `${'a'.repeat(kept - 1)}${sign}${'b'.repeat(53 - kept)}`);

async function identities(options: RenderOptions): Promise<string[]> {
  return (await render({ values: ALL_KINDS, ...options })).map(formatKindAndName);
}

let server: Server;

before(async () => {
  server = await startServer();
});

after(() => server[Symbol.asyncDispose]());

const dryRun = (manifests: string): Promise<string> =>
  server.api.kubectlWithInput(manifests, 'apply', '--dry-run=server', '--validate=strict', '--filename=-');

test('releases of every length get distinct names that kube-apiserver accepts', async () => {
  const texts: string[] = [];
  for (const release of [...ALIKE, ...listNamesWithCharacter('-')])
    texts.push(await renderText({ release, values: ALL_KINDS }));
  const manifests = texts.flatMap(parseManifests);
  for (const { kind, metadata } of manifests) {
    assert.match(metadata.name, LABEL);
    if (kind === 'CronJob') assert.ok(metadata.name.length <= 52, metadata.name);
    for (const value of Object.values(metadata.labels)) assert.ok(value.length <= 63, value);
  }
  assert.equal(new Set(manifests.map(formatKindAndName)).size, manifests.length);
  assert.equal(
    (await dryRun(texts.join('\n---\n'))).match(/created \(server dry run\)/g)?.length,
    manifests.length,
  );
});

test('the objects of one release share a name prefix, and refer to existing objects', async () => {
  for (const release of ['short', buildReleaseName(46, 'a'), buildReleaseName(53, 'a')]) {
    const manifests = await render({ release, values: ALL_KINDS });
    const [fullname = ''] = manifests
      .filter(({ kind }) => kind === 'ServiceAccount')
      .map(({ metadata }) => metadata.name);
    const text = JSON.stringify(manifests);
    assert.match(text, new RegExp(`"serviceAccountName":"${fullname}"`));
    assert.match(text, new RegExp(`"claimName":"${fullname}-backups"`));
    const names = manifests.map(formatKindAndName);
    assert.ok(names.includes(`PersistentVolumeClaim/${fullname}-backups`), names.join());
    assert.ok(names.includes(`ConfigMap/${fullname}-dashboard`), names.join());
    for (const kind of ['CronJob', 'NetworkPolicy', 'PrometheusRule'])
      assert.ok(names.includes(`${kind}/${fullname}`), names.join());
    for (const component of ['guard', 'drill', 'browse']) {
      const own = manifests.filter(
        ({ metadata }) => metadata.labels['app.kubernetes.io/component'] === component,
      );
      const found = new Set(own.map(({ metadata }) => metadata.name));
      assert.equal(found.size, 1, 'a CronJob and its policy have one name');
    }
  }
});

test('a truncated name ends in a hash of the complete name, and the drill has the same hash', async () => {
  const [first] = await identities({ release: buildReleaseName(53, 'a') });
  const hash = /-[0-9a-f]{8}$/.exec(first ?? '')?.[0] ?? 'none';
  for (const name of await identities({ release: buildReleaseName(53, 'a') })) {
    assert.match(name, new RegExp(`${hash}(-guard|-drill|-browse|-backups|-dashboard)?$`));
  }
});

test('a short name is not changed, so an installed release keeps its objects', async () => {
  const release = buildReleaseName(40, 'a');
  const names = await identities({ release });
  assert.ok(names.includes(`CronJob/${release}-etcd-upkeep`), names.join());
  assert.ok(names.includes(`PersistentVolumeClaim/${release}-etcd-upkeep-backups`), names.join());
  const exactly = 'etcd-upkeep-'.padEnd(46, 'a');
  assert.ok((await identities({ release: exactly })).includes(`CronJob/${exactly}-drill`));
  const shorter = exactly.slice(0, 45);
  assert.ok((await identities({ release: shorter })).includes(`CronJob/${shorter}-browse`));
  // The name of a longer release before names had a hash.
  const known = 'a'.repeat(52);
  const kept = await identities({ release: 'r', values: { ...ALL_KINDS, fullnameOverride: known } });
  assert.ok(kept.includes(`PersistentVolumeClaim/${known}-backups`), kept.join());
});

test('dots in a release name stay, except where the name is truncated', async () => {
  const named: string[] = [];
  const all: string[] = [];
  for (const release of ['team.etcd', 'a.b.etcd-upkeep', ...listNamesWithCharacter('.')]) {
    const text = await renderText({ release, values: ALL_KINDS });
    const manifests = parseManifests(text);
    named.push(...manifests.map(formatKindAndName));
    for (const { metadata } of manifests) assert.match(metadata.name, SUBDOMAIN);
    all.push(text);
  }
  await dryRun(all.join('\n---\n'));
  assert.equal(new Set(named).size, named.length, named.join());
  assert.ok(named.includes('CronJob/team.etcd-etcd-upkeep'));
});

test('kube-apiserver accepts the name overrides that the schema accepts', async () => {
  const texts = ['3-etcd', 'etcd.example', 'e'.repeat(70)].flatMap((name) =>
    ['fullnameOverride', 'nameOverride'].map((key) => renderText({ values: { ...ALL_KINDS, [key]: name } })),
  );
  await dryRun((await Promise.all(texts)).join('\n---\n'));
});

test('a subchart works under an alias that is not a valid object name', async () => {
  for (const helmVersion of HELM_VERSIONS) {
    const options = { helm: helmVersion, release: 'r', values: ALL_KINDS };
    for (const manifest of await renderSubchart({ ...options, alias: 'etcd_Upkeep' })) {
      assert.match(manifest.metadata.name, /^r-etcd-upkeep(-guard|-drill|-browse|-backups|-dashboard)?$/);
      assert.equal(manifest.metadata.labels['app.kubernetes.io/name'], 'etcd_Upkeep');
    }
  }
});

test('the notes of the longest release name have valid Job names', async () => {
  const values = '--set=drill.enabled=true,browse.enabled=true';
  const notes = await server.helm('4.3', 'default', 'install', buildReleaseName(53, 'a'), CHART, values);
  const commands = notes.match(/(?<=^ {2}kubectl ).* create job .*[^\\\n]$/gm) ?? [];
  assert.equal(commands.length, 3);
  for (const command of commands)
    assert.match(
      await server.api.kubectl(...command.split(' '), '--dry-run=server'),
      /^job\.batch\/\S+-by-hand created/,
    );
});
