import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { read } from '../support/docs/pages.ts';
import { renderPod } from '../support/kubernetes/chart.ts';
import { REPOSITORY } from '../support/util/repository.ts';

test('the Workload Identity Federation values match what the setup script creates', async () => {
  const script = read('docs/examples/gcs-federation.sh');
  const [, directory] = /--credential-source-file=(\S+)\/token /.exec(script) ?? assert.fail('no token file');
  const [, secret] = /create secret generic (\S+)/.exec(script) ?? assert.fail('no Secret');

  const pod = await renderPod({ file: join(REPOSITORY, 'docs/examples/gcs-federation-values.yaml') });

  const mount = pod.containers[0].volumeMounts?.find(({ mountPath }) => mountPath === directory);
  const volume = pod.volumes?.find(({ name }) => name === mount?.name);
  assert.equal(Object(volume).projected.sources[0].serviceAccountToken.path, 'token');
  assert.ok(JSON.stringify(pod.volumes).includes(`"secretName":"${secret}"`));
});
