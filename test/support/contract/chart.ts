import { getEnv, render } from '../kubernetes/chart.ts';
import type { Contract } from './contract.ts';

const EVERY_ALERT = { dryRun: true, drill: { enabled: true }, prometheusRule: { enabled: true } };

/** Renders a chart with each values file, and returns its objects, its alerts and the variables of its runs. */
export async function observeChart(chart: string, files: Contract['valuesFiles']): Promise<string[]> {
  const listFacts = async (values: object): Promise<string[]> => {
    const manifests = await render({ chart, values });
    return [
      // The name of a first Job ends in a hash of its pod.
      ...manifests.map(({ kind, metadata }) => `${kind} ${metadata.name.replace(/-first-\w+$/, '-first')}`),
      ...Object.entries(getEnv(manifests)).map(([name, value]) => `${name}=${value}`),
      ...Array.from(JSON.stringify(manifests).matchAll(/"alert":"(\w+)"/g), ([, name]) => `alert ${name}`),
    ];
  };
  const defaults = await listFacts({});
  const facts = new Set(defaults);
  for (const [name, values] of Object.entries({ ...files, 'every alert': EVERY_ALERT }))
    for (const fact of await listFacts(values)) if (!defaults.includes(fact)) facts.add(`${name}: ${fact}`);
  return [...facts].toSorted();
}
