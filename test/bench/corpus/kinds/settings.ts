import type { Random } from '../../../support/util/random.ts';
import type { WriterContext, Step } from '../context.ts';
import { fakeAddress, fakeImage, buildLabels, repeat, fakeName, fakeSuffix, fakeWord } from '../text.ts';

/** The number of small ConfigMaps per writer. */
const SMALL = 12;
const LARGE = 3;
const PANELS = 40;

/** Writes ConfigMaps: configuration files, a few large dashboards, and one with the state of a controller. */
export function createConfigMapStep({ api, random, namespace, time }: WriterContext): Step {
  const path = `/api/v1/namespaces/${namespace}/configmaps`;
  const apply = (map: string, data: Record<string, string>) =>
    api.change(`${path}/${map}`, 'helm', 'apply', {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: map, labels: buildLabels(map.replace(/-\d+$/, '')) },
      data,
    });
  return async function configure() {
    const chance = random.below(10);
    if (chance === 0)
      return apply(`dashboard-${random.below(LARGE)}`, { 'dashboard.json': dashboard(random) });
    if (chance < 5) return apply(`settings-${random.below(SMALL)}`, { 'app.properties': properties(random) });
    const status = `Cluster-autoscaler status at ${time()}:\n${properties(random, 12)}`;
    return apply('controller-status', { status });
  };
}

const properties = (random: Random, lines = 60): string =>
  repeat(
    lines,
    () => `${fakeWord(random)}.${fakeWord(random)}.${fakeWord(random)} = ${value(random)}\n`,
  ).join('');

const value = (random: Random): string =>
  random.pick([
    () => String(random.below(65_536)),
    () =>
      `http://${fakeName(random)}.${fakeWord(random)}.svc:${8000 + random.below(999)}/${fakeWord(random)}`,
    () => random.pick(['true', 'false']),
    () => `${random.below(120)}s`,
    () => fakeAddress(random),
    () => fakeImage(random),
    () =>
      `# ${fakeWord(random)} the ${fakeWord(random)} of each ${fakeWord(random)}, see ${fakeName(random)}`,
  ])();

const dashboard = (random: Random): string =>
  JSON.stringify(
    {
      title: fakeName(random),
      uid: fakeSuffix(random, 9),
      panels: repeat(PANELS, (id) => ({
        id,
        type: random.pick(['timeseries', 'stat', 'gauge', 'table']),
        title: `${fakeWord(random)} ${fakeWord(random)} by ${fakeWord(random)}`,
        gridPos: { h: 8, w: 12, x: (id % 2) * 12, y: Math.floor(id / 2) * 8 },
        datasource: { type: 'prometheus', uid: '${datasource}' },
        targets: repeat(3, () => ({
          expr: `sum(rate(${fakeWord(random)}_${fakeWord(random)}_total{namespace="$namespace",job="${fakeName(random)}"}[5m])) by (${fakeWord(random)})`,
          legendFormat: `{{${fakeWord(random)}}}`,
        })),
        fieldConfig: {
          defaults: { unit: random.pick(['s', 'bytes', 'reqps']), thresholds: { mode: 'absolute' } },
        },
      })),
    },
    null,
    2,
  );
