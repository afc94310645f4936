import {
  type Manifest,
  parseManifests,
  type RenderOptions,
  renderText,
} from '../support/kubernetes/chart.ts';
import { CHART_NAME, createWrapperChart } from './wrapper.ts';

/** The number of rows per process: helm gets slower with each, and keeps all in memory. */
const BATCH_SIZE = 20;

/**
 * Like `renderText` for each of these values. helm takes longer to start than to render, so the rows become subcharts
 * of a few charts. Only the first Job's name differs, because it is a hash of its spec. If helm refuses one row, the
 * call fails.
 */
export async function renderTexts(rows: readonly object[], options: RenderOptions = {}): Promise<string[]> {
  const texts: string[] = [];
  for (let start = 0; start < rows.length; start += BATCH_SIZE) {
    texts.push(...(await renderBatch(rows.slice(start, start + BATCH_SIZE), options)));
  }
  return texts;
}

/** Like `render` for each of these values. */
export async function renderEach(
  rows: readonly object[],
  options: RenderOptions = {},
): Promise<Manifest[][]> {
  return (await renderTexts(rows, options)).map(parseManifests);
}

async function renderBatch(rows: readonly object[], options: RenderOptions): Promise<string[]> {
  const parts = rows.map((values, index) => [`row-${index}`, named(values)] as const);
  await using wrapper = await createWrapperChart(Object.fromEntries(parts.map(([alias]) => [alias, {}])));
  const values = Object.fromEntries(parts);
  const text = await renderText({ ...options, values, chart: wrapper.path }).catch((error: Error) => {
    const [, index] = /\brow-(\d+)\b/.exec(error.message) ?? [];
    throw index === undefined
      ? error
      : new Error(`${JSON.stringify(rows[Number(index)])}: ${error.message}`, { cause: error });
  });
  const made = rows.map(() => '');
  for (const document of text.split(/^(?=---\n# Source: )/m)) {
    const [, alias = '', index = ''] = /^---\n# Source: platform\/charts\/(row-(\d+))\//.exec(document) ?? [];
    made[Number(index)] += removeAlias(document, alias);
  }
  return made;
}

/** Helm uses the alias of a subchart as its name. */
const named = (values: { nameOverride?: unknown }): object => ({
  ...values,
  nameOverride: values.nameOverride ?? CHART_NAME,
});

/** Removes the alias, which appears only in a comment of Helm's and in the chart label. */
const removeAlias = (document: string, alias: string): string =>
  `${document.trimEnd()}\n`
    .replace(`# Source: platform/charts/${alias}/`, `# Source: ${CHART_NAME}/`)
    .replaceAll(`helm.sh/chart: ${alias}-`, `helm.sh/chart: ${CHART_NAME}-`);
