import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HELM_VERSIONS, type RenderOptions, renderText } from '../support/kubernetes/chart.ts';
import { createWrapperChart } from './wrapper.ts';

/**
 * A deadline of 0 seconds expires at once, and a CronJob without time to start never starts. So a removed value must
 * never become 0, not even in an aliased subchart, where only one version of Helm passes a null on.
 */

/** All rendered fields in seconds, from the chart alone and as an aliased subchart. */
async function renderSeconds(
  [starting, grace, active, drill]: unknown[],
  options: RenderOptions = {},
): Promise<string[][]> {
  const values = {
    startingDeadlineSeconds: starting,
    terminationGracePeriodSeconds: grace,
    activeDeadlineSeconds: active,
    drill: { enabled: true, activeDeadlineSeconds: drill },
  };
  await using parent = await createWrapperChart({ keeper: {} });
  const texts = [
    await renderText({ ...options, values }),
    await renderText({ ...options, values: { keeper: values }, chart: parent.path }),
  ];
  return texts.map((text) => (text.match(/\w+(?:Deadline|GracePeriod)Seconds: .*/g) ?? []).toSorted());
}

const DEFAULTS = [
  // One pair for the run, and one for the guard, which can stay for ten minutes, and then become a run.
  ['activeDeadlineSeconds: 21650', 'terminationGracePeriodSeconds: 60'],
  ['startingDeadlineSeconds: 7200', 'activeDeadlineSeconds: 22250', 'terminationGracePeriodSeconds: 60'],
  ['activeDeadlineSeconds: 7260', 'terminationGracePeriodSeconds: 10'],
  ['activeDeadlineSeconds: 3600'],
]
  .flat()
  .toSorted();

for (const helm of HELM_VERSIONS) {
  test(`helm ${helm}: a deadline that is null or empty gets its default`, async () => {
    assert.deepEqual(await renderSeconds([null, null, null, null], { helm }), [DEFAULTS, DEFAULTS]);
    assert.deepEqual(await renderSeconds(['', '', '', ''], { helm, withoutSchema: true }), [
      DEFAULTS,
      DEFAULTS,
    ]);
  });
}

test('a deadline as a string with a leading 0 is not read as octal', async () => {
  assert.deepEqual(
    await renderSeconds(['0100', '00200', '030000', '00400']),
    await renderSeconds([100, 200, 30_000, 400]),
  );
});

test('no backoffLimit makes the deadline overflow', async () => {
  const text = await renderText({ values: { activeDeadlineSeconds: '', backoffLimit: 2_147_483_647 } });
  assert.match(text, /activeDeadlineSeconds: 2147483647\n/);
});
