import { startServerProcess } from '../process/server-process.ts';
import { freePort } from '../util/free-port.ts';
import { nodeExporter } from './tools.ts';

/** Starts a real node_exporter that serves only the textfiles in a directory. */
export async function startNodeExporter(directory: string): Promise<AsyncDisposable & { url: string }> {
  const address = `127.0.0.1:${await freePort()}`;
  const url = `http://${address}`;
  const flags = [
    '--collector.disable-defaults',
    '--collector.textfile',
    `--collector.textfile.directory=${directory}`,
    `--web.listen-address=${address}`,
  ];
  const server = await startServerProcess('node-exporter', [await nodeExporter(), ...flags], {
    url,
    readyPath: '/metrics',
  });
  return { ...server, url };
}
