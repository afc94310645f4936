import assert from 'node:assert/strict';
import { test } from 'node:test';
import { getEnv, HELM_VERSIONS, renderText } from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { validateValues } from './schema.ts';

const toValues = (retention: unknown) => ({ compaction: { retention } });

for (const helm of HELM_VERSIONS) {
  test(`helm ${helm}: compaction.retention is a number of revisions or a duration, for the run and the guard`, async () => {
    const given = ['30m', ' 1h30m ', '7d', '2 days', '0500', 20_000_000];
    const rendered = await renderEach(given.map(toValues), { helm });
    for (const component of [undefined, 'guard'] as const)
      assert.deepEqual(
        rendered.map((manifests) => getEnv(manifests, component)['COMPACTION_RETENTION']),
        ['30m', '1h30m', '7d', '2 days', '500', '20000000'],
      );
    await assert.rejects(renderText({ helm, values: toValues('3651d') }), /maximum of 3650d/);
    const wrong = ['0h', '500ms', '1w', '1M', '1h30', '-1h', 'h', '1e4', 1.5, -1];
    for (const [index, problems] of (await validateValues(helm, wrong.map(toValues))).entries())
      assert.equal(problems[0]?.at, '/compaction/retention', String(wrong[index]));
  });
}
