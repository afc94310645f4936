import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { CHART, type Manifest, type RenderOptions, render } from '../support/kubernetes/chart.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

export const CHART_NAME = 'etcd-upkeep';

export interface Wrapper extends AsyncDisposable {
  /** The directory of the chart. */
  readonly path: string;
}

/**
 * Creates a parent chart with this one as one or more subcharts. A name other than the chart's own is an alias. Its
 * values.yaml holds their values and `global`. This checkout is linked where `helm dependency update` would put it.
 */
export async function createWrapperChart(
  parts: Record<string, object>,
  global: object = {},
): Promise<Wrapper> {
  const scratch = await scratchFolder('wrapper');
  const { path } = scratch;
  const { version } = parse(await readFile(join(CHART, 'Chart.yaml'), 'utf8'));
  const dependencies = Object.keys(parts).map((alias) => ({
    name: CHART_NAME,
    version,
    ...(alias !== CHART_NAME && { alias }),
  }));
  await mkdir(join(path, 'charts'));
  await symlink(CHART, join(path, 'charts', CHART_NAME));
  // JSON is YAML.
  const chart = { apiVersion: 'v2', name: 'platform', version: '1.0.0', dependencies };
  await writeFile(join(path, 'Chart.yaml'), JSON.stringify(chart));
  await writeFile(join(path, 'values.yaml'), JSON.stringify({ global, ...parts }));
  return { path, [Symbol.asyncDispose]: () => scratch[Symbol.asyncDispose]() };
}

export interface SubchartOptions extends RenderOptions {
  /** The alias in the parent chart. */
  alias?: string;
  /** The parent chart's `global`. */
  global?: object;
}

/** Renders the chart as a subchart, with the values in the parent's values.yaml. */
export async function renderSubchart({
  alias = CHART_NAME,
  global,
  values = {},
  ...options
}: SubchartOptions): Promise<Manifest[]> {
  await using wrapper = await createWrapperChart({ [alias]: values }, global);
  // Awaited, because the chart is deleted when this returns.
  return await render({ ...options, chart: wrapper.path });
}
