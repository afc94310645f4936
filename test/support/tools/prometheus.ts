import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { freePort } from '../util/free-port.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { prometheus } from './tools.ts';
import { startServerProcess } from '../process/server-process.ts';

export interface PrometheusOptions {
  /** The URL to scrape `/metrics` from, by job name. */
  jobs: Record<string, string>;
  /** The content of a rules file. */
  rules?: object;
  /** Labels of the targets, which replace those of the metrics. */
  labels?: Record<string, string>;
}

export interface Sample {
  metric: Record<string, string>;
  value: number;
}

export interface Alert {
  labels: Record<string, string>;
  annotations: Record<string, string>;
  state: 'pending' | 'firing';
}

/** A real Prometheus on this machine that scrapes every 0.2 s. */
export interface Prometheus extends AsyncDisposable {
  /** @throws with the error message of Prometheus if the query is invalid */
  query(expr: string, unixTime?: number): Promise<Sample[]>;
  /** Queries the last minute, and returns each series with its last value. */
  queryRange(expr: string): Promise<Sample[]>;
  labelValues(metric: string, label: string): Promise<string[]>;
  alerts(): Promise<Alert[]>;
}

const INTERVAL = '200ms';

export async function startPrometheus({ jobs, rules, labels }: PrometheusOptions): Promise<Prometheus> {
  const scratch = await scratchFolder('prometheus');
  const address = `127.0.0.1:${await freePort()}`;
  const config = {
    global: { scrape_interval: INTERVAL, scrape_timeout: INTERVAL, evaluation_interval: INTERVAL },
    ...(rules && { rule_files: ['rules.json'] }),
    scrape_configs: Object.entries(jobs).map(([name, url]) => ({
      job_name: name,
      honor_labels: labels === undefined,
      static_configs: [{ targets: [new URL(url).host], labels }],
    })),
  };
  // JSON is YAML too.
  await writeFile(join(scratch.path, 'prometheus.yml'), JSON.stringify(config));
  if (rules) await writeFile(join(scratch.path, 'rules.json'), JSON.stringify(rules));
  const url = `http://${address}`;
  // Debian's build would otherwise use the data of the machine's own Prometheus.
  const flags = [
    '--storage.tsdb.path=data',
    `--config.file=${join(scratch.path, 'prometheus.yml')}`,
    `--web.listen-address=${address}`,
  ];
  const server = await startServerProcess('prometheus', [await prometheus(), ...flags], {
    url,
    readyPath: '/-/ready',
  });

  /** Calls the HTTP API of Prometheus: https://prometheus.io/docs/prometheus/latest/querying/api/ */
  async function callApi<T>(path: string, parameters: Record<string, string> = {}): Promise<T> {
    const target = `${path}?${new URLSearchParams(parameters).toString()}`;
    const text = await (await fetch(`${url}/api/v1/${target}`)).text();
    const { status, data, error }: { status: string; data: T; error?: string } = JSON.parse(text);
    if (status !== 'success') throw new Error(`${target}: ${error}`);
    return data;
  }

  return {
    async query(expr, unixTime) {
      const { result } = await callApi<{ result: { metric: Sample['metric']; value: [number, string] }[] }>(
        'query',
        {
          query: expr,
          ...(unixTime && { time: String(unixTime) }),
        },
      );
      return result.map(({ metric, value }) => ({ metric, value: Number(value[1]) }));
    },
    async queryRange(expr) {
      const now = Date.now() / 1000;
      const { result } = await callApi<{
        result: { metric: Sample['metric']; values: [number, string][] }[];
      }>('query_range', { query: expr, start: String(now - 60), end: String(now), step: '1' });
      return result.map(({ metric, values }) => ({ metric, value: Number(values.at(-1)?.[1]) }));
    },
    labelValues: (metric, label) => callApi<string[]>(`label/${label}/values`, { 'match[]': metric }),
    alerts: async () => (await callApi<{ alerts: Alert[] }>('alerts')).alerts,
    [Symbol.asyncDispose]: async () => {
      await server[Symbol.asyncDispose]();
      await scratch[Symbol.asyncDispose]();
    },
  };
}
