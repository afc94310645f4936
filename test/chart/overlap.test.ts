import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { test } from 'node:test';
import { parse } from 'yaml';
import { getCronJob, type Manifest, type RenderOptions, render } from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { mergeValues } from './schema.ts';
import { listPresetFiles } from './values.ts';

// Run, drill and guard must not get in each other's way, and a dead node must not block their later Jobs.

const DRILL = { drill: { enabled: true } };
const presets: object[] = await Promise.all(
  (await listPresetFiles()).map(async (file) => mergeValues(parse(await readFile(file, 'utf8')), DRILL)),
);

const ofPresets = await renderEach(presets);
const fleet = await renderEach(
  Array.from({ length: 12 }, (_, index) => ({ ...DRILL, clusterName: `c${index}` })),
);

const listSpecs = (manifests: Manifest[]) =>
  ([undefined, 'drill', 'guard'] as const).map((component) => getCronJob(manifests, component).spec);
/** The first minute of run, drill and guard. */
const listMinutes = (manifests: Manifest[]): number[] =>
  listSpecs(manifests).map(({ schedule }) => Number.parseInt(schedule, 10));

test('by default and with every preset, run, drill and guard start in different minutes', async () => {
  for (const manifests of [...fleet, ...ofPresets]) {
    const minutes = listMinutes(manifests);
    assert.equal(new Set(minutes.map((minute) => minute % 10)).size, 3, minutes.join());
  }
});

const renderSchedule = async (options: RenderOptions) => getCronJob(await render(options)).spec.schedule;

test('empty schedules are at night for runs and weekly for drills, and differ by cluster, release and namespace', async () => {
  const patterns = [/^[1-5]?\d [1-4] \* \* \*$/, /^[1-5]?\d [5-8] \* \* [0-6]$/, /^\d-59\/10 \* \* \* \*$/];
  for (const [index, pattern] of patterns.entries()) {
    const schedules = fleet.map((manifests) => listSpecs(manifests)[index]?.schedule ?? '');
    for (const schedule of schedules) assert.match(schedule, pattern);
    assert.ok(new Set(schedules).size >= (index === 2 ? 4 : 10), schedules.join(', '));
  }
  const standard = await renderSchedule({});
  assert.equal(await renderSchedule({ values: { dryRun: true } }), standard);
  for (const options of [{ release: 'other' }, { namespace: 'ops' }])
    assert.notEqual(await renderSchedule(options), standard);
});

test('the schedules that the chart chooses avoid those of the user', async () => {
  const [run, drill, guard, macro, full] = (
    await renderEach([
      { ...DRILL, schedule: '0-8,10/10,21-27/2 2 * * *' },
      { schedule: '00-04 2 * * *', drill: { enabled: true, schedule: '5,06,18,59 3 * * 0' } },
      { ...DRILL, guard: { schedule: '0-16,18-43,45-59 * * * *' } },
      { drill: { enabled: true, schedule: '@weekly' }, guard: { schedule: '2-59 * * * *' } },
      { ...DRILL, schedule: '@every 5h', guard: { schedule: '* * * * *' } },
    ])
  ).map(listMinutes);
  assert.equal(run?.[2], 9);
  assert.equal(drill?.[2], 7);
  assert.deepEqual(new Set(guard?.slice(0, 2)), new Set([17, 44]));
  assert.equal(macro?.[0], 1);
  assert.ok(Number.isInteger(full?.[1]), 'if no minute is free, there still is a schedule');
});

test('pods that share a PVC prefer one node, unless the user sets podAffinity', async () => {
  const podAffinity = { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'zone' }] };
  const own = { ...DRILL, backup: { persistence: { enabled: true } }, affinity: { podAffinity } };
  const ofUser = await render({ values: own });
  for (const { jobTemplate } of listSpecs(ofUser))
    assert.deepEqual(Object(jobTemplate.spec.template.spec['affinity']).podAffinity, podAffinity);
  for (const manifests of ofPresets) {
    const hasClaim = manifests.some(({ kind }) => kind === 'PersistentVolumeClaim');
    const pods = listSpecs(manifests).map(({ jobTemplate }) => jobTemplate.spec.template);
    for (const { spec } of pods) {
      const [preferred] =
        Object(spec['affinity']).podAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [];
      assert.equal(preferred?.podAffinityTerm.topologyKey, hasClaim ? 'kubernetes.io/hostname' : undefined);
      for (const { metadata } of hasClaim ? pods : [])
        assert.partialDeepStrictEqual(metadata.labels, preferred.podAffinityTerm.labelSelector.matchLabels);
    }
  }
});
