import { spawnSync } from 'node:child_process';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { runEtcdctl } from './etcdctl.ts';
import { endProcess, guardProcess } from '../process/process-guard.ts';
import { plainEnv } from '../process/run-program.ts';
import { etcd33, kine } from '../tools/tools.ts';
import { freePort } from '../util/free-port.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { waitUntil } from '../util/wait.ts';

/** A server with etcd's API that `startCluster` cannot start. */
export interface Server extends AsyncDisposable {
  url: string;
  etcdctl(...args: string[]): Promise<string>;
}

const createUrl = async (): Promise<string> => `http://127.0.0.1:${await freePort()}`;

/** Starts kine on SQLite. */
export async function startKine(...flags: string[]): Promise<Server> {
  return startServer(await kine(), (url, folder) => [
    `--listen-address=${url}`,
    `--endpoint=sqlite://${join(folder, 'state.db')}`,
    '--metrics-bind-address=0',
    ...flags,
  ]);
}

const hasEtcd33 = process.env['ETCD_3_3_BIN'] || spawnSync('micromamba', ['--version']).status === 0;
export const WITH_ETCD_3_3 = { skip: hasEtcd33 ? false : 'etcd 3.3 needs micromamba or ETCD_3_3_BIN' };

/** Starts a single member of etcd 3.3. */
export async function startEtcd33(): Promise<Server> {
  const peerUrl = await createUrl();
  return startServer(await etcd33(), (url, folder) => [
    `--data-dir=${join(folder, 'data')}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=default=${peerUrl}`,
  ]);
}

async function startServer(
  binary: string,
  listFlags: (url: string, folder: string) => string[],
): Promise<Server> {
  const folder = await scratchFolder('server');
  const url = await createUrl();
  const child = spawn(binary, listFlags(url, folder.path), { stdio: 'ignore', env: plainEnv() });
  guardProcess(child);
  const etcdctl = (...args: string[]) => runEtcdctl([url], {}, args);
  await waitUntil(`${binary} responds`, () =>
    etcdctl('get', '/registry/health').then(
      () => true,
      () => false,
    ),
  );
  return {
    url,
    etcdctl,
    async [Symbol.asyncDispose]() {
      await endProcess(child, 'SIGKILL');
      await folder[Symbol.asyncDispose]();
    },
  };
}
