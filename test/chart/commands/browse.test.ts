import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { promisify } from 'node:util';
import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { type ScratchApiServer, startScratchApiServer } from '../../support/kubernetes/scratch-apiserver.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
} from '../../support/process/run-command.ts';
import { getJobScript, runJob } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import { kubernetes } from '../../support/tools/tools.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { waitUntil } from '../../support/util/wait.ts';

/** browse and kubeconfig beside an API server as their pod has it; what it serves is drill's to test. */

const POD = { POD_NAME: 'yesterday-x7k2p', POD_NAMESPACE: 'kube-system' };

const stack = new AsyncDisposableStack();
let out: Scratch;
let receipt: string;
let server: ScratchApiServer;
let pod: Record<string, string>;

before(async () => {
  out = stack.use(await scratchFolder('browse'));
  receipt = join(out.path, 'receipt.json');
  const file = join(out.path, 'snapshot.db');
  {
    await using backedUp = await startBackedUpCluster();
    await backedUp.cluster.etcdctl('put', '/registry/nothing/here', 'yet');
    await backedUp.backUp();
    await runJson(['fetch', 'latest', file, '--receipt', receipt], backedUp.env);
  }
  server = stack.use(await startScratchApiServer({ etcd: stack.use(await restoreSnapshot(file)) }));
  pod = { ...POD, KUBECONFIG: server.kubeconfig };
});

after(() => stack.disposeAsync());

const browse = (...args: string[]) => [
  'browse',
  '--receipt',
  receipt,
  '--apiserver-log',
  server.logFile,
  ...args,
];

test('browse prints how to reach the API server, and ends by itself without a connection', async (t) => {
  const began = performance.now();
  const { stdout, stderr } = assertCommandEnded(await runCommand(browse('--ttl', '1s'), pod), 0);
  assert.ok(performance.now() - began >= 1000);
  assertMentions(
    stdout,
    `exec ${POD.POD_NAME} --container browse`,
    `port-forward pod/${POD.POD_NAME} 16443:6443`,
  );
  t.assert.snapshot(
    stdout.replace(/\S+\.db\.zst/, 'BACKUP').replace(/\d{4}-\d\d-\d\d [\d:]+ UTC[^.]*/, 'TIME'),
  );
  assert.equal(stderr, '');
  const { users } = JSON.parse(await readFile(server.kubeconfig, 'utf8'));
  assert.ok(!stdout.includes(users[0].user.token), 'no token in a log');
});

test('outside Kubernetes, browse prints no kubectl command that needs a pod', async () => {
  const { KUBECONFIG = '' } = pod;
  const { stdout } = assertCommandEnded(await runCommand(browse('--ttl', '10ms'), { KUBECONFIG }), 0);
  assert.match(stdout, /etcd-upkeep kubeconfig/);
  assert.doesNotMatch(stdout, /kubectl/);
});

test('the printed kubeconfig is self-contained, and named after the pod', async () => {
  const { port } = new URL(JSON.parse(await readFile(server.kubeconfig, 'utf8')).clusters[0].cluster.server);
  const { stdout } = assertCommandEnded(await runCommand(['kubeconfig', '--port', port], pod), 0);
  const file = join(out.path, 'elsewhere.kubeconfig');
  await writeFile(file, stdout);
  const env = plainEnv({ HOME: out.path, KUBECONFIG: file });
  const kubectl = await kubernetes('kubectl');
  const shown = await runProgram(kubectl, ['--context', POD.POD_NAME, 'get', 'namespaces', '-o=name'], {
    env,
  });
  assert.match(shown, /^namespace\/default$/m);
  const plain = JSON.parse(assertCommandEnded(await runCommand(['kubeconfig'], pod), 0).stdout);
  assert.equal(plain.clusters[0].cluster.server, 'https://127.0.0.1:16443');
});

test('browse names a setting that is missing or wrong', async () => {
  await assertCommandRefused(['kubeconfig'], {}, 2, 'config-invalid', 'KUBECONFIG');
  await assertCommandRefused(browse(), {}, 2, 'config-invalid', 'KUBECONFIG');
  await assertCommandRefused(['browse'], pod, 2, 'argument-invalid', '--receipt');
  await assertCommandRefused(browse('--ttl', '0s'), pod, 2, 'argument-invalid', '--ttl');
  await assertCommandRefused(['kubeconfig', '--port', '65536'], pod, 2, 'argument-invalid', '--port');
  const file = join(out.path, 'other.conf');
  for (const text of [
    '',
    'clusters: []',
    '{}',
    '{"clusters":[{"cluster":{"server":"http://127.0.0.1:1"}}]}',
  ]) {
    await writeFile(file, text);
    await assertCommandRefused(['kubeconfig'], { KUBECONFIG: file }, 2, 'file-unusable', file);
  }
});

test('an API server that has no certificate yet makes browse wait, and kubeconfig fail', async () => {
  const folder = stack.use(await scratchFolder('apiserver-files')).path;
  assertCommandEnded(await runJob({}, { args: ['apiserver', folder, '--port', '1'] }), 0);
  const env = { KUBECONFIG: join(folder, 'kubeconfig') };
  await assertCommandRefused(['kubeconfig'], env, 2, 'drill-not-ready', folder);
  await assertCommandRefused(browse('--apiserver-timeout', '1s'), env, 4, 'drill-not-ready');
});

test('if the API server stops, browse ends with the last lines of its log', async () => {
  const args = [getJobScript(), ...browse('--ttl', '10m', '--apiserver-timeout', '5s')];
  const running = promisify(execFile)(process.execPath, args, { env: plainEnv(pod) });
  await Promise.race([running, once(running.child.stdout ?? assert.fail(), 'data')]);
  const ended = assert.rejects(running, { code: 4, stderr: /last-log-line.* \[drill-not-ready\]$/m });
  server.signal('SIGKILL');
  await waitUntil('the API server has stopped', () =>
    server.send('GET', '/').then(
      () => false,
      () => true,
    ),
  );
  await appendFile(server.logFile, 'last-log-line\n');
  await ended;
});
