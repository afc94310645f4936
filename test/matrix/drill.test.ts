import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import type { EtcdAuth } from '../support/etcd/etcdctl.ts';
import { fill } from '../support/etcd/fill.ts';
import { listContainers, renderPods } from '../support/kubernetes/chart.ts';
import { assertCommandEnded, runCommand } from '../support/process/run-command.ts';
import { startJob } from '../support/process/run-job.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { type EtcdVersion, etcdBinary, etcdctl, etcdutl } from '../support/tools/tools.ts';
import { freePort } from '../support/util/free-port.ts';
import { request } from '../support/util/http-request.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { startComponent } from '../support/process/component.ts';

/** Runs the commands of the drill's pod as processes, with the etcd version of the chart's default image. */

const TOOLS = { etcd: etcdBinary, etcdctl, etcdutl };
const ROOT = { user: 'root', password: 'the password of root' };
const VALUES = { drill: { enabled: true }, notify: { existingSecret: 'chat' } };

/** Backs up an etcd, and runs the pod's first container. Its volumes are one directory. */
async function startPod(version: EtcdVersion, auth?: EtcdAuth) {
  await using stack = new AsyncDisposableStack();
  const { path } = stack.use(await scratchFolder('pod'));
  const webhook = stack.use(await startWebhook());
  await using cluster = await startCluster({ version, ...(auth && { auth }) });
  await fill(cluster, { keys: 20, valueBytes: 100, overwrites: 3 });
  await cluster.etcdctl('compact', '2');
  const store = { BACKUP_STORE: join(path, 'store') };
  assertCommandEnded(await runCommand(['backup'], { ...cluster.env, ...store }), 0);

  const { drill } = await renderPods({ values: VALUES });
  const [client, peer] = [await freePort(), await freePort()];
  const text = JSON.stringify(listContainers(drill))
    .replaceAll(/\/drill(-result)?\//g, `${path}/`)
    .replaceAll(':2379', `:${client}`)
    .replaceAll(':2380', `:${peer}`)
    .replace('$(BACKUP)', 'latest');
  const containers = JSON.parse(text);
  const find = (wanted: string) => containers.find(({ name }: { name: string }) => name === wanted);
  const toCommand = async ([name, ...args]: [keyof typeof TOOLS, ...string[]]) =>
    [await TOOLS[name](find('etcd').image.match(/:v(\d+\.\d+)/)[1]), args] as const;
  assertCommandEnded(await runCommand(find('fetch').args, store), 0);
  const env = { ...cluster.env, ETCDCTL_ENDPOINTS: `http://127.0.0.1:${client}`, ...webhook.env };
  const watchdog = await startJob(webhook.env, { args: find('watchdog').args, nodeArgs: [SAY_WHEN_STARTED] });
  stack.use(watchdog);
  await watchdog.waitForLine(() => true);
  /** Ends the pod, and returns what the webhook received. */
  async function end() {
    watchdog.kill('SIGTERM');
    await watchdog.finished;
    return webhook.take();
  }
  return Object.assign(stack.move(), { path, env, find, toCommand, end });
}

/** Prints a line as soon as the process handles SIGTERM. */
const SAY_WHEN_STARTED = `--import=data:text/javascript,process.on('newListener',(name)=>name=='SIGTERM'&&setImmediate(()=>process.stdout.write('{}\\n')))`;

for (const version of ['3.4', '3.5', '3.6', '3.7'] as const) {
  test(`the default drill restores a backup of etcd ${version}`, async () => {
    // The startup probe has no password.
    await using pod = await startPod(version, version === '3.7' ? ROOT : undefined);
    await runProgram(...(await pod.toCommand(pod.find('restore').command)));
    const { command, startupProbe } = pod.find('etcd');
    const [file, args] = await pod.toCommand(command);
    await using etcd = startComponent('etcd', [file, ...args], pod.path);
    await etcd.waitUntil(
      'healthy',
      async () => (await request(`${pod.env.ETCDCTL_ENDPOINTS}/health`, { tls: undefined })).status === 200,
    );
    await runProgram(...(await pod.toCommand(startupProbe.exec.command)), { env: plainEnv() });
    const result = await runCommand([...pod.find('drill').args, '--output=json'], pod.env);
    const { checks } = JSON.parse(assertCommandEnded(result, 0).stdout);
    assert.partialDeepStrictEqual(checks, [{ result: 'same' }, { result: 'same' }, { result: 'same' }]);
    assert.deepEqual(await pod.end(), []);
  });
}

test('a drill whose pod ends before the comparison sends one notification', async () => {
  await using pod = await startPod('3.7');
  const messages = await pod.end();
  assert.deepEqual(
    messages.map(({ report }) => report?.['exitCode']),
    [3],
  );
});
