import { spawn } from 'node:child_process';
import { freePort } from '../../support/util/free-port.ts';
import { endProcess, guardProcess } from '../../support/process/process-guard.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { type EtcdVersion, etcdBinary, etcdctl } from '../../support/tools/tools.ts';
import { waitUntil } from '../../support/util/wait.ts';

/** Runs the command that `restore --into` printed, at free ports: those in the command may be in use. */
export async function runPrintedCommand(printed: string, folder: string, version: EtcdVersion = '3.6') {
  const [, command = ''] = /\n {2}(etcd [^]*?)\n\n/.exec(printed) ?? [];
  const [client, peer] = [await freePort(), await freePort()];
  const script = `${command.trim().replaceAll('2379', String(client))} --listen-peer-urls=http://127.0.0.1:${peer}`;
  const etcd = await etcdBinary(version);
  const child = spawn('sh', ['-c', `etcd() { exec "$ETCD" "$@"; }\n${script}`], {
    cwd: folder,
    env: plainEnv({ ETCD: etcd }),
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  guardProcess(child);
  let log = '';
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    log += text;
  });
  const run = async (...args: string[]): Promise<string> =>
    runProgram(await etcdctl(), [`--endpoints=http://127.0.0.1:${client}`, ...args], { env: plainEnv() });
  await waitUntil('etcd responds', () => {
    if (child.exitCode !== null) throw new Error(`the printed command failed:\n${script}\n${log}`);
    return run('alarm', 'list').then(
      () => true,
      () => false,
    );
  });
  return {
    etcdctl: run,
    revision: async (): Promise<number> =>
      JSON.parse(await run('endpoint', 'status', '--write-out=json'))[0].Status.header.revision,
    [Symbol.asyncDispose]: () => endProcess(child, 'SIGTERM'),
  };
}
