import { writeFile } from 'node:fs/promises';
import { basename, join, relative, resolve } from 'node:path';
import { scratchFolder } from '../util/scratch-folder.ts';
import { waitUntil } from '../util/wait.ts';
import { etcdutl } from '../tools/tools.ts';
import { getJobScript } from '../process/run-job.ts';
import { plainEnv, runProgram } from '../process/run-program.ts';
import { openTerminal } from '../process/terminal.ts';
import { REPOSITORY } from '../util/repository.ts';
import type { Host, Network } from './network.ts';

/** A machine whose process 1 is systemd, with `etcd-upkeep` and `etcdutl` on its PATH. */
export interface SystemdHost extends Host {
  /** Runs a script as root. */
  shell: (script: string) => Promise<string>;
  write(path: string, content: string): Promise<void>;
  /** Runs `etcd-upkeep` in a terminal. */
  type(...args: string[]): ReturnType<typeof openTerminal>;
}

/** The packaged service cannot see a checkout in /tmp. */
const CHECKOUT = '/usr/local/lib/etcd-upkeep';
const LOG_ON_FAILURE = `trap '[ $? = 0 ] || journalctl --lines=10 --output=cat | cut -c -300 >&2' EXIT`;
const PATH = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/** Boots the host NAME-NUMBER at 10.0.0.NUMBER. The directories of etcd's data and `onDisk` are in its folder. */
export async function bootHost(
  network: Network,
  prefix: string,
  number: number,
  onDisk: string[] = [],
): Promise<SystemdHost> {
  await using stack = new AsyncDisposableStack();
  const name = `${prefix}-${number}`;
  const { path: folder } = stack.use(await scratchFolder(name, join(REPOSITORY, '.cache')));
  const folders = {
    '/var/lib/rancher': join(folder, 'rancher'),
    '/var/lib/etcd': join(folder, 'etcd'),
    '/var/restore': join(folder, 'restore'),
    ...Object.fromEntries(onDisk.map((path) => [path, join(folder, basename(path))])),
    [CHECKOUT]: REPOSITORY,
  };
  const address = `10.0.0.${number}`;
  const host = stack.use(await network.addHost({ name, address, folder, folders, hasSystemd: true }));
  const env = plainEnv({ PATH, NODE_COMPILE_CACHE: join(REPOSITORY, '.cache/compile') });
  const shell = (script: string): Promise<string> => {
    const [program, ...args] = host.machine.inside(['sh', '-ec', `${LOG_ON_FAILURE}\n${script}`]);
    return runProgram(program, args, { env, timeoutMs: 600_000 });
  };
  const write = async (path: string, content: string): Promise<void> => {
    await writeFile(join(folder, 'upload'), content);
    await shell(`install -D -m ${content.startsWith('#!') ? 755 : 644} ${folder}/upload ${path}`);
  };
  const script = join(CHECKOUT, relative(REPOSITORY, resolve(REPOSITORY, getJobScript())));
  async function finishBoot(): Promise<void> {
    await write('/usr/local/bin/etcd-upkeep', `#!/bin/sh\nexec /usr/local/bin/node ${script} "$@"\n`);
    await shell(
      `cd /usr/local/bin; ln -s '${await etcdutl()}' etcdutl; touch node; mount --bind '${process.execPath}' node`,
    );
    await waitUntil(`${name} has booted`, () =>
      shell('systemctl is-active basic.target').then(Boolean, () => false),
    );
  }
  await finishBoot();
  const owned = stack.move();
  return {
    ...host,
    shell,
    write,
    boot: () => host.boot().then(finishBoot),
    type: (...args) => openTerminal(host.machine.inside(['etcd-upkeep', ...args]), env),
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}
