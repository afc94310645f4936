import assert from 'node:assert/strict';
import { symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { read } from '../support/docs/pages.ts';
import { CHART } from '../support/kubernetes/chart.ts';
import { startControllers } from '../support/kubernetes/controllers.ts';
import { CONTROL_PLANE } from '../support/kubernetes/kubeadm.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helm, kubernetes } from '../support/tools/tools.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { createNamespaces, startServer } from './server.ts';

// recover.sh with a real scheduler, on a cluster that has only control-plane nodes. They have no kubelet, so no pod starts.

const BACKUP = '20261229T140903Z-225.db.zst';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const server = stack.use(await startServer(['--disable-admission-plugins=TaintNodesByCondition']));
const { api } = server;
stack.use(await startControllers(api, ['--controllers=*,-node-lifecycle-controller']));
const { path: home } = stack.use(await scratchFolder('home'));
await symlink(await kubernetes('kubectl'), join(home, 'kubectl'));
await symlink(await helm(), join(home, 'helm'));

const buildNode = (name: string, ready: string) => ({
  apiVersion: 'v1',
  kind: 'Node',
  metadata: { name, labels: { [CONTROL_PLANE]: '', 'kubernetes.io/os': 'linux' } },
  spec: { taints: [{ key: CONTROL_PLANE, effect: 'NoSchedule' }] },
  status: {
    capacity: { cpu: '4', memory: '16Gi', pods: '110' },
    conditions: [{ type: 'Ready', status: ready }],
  },
});

test('without workers, recover.sh does not wait for its timeout, and advises a ready node with the same options', async () => {
  await apply(api, buildNode('cp-1', 'False'), buildNode('cp-2', 'True'));
  await createNamespaces(api, 'ops');
  const values = [
    'suspend=true,clusterName=production,backup.store=s3://bucket',
    'hostNetwork=false,etcd.endpoints={https://etcd:2379},etcd.tls.existingSecret=client',
  ];
  await server.helm('4.3', 'ops', 'install', 'upkeep', CHART, `--set=${values.join()}`);
  await writeFile(join(home, 'my key.txt'), 'not read');
  // With this timeout, only the check for workers can end the script before runProgram kills it.
  const script = read('docs/browse/recover.sh');
  const patient = script.replace(/^OBSTACLE_TIMEOUT=\d+$/m, 'OBSTACLE_TIMEOUT=3600');
  assert.notEqual(patient, script);
  await writeFile(join(home, 'recover.sh'), patient);

  const env = { ...api.env, HOME: home, PATH: `${home}:${process.env.PATH}` };
  const options = ['--release', 'upkeep', '-n', 'ops', '--identity', 'my key.txt'];
  const command = ['-c', 'exec bash recover.sh "$@" 2>&1', 'bash', 'start', BACKUP, ...options];
  const failure = await runProgram('bash', command, { cwd: home, env, timeoutMs: 90_000 }).then(
    assert.fail,
    String,
  );
  assertMentions(failure, 'failed (1)', 'untolerated taint');

  const [, advised] = /: bash recover\.sh (start .*)$/m.exec(failure) ?? assert.fail(failure);
  const words = await runProgram('bash', ['-c', `printf '%s\\n' ${advised}`]);
  assert.deepEqual(words.trimEnd().split('\n'), ['start', BACKUP, '--node', 'cp-2', ...options]);
  const left = await api.kubectl('-n', 'ops', 'get', 'jobs,secrets', '--output=name');
  assert.doesNotMatch(left, /read-backup/);
});
