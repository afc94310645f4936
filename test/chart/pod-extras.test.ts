import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { type PodSpec, type RenderOptions, renderPods } from '../support/kubernetes/chart.ts';
import { POD_EXTRAS, POD_SPEC } from './varied-values.ts';
import { validateValues } from './schema.ts';
import { maskHashes } from './node-limit.ts';

/** Additional fields of the pods. */

const DRILL = { drill: { enabled: true } };

async function renderBothPods(options: RenderOptions): Promise<[run: PodSpec, drill: PodSpec]> {
  const { run, drill } = await renderPods(options);
  return [maskHashes(run), drill];
}

describe('run and drill', () => {
  test('run and drill get hostAliases, dnsConfig and extraPodSpec', async () => {
    const bare = await renderBothPods({ values: DRILL });
    const values = { ...DRILL, ...POD_EXTRAS, extraPodSpec: POD_SPEC };
    const pods = await renderBothPods({ values });
    for (const [index, pod] of pods.entries()) {
      assert.deepEqual(pod, { ...bare[index], ...POD_EXTRAS, ...POD_SPEC });
    }
  });

  test('a null in extraPodSpec is omitted', async () => {
    const options = { values: { ...DRILL, extraPodSpec: { runtimeClassName: null } } };
    assert.deepEqual(await renderBothPods(options), await renderBothPods({ values: DRILL }));
  });
});

test('extraPodSpec refuses each field that the pod already has', async () => {
  const values = {
    ...DRILL,
    ...POD_EXTRAS,
    imagePullSecrets: [{ name: 'pull' }],
    affinity: { nodeAffinity: {} },
  };
  const keys = new Set((await renderBothPods({ values })).flatMap((pod) => Object.keys(pod)));
  const extraPodSpec = Object.fromEntries([...keys].map((key) => [key, 'x']));
  const [problems = []] = await validateValues([{ extraPodSpec }]);
  assert.deepEqual(new Set(problems.map(({ at }) => at.replace('/extraPodSpec/', ''))), keys);
});
