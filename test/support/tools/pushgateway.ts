import { freePort } from '../util/free-port.ts';
import { pushgateway } from './tools.ts';
import { startServerProcess } from '../process/server-process.ts';

/** A real Pushgateway on this machine. */
export interface Pushgateway extends AsyncDisposable {
  readonly url: string;
  /** The metrics that it exposes to Prometheus. */
  metrics(): Promise<string>;
}

export async function startPushgateway(host = '127.0.0.1'): Promise<Pushgateway> {
  const address = `${host}:${await freePort()}`;
  const url = `http://${address}`;
  const server = await startServerProcess(
    'pushgateway',
    // Debian's build would otherwise use the file of the machine's own Pushgateway.
    [await pushgateway(), '--persistence.file=', `--web.listen-address=${address}`],
    { url, readyPath: '/-/ready' },
  );
  return { ...server, url, metrics: async () => (await fetch(`${url}/metrics`)).text() };
}
