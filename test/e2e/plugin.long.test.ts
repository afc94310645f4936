import assert from 'node:assert/strict';
import { once } from 'node:events';
import { copyFile, stat, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { createServer as createTcpServer } from 'node:net';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { createAgeKey } from '../support/backups/age.ts';
import { type Node, startNode } from '../support/kubernetes/node.ts';
import { runProgram } from '../support/process/run-program.ts';
import { openTerminal } from '../support/process/terminal.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { poll } from './api.ts';
import { grant, installPlugin, type Plugin, type PluginResult, readHistory } from './plugin.ts';
import {
  completeJob,
  createJob,
  DRILL,
  install,
  listJobs,
  NAMESPACE,
  runHelmOn,
  runJob,
  upgrade,
  waitForJob,
  waitForNewJob,
} from './release.ts';
import { CONFIRM_PROMPT } from './restore-setup.ts';

/** The kubectl plugin on a node. The tests build on each other. */

// The tests have their own network namespace, so these ports are free.
const HEARTBEAT_PORT = 18_080;
const SILENT_PORT = 18_081;
const VALUES = {
  suspend: true,
  clusterName: 'production',
  successfulJobsHistoryLimit: 2,
  extraEnv: [{ name: 'HEARTBEAT_URL', value: `http://127.0.0.1:${HEARTBEAT_PORT}/ping` }],
};
/** An etcd that never responds, so that a command lasts until it is stopped. */
const SILENT = {
  etcd: { endpoints: [`https://127.0.0.1:${SILENT_PORT}`], dialTimeout: '10m', commandTimeout: '10m' },
};
const ODD = `it's "odd" \\n \\ $(CLUSTER_NAME) $$ $HOME \`id\` * {a,b} %s <ü✓> --yes`;
/** The plugin names the node when the pod has started. */
const STARTED = /control-plane-1/;

let node: Node;
let plugin: Plugin;
let pings = 0;
const heartbeat = createServer((_, response) => response.end(String(++pings)));
const silent = createTcpServer((socket) => socket.on('error', () => {}).resume());

before(async () => {
  await once(heartbeat.listen(HEARTBEAT_PORT, '127.0.0.1').unref(), 'listening');
  await once(silent.listen(SILENT_PORT, '127.0.0.1').unref(), 'listening');
  node = await startNode();
  plugin = await installPlugin(node);
});

after(() => node[Symbol.asyncDispose]());

const kubectl = (...args: string[]) => node.kubectl(`--namespace=${NAMESPACE}`, ...args);
const configure = (values: object = {}) => upgrade(node, { values: { ...VALUES, ...values } });

/** Asserts the exit code, and data in standard error. */
function assertExit(result: PluginResult, code: number, ...names: string[]): PluginResult {
  assert.equal(result.code, code, result.transcript);
  assertMentions(result.stderr, ...names);
  return result;
}

async function listBackups(): Promise<{ name: string; held?: string }[]> {
  return JSON.parse((await plugin.call('list', '-o', 'json')).stdout).backups;
}

test('without a release it says so', async () => {
  assertExit(await plugin.call('list'), 2, '--release');
  assertExit(await plugin.call('list', '--context', 'nowhere'), 2, 'nowhere');
});

test('a run shows its log as text, holds its backup, and counts as a run of the CronJob', async () => {
  await install(node, { values: { ...VALUES, guard: { enabled: true }, drill: { enabled: true } } });
  const { stdout } = assertExit(await plugin.call('run', `--hold=${ODD}`), 0);
  assert.match(stdout, /backup/);
  assert.doesNotMatch(stdout, /"msg"/);
  assert.equal(pings, 1);
  assert.equal((await listBackups())[0]?.held, ODD);
  await poll('a recorded success', async () => (await readHistory(node)).lastSuccessfulTime);
});

test('a drill shows its result, or the log and exit code of the container that failed', async () => {
  const { stdout } = assertExit(await plugin.call('drill'), 0);
  assertMentions(stdout, (await listBackups())[0]?.name ?? 'a backup');
  await configure({ clusterName: 'empty', drill: { enabled: true } });
  const failed = assertExit(await plugin.call('drill'), 4, 'fetch');
  assertMentions(failed.stdout, '[backup-not-found]');
  const owners = '--output=jsonpath={.items[*].metadata.ownerReferences[0].name}';
  const drills = await kubectl('get', 'jobs', '--selector=app.kubernetes.io/component=drill', owners);
  assert.equal(drills, `${DRILL} ${DRILL}`);
  await kubectl('delete', 'jobs', '--selector=app.kubernetes.io/component=drill');
  await configure({ drill: { enabled: false } });
  assertExit(await plugin.call('drill'), 2, 'drill.enabled');
  await configure({ guard: { enabled: true }, drill: { enabled: true } });
});

test('other commands and a dry run leave the history alone, and send no heartbeat', async () => {
  const earlier = await readHistory(node);
  for (const args of [['history'], ['usage', '--top=2'], ['run', '--dry-run']])
    assertExit(await plugin.call(...args), 0);
  assert.deepEqual(await readHistory(node), earlier);
  assert.equal(pings, 1);
});

test('arguments stay text, and messages go to standard error, in dash, BusyBox and bash', async () => {
  const name = `${ODD}\n\t\n`;
  for (const shell of [['dash'], ['busybox', 'ash'], ['bash', '--posix']]) {
    const { call } = await installPlugin(node, shell);
    const flags = [`-n${NAMESPACE}`, `--kubeconfig=${node.kubeconfig}`, '--node', node.name];
    const { stdout } = assertExit(await call(...flags, 'verify', '--', name), 2, JSON.stringify(name));
    assert.equal(stdout, '');
    assert.match(
      (await call('runs')).stdout,
      /^CREATED .*\n\S+ +etcd-upkeep-run-\w+ +control-plane-1 +0 +\w.*\n$/,
    );
  }
});

test('a log stream that breaks in the middle of a line is resumed', async () => {
  const folder = await node.makeFolder('broken-stream');
  const script = `#!/bin/sh
PATH=\${PATH#*:}
case " $* " in *' logs '*) if mkdir '${folder}/broken' 2>/dev/null; then kubectl "$@" | head -c 100; exit 1; fi ;; esac
exec kubectl "$@"
`;
  await writeFile(join(folder, 'kubectl'), script, { mode: 0o755 });
  const env = { ...plugin.env, PATH: `${folder}:${plugin.env.PATH}` };
  const stdout = await runProgram('kubectl-etcd_upkeep', ['list', '-o', 'json'], { env, timeoutMs: 300_000 });
  assert.equal(JSON.parse(stdout).backups[0].held, ODD);
  assert.ok((await stat(join(folder, 'broken'))).isDirectory());
});

test('delete asks in a terminal, and needs --yes without one', async () => {
  assertExit(await plugin.call('run'), 0);
  const name = (await listBackups())[1]?.name ?? '';
  assertExit(await plugin.call('release', name), 0);
  assertExit(await plugin.call('delete', name), 2, '--yes');
  for (const [answer, code] of [
    ['no', 4],
    ['yes', 0],
  ] as const) {
    await using terminal = openTerminal(['kubectl', 'etcd-upkeep', 'delete', name], plugin.env);
    await terminal.answer(CONFIRM_PROMPT, answer);
    await terminal.expectExit(code);
  }
  assertExit(await plugin.call('delete', name, '--yes'), 4, '[backup-not-found]');
});

test('helm test and the backup CronJob work, and leave the last success of the runs alone', async () => {
  await configure({ backup: { schedule: '@hourly' }, guard: { enabled: true } });
  const earlier = await readHistory(node);
  for (const _ of ['first', 'repeated'])
    assert.match(
      await runHelmOn(node, 'test', 'etcd-upkeep', '--logs'),
      /Phase: +Succeeded[^]*POD LOGS: etcd-upkeep-test/,
    );
  JSON.parse(assertExit(await plugin.call('check', '-o=json'), 0).stdout);
  assert.deepEqual(await readHistory(node), earlier);
  await completeJob(node, 'hourly', 'etcd-upkeep-backup');
  await runJob(node, 'idle-guard', 'etcd-upkeep-guard');
  assert.equal((await listBackups()).length, 2);
  assert.equal((await readHistory(node)).lastSuccessfulTime, earlier.lastSuccessfulTime);
  const { stdout } = assertExit(await plugin.call('runs'), 0);
  assert.match(stdout, / hourly +control-plane-1 +0 /);
  assert.doesNotMatch(stdout, /etcd-upkeep-test|idle-guard/);
});

test("an encrypted backup opens with --identity or the drill's key", async () => {
  const key = await createAgeKey(node.folder, 'key, with=odd name.txt');
  const backup = { ageRecipients: [key.recipient] };
  await configure({ backup });
  assertExit(await plugin.call('run'), 0);
  assertExit(await plugin.call('verify', 'latest'), 2, '[backup-key-missing]', '--identity');
  assertExit(await plugin.call('verify', 'latest', '--identity', key.file), 0);

  await copyFile(key.file, join(node.folder, 'key'));
  await kubectl('create', 'secret', 'generic', 'key', `--from-file=own=${join(node.folder, 'key')}`);
  await configure({
    backup,
    drill: { enabled: true, ageIdentity: { existingSecret: 'key', secretKey: 'own' } },
  });
  assertExit(await plugin.call('verify', 'latest'), 0);
});

test('a failing run exits with its code, is not retried, and is listed with its summary', async () => {
  await configure({ etcd: { endpoints: ['https://127.0.0.1:1'], dialTimeout: '1s' } });
  const { stderr } = assertExit(await plugin.call('run'), 3);
  const [job = ''] = /etcd-upkeep-run-\w+/.exec(stderr) ?? [];
  const { type, pods } = await waitForJob(node, job);
  assert.deepEqual([type, pods.length], ['Failed', 1]);
  const { stdout } = assertExit(await plugin.call('runs'), 0);
  assert.ok(
    stdout.endsWith(`  3     ${JSON.parse(pods[0]?.message ?? '').summary} [etcd-unreachable]\n`),
    stdout,
  );
});

test('Ctrl-C and SIGTERM stop a command or a run, and leave no Job or pod', async () => {
  await configure(SILENT);
  const jobs = await listJobs(node);
  for (const command of ['status', 'run']) {
    await using terminal = openTerminal(['kubectl', 'etcd-upkeep', command], plugin.env);
    await terminal.answer(STARTED, '\u0003');
    const output = await terminal.expectExit(130);
    const [job = ''] = /etcd-upkeep-\w+-\w+/.exec(output) ?? [];
    assert.ok(!(await kubectl('get', 'jobs,pods')).includes(job));
  }
  const status = plugin.start('status');
  await status.printed(STARTED);
  status.child.kill('SIGTERM');
  assertExit(await status.ended, 143);
  assert.deepEqual(await listJobs(node), jobs);
});

test('a run survives the loss of the terminal, and the Job of a killed plugin expires', async () => {
  const [run, status] = [plugin.start('run'), plugin.start('status')];
  await Promise.all([run.printed(STARTED), status.printed(STARTED)]);
  run.child.kill('SIGHUP');
  await run.printed(/kubectl etcd-upkeep runs/);
  const { stdout } = await plugin.call('runs');
  assert.doesNotMatch(stdout, /etcd-upkeep-status/);
  const [, job = ''] = /(\S+) +control-plane-1 +- +Running\n/.exec(stdout) ?? [];
  await kubectl('delete', 'job', job);
  assertExit(await run.ended, 129);

  status.child.kill('SIGKILL');
  const helper = '--selector=etcd-upkeep/command=status';
  const { items } = JSON.parse(await kubectl('get', 'jobs', helper, '--output=json'));
  const [{ metadata, spec }] = items;
  assert.deepEqual([metadata.ownerReferences, spec.ttlSecondsAfterFinished], [undefined, 300]);
  // The chart's NetworkPolicy selects pods by this label.
  assert.equal(spec.template.metadata.labels['app.kubernetes.io/instance'], 'etcd-upkeep');
  await kubectl('delete', 'jobs', helper);
  await status.ended;
});

/** Values with which the pod does not start, and the reason that Kubernetes gives. */
const OBSTACLES: [object, RegExp][] = [
  [{ image: { repository: '127.0.0.1:1/etcd-upkeep', tag: 'none' } }, /ErrImagePull|ImagePullBackOff/],
  [{ nodeSelector: { disk: 'none' } }, /Unschedulable: .*didn't match/],
  [{ etcd: { tls: { existingSecret: 'none' } } }, /FailedMount: .*"none" not found/],
  [{ etcd: { auth: { existingSecret: 'none' } } }, /CreateContainerConfigError: .*"none"/],
  [{ priorityClassName: 'none' }, /FailedCreate: .*no PriorityClass/],
];

test('if the pod does not start, it shows the reason and deletes the Job', async () => {
  const earlier = await readHistory(node);
  // Each call waits 20 s for the problem to go away, so they overlap.
  const calls: [Promise<PluginResult>, RegExp][] = [];
  for (const [values, reason] of OBSTACLES) {
    await configure(values);
    const known = await listJobs(node);
    calls.push([plugin.call('run'), reason]);
    await waitForNewJob(node, known);
  }
  for (const [call, reason] of calls)
    assert.match(assertExit(await call, 2, '--start-timeout').stderr, reason);
  assert.deepEqual(await readHistory(node), earlier);
});

test('Ctrl-C leaves no Job while the pod is pending, and runs shows what is stuck', async () => {
  await configure({ nodeSelector: { disk: 'none' } });
  await createJob(node, 'unschedulable');
  const jobs = await listJobs(node);
  await using terminal = openTerminal(['kubectl', 'etcd-upkeep', 'list', '--start-timeout=600'], plugin.env);
  await terminal.answer(/Unschedulable/, '\u0003');
  await terminal.expectExit(130);
  assert.deepEqual(await listJobs(node), jobs);

  await configure({ priorityClassName: 'none' });
  await createJob(node, 'refused');
  const { stdout } = assertExit(await plugin.call('runs'), 0);
  assert.match(stdout, / unschedulable +- +- +Unschedulable\n\S+ +refused +- +- +\S.*\n$/);
  await kubectl('delete', 'jobs', 'unschedulable', 'refused');
});

test('if the pod is deleted before it starts, it says so without waiting for the timeout', async () => {
  await configure({ nodeSelector: { disk: 'none' } });
  const selector = '--selector=etcd-upkeep/command=list';
  const result = plugin.call('list', '--start-timeout=600');
  await poll('the pod exists', async () => (await kubectl('get', 'pods', selector, '--output=name')) !== '');
  await kubectl('delete', 'pods', selector);
  assertExit(await result, 1);
});

test('the run of a release with dryRun or without a history does not belong to the CronJob', async () => {
  await configure({ dryRun: true });
  const earlier = await readHistory(node);
  assertExit(await plugin.call('run'), 0, 'dryRun');
  assert.deepEqual(await readHistory(node), earlier);
  await configure({ failedJobsHistoryLimit: 0, etcd: { endpoints: ['https://127.0.0.1:1'] } });
  assertExit(await plugin.call('run'), 3);
  await configure({ ttlSecondsAfterFinished: 0, etcd: { endpoints: ['https://127.0.0.1:1'] } });
  assertExit(await plugin.call('run'), 3);
});

test('--node replaces the node selection of the release, and must name a node', async () => {
  await configure({ nodeSelector: { disk: 'none' } });
  assertExit(await plugin.call('list', `--node=${node.name}`), 0);
  assertExit(await plugin.call('list', '--node=nowhere'), 2, 'nowhere', 'kubectl get nodes');
  await configure({ resources: { requests: { cpu: '1000' } } });
  assertExit(await plugin.call('list', `--node=${node.name}`), 2, 'Pod was rejected');
});

test('the documented permissions are enough, and missing ones are named before a Job starts', async () => {
  await configure();
  assertExit(await plugin.call('list', '--as=operator'), 2, 'Forbidden', ' -n');
  await grant(node, 'find', 'get,list', 'cronjobs');
  await grant(node, 'start', 'create,list,delete', 'jobs');
  assertExit(
    await plugin.call('run', '--as=operator'),
    2,
    '\n  list pods\n  get pods\n  get pods --subresource=log\n',
  );
  await grant(node, 'follow', 'get,list,watch', 'pods');
  await grant(node, 'read', 'get', 'pods/log');
  assert.match(assertExit(await plugin.call('run', '--as=operator'), 0).stdout, /backup/);
  assertExit(await plugin.call('runs', '--as=operator'), 0);
});

test('with several releases it lists them, and finds the chosen one', async () => {
  await node.kubectl('create', 'namespace', 'second');
  await install(node, { namespace: 'second', values: { suspend: true } });
  const choices = '-n kube-system --release etcd-upkeep\n  -n second --release etcd-upkeep\n';
  assertExit(await plugin.call('runs'), 2, choices);
  assertExit(await plugin.call('runs', '-n=second', '--release', 'etcd-upkeep'), 0, 'second/');
  assertExit(await plugin.call('runs', '--release', 'other'), 2, 'other', '--release');
});
