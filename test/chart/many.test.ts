import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HELM_VERSIONS, renderText } from '../support/kubernetes/chart.ts';
import { renderTexts } from './batch-render.ts';
import { ALL_KINDS } from './values.ts';

const ROWS: object[] = [
  {},
  ALL_KINDS,
  { backup: { timeout: null, persistence: null }, podLabels: null, suspend: null },
  { ...ALL_KINDS, clusterName: 'a', nameOverride: 'keeper' },
];

/** Helm 3 and 4 differ in the blank lines between objects. */
const getObjects = (text: string): string[] => text.split(/^---$/m).map((object) => object.trim());

for (const helm of HELM_VERSIONS) {
  test(`helm ${helm} renders values in a batch as it renders them alone`, async () => {
    const texts = await renderTexts(ROWS, { helm });
    assert.equal(texts.length, ROWS.length);
    for (const [index, values] of ROWS.entries()) {
      assert.deepEqual(getObjects(texts[index] ?? ''), getObjects(await renderText({ helm, values })));
    }
  });
}
