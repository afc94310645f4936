import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CHART, getCronJob, HELM_VERSIONS, parseManifests, runHelm } from '../support/kubernetes/chart.ts';
import { ALL_KINDS } from './values.ts';

for (const helm of HELM_VERSIONS) {
  test(`helm ${helm}: the test is a bare Pod that runs check with the settings of a run`, async () => {
    const values = { ...ALL_KINDS, podLabels: { a: 'b' }, podAnnotations: { c: 'd' } };
    const manifests = parseManifests(await runHelm(['template', 'etcd-upkeep', CHART], { helm, values }));
    const { metadata, spec } = manifests.find(({ kind }) => kind === 'Pod') ?? assert.fail();
    const run = getCronJob(manifests).spec.jobTemplate.spec.template;
    assert.deepEqual(metadata.labels, { ...run.metadata.labels, 'app.kubernetes.io/component': 'test' });
    assert.deepEqual(metadata.annotations, {
      c: 'd',
      'helm.sh/hook': 'test',
      'helm.sh/hook-delete-policy': 'before-hook-creation',
    });
    const containers = [{ ...run.spec.containers[0], args: ['check'] }];
    assert.deepEqual(spec, { ...run.spec, containers, activeDeadlineSeconds: 600 });
  });
}
