import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Node } from '../support/kubernetes/node.ts';
import { guardProcess } from '../support/process/process-guard.ts';
import { runProgram } from '../support/process/run-program.ts';
import { age, helm, kubernetes } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { waitUntil } from '../support/util/wait.ts';
import { getObject } from './api.ts';
import { listJobs, NAMESPACE, RELEASE } from './release.ts';

/** Helpers that call the kubectl plugin as an operator does. */

const BIN = join(REPOSITORY, 'bin');

export interface PluginResult {
  /** Null if a signal ended it. */
  code: number | null;
  stdout: string;
  stderr: string;
  /** The command line, its output and its exit code, for messages. */
  transcript: string;
}

/** Puts kubectl and the plugin on the PATH. With `shell`, that shell runs the script instead of kubectl. */
export async function installPlugin(node: Node, shell?: string[]) {
  const programs = join(node.folder, `programs-${crypto.randomUUID()}`);
  await mkdir(programs);
  await symlink(await kubernetes('kubectl'), join(programs, 'kubectl'));
  const env = { ...node.env, PATH: `${programs}:${BIN}:${process.env.PATH}` };
  const [file, ...first] = shell ? [...shell, join(BIN, 'kubectl-etcd_upkeep')] : ['kubectl', 'etcd-upkeep'];

  function start(...args: string[]) {
    const child = spawn(file, [...first, ...args], { env, stdio: ['ignore', 'pipe', 'pipe'] });
    guardProcess(child);
    const output = { stdout: '', stderr: '', both: '' };
    for (const name of ['stdout', 'stderr'] as const)
      child[name].setEncoding('utf8').on('data', (text: string) => {
        output[name] += text;
        output.both += text;
      });
    const ended = once(child, 'close').then((): PluginResult => {
      const transcript = `$ kubectl etcd-upkeep ${args.join(' ')}\n${output.both}[exit ${child.exitCode}]`;
      return { code: child.exitCode, stdout: output.stdout, stderr: output.stderr, transcript };
    });
    const printed = (pattern: RegExp) =>
      waitUntil(`the plugin prints ${pattern}`, () => pattern.test(output.both));
    return { child, ended, printed };
  }
  return { env, start, call: (...args: string[]) => start(...args).ended };
}

export type Plugin = Awaited<ReturnType<typeof installPlugin>>;

/** Returns a function that runs commands as an operator types them, in a directory with the chart and the manual. */
export async function openShell(node: Node, cwd: string): Promise<(script: string) => Promise<string>> {
  const { env } = await installPlugin(node);
  const tools = { helm: await helm(), age: await age(), 'age-keygen': await age('age-keygen') };
  const links = { ...tools, chart: join(REPOSITORY, 'chart'), docs: join(REPOSITORY, 'docs') };
  for (const [name, target] of Object.entries(links)) await symlink(target, join(cwd, name));
  const options = { cwd, env: { ...env, PATH: `${cwd}:${env.PATH}` }, timeoutMs: 300_000 };
  return (script) => runProgram('bash', ['-eo', 'pipefail', '-c', script], options);
}

/** What helper Jobs must not change: the Jobs of the namespace, and the time of the CronJob's last success. */
export async function readHistory(node: Node) {
  const path = `/apis/batch/v1/namespaces/${NAMESPACE}/cronjobs/${RELEASE}`;
  const { status } = await getObject<{ status: { lastSuccessfulTime?: string } }>(node, path);
  return { jobs: await listJobs(node), lastSuccessfulTime: status.lastSuccessfulTime };
}

/** Gives the user `operator` a role in the release's namespace. */
export async function grant(node: Node, name: string, verbs: string, resources: string): Promise<void> {
  const create = (...args: string[]) => node.kubectl(`--namespace=${NAMESPACE}`, 'create', ...args);
  await create('role', name, `--verb=${verbs}`, `--resource=${resources}`);
  await create('rolebinding', name, `--role=${name}`, '--user=operator');
}
