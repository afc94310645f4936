import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { createAgeKey } from '../support/backups/age.ts';
import { startNode } from '../support/kubernetes/node.ts';
import { assertCommandEnded, runCommand } from '../support/process/run-command.ts';
import { runProgram } from '../support/process/run-program.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { grant, installPlugin, openShell } from './plugin.ts';
import { completeJob, install, listJobs, NAMESPACE, waitForJob } from './release.ts';

/** The age key of --identity reaches the pod, and is stored nowhere. The tests build on each other. */

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const node = stack.use(await startNode({ taint: false, kubeApiServerImage: true }));
const folder = await node.makeFolder('operator');
const type = await openShell(node, folder);
const plugin = await installPlugin(node);
const key = await createAgeKey(folder, 'key.txt');
const kubectl = (...args: string[]) => node.kubectl(`--namespace=${NAMESPACE}`, ...args);
const RECOVER = `HOME=${folder} bash docs/browse/recover.sh`;

await install(node, {
  values: { suspend: true, browse: { enabled: true }, backup: { ageRecipients: [key.recipient] } },
});
await completeJob(node, 'first');

/** Lists the files with the secret key, in the WAL, the database, a new backup, and the node's other files. */
async function findKey(): Promise<string[]> {
  const [secret = ''] = /AGE-SECRET-KEY-\S+/.exec(await readFile(key.file, 'utf8')) ?? assert.fail();
  const job = `later-${crypto.randomUUID()}`;
  await completeJob(node, job);
  const snapshot = join(await node.makeFolder(job), 'backup.db');
  const env = { BACKUP_STORE: join(node.backups, 'etcd-upkeep'), BACKUP_AGE_IDENTITY_FILE: key.file };
  assertCommandEnded(await runCommand(['fetch', 'latest', snapshot], env), 0);
  const places = [node.etcd.member(0).dataDir, snapshot, node.folder];
  const search = `grep -rlF --devices=skip --exclude=key.txt -e ${secret} "$@" || [ $? = 1 ]`;
  return (await runProgram('sh', ['-c', search, 'sh', ...places], { timeoutMs: 300_000 }))
    .split('\n')
    .filter(Boolean);
}

test('the plugin and recover.sh decrypt a backup, and leave the key neither in etcd nor on the node', async () => {
  assertMentions(await type('kubectl etcd-upkeep verify latest --identity key.txt'), '.db.zst.age');
  assertMentions(await type('kubectl etcd-upkeep check --identity <(cat key.txt) -o json'), '.db.zst.age');
  assert.match(await type(`${RECOVER} start --identity key.txt`), /^kube-system +Active/m);
  // While the API server runs, its pod still has the volume.
  const volumes = 'ls "$(grep -m 1 -o "[^ ]*empty-dir/identity" /proc/mounts)"';
  const left = await node.inside('sh', '-c', volumes);
  await type(`${RECOVER} stop`);
  assert.deepEqual([await findKey(), left], [[], 'key.sent\n']);
});

const verify = () => plugin.call('verify', 'latest', `--identity=${key.file}`, '--as=operator');

test('the permission for kubectl exec is checked before a Job starts, and is enough', async () => {
  await grant(node, 'read', 'get,list,watch', 'cronjobs,pods,pods/log');
  await grant(node, 'start', 'create,list,delete', 'jobs');
  const refused = await verify();
  assert.equal(refused.code, 2, refused.transcript);
  assertMentions(refused.stderr, '\n  create pods --subresource=exec');
  await grant(node, 'send', 'create', 'pods/exec');
  const allowed = await verify();
  assert.equal(allowed.code, 0, allowed.transcript);
});

test('a pod whose client is killed before it sends the key ends by itself', async () => {
  const killer = await node.makeFolder('killer');
  const script = `#!/bin/sh
PATH=\${PATH#*:}
case " $* " in *' exec --stdin '*) exec kill -KILL $PPID ;; esac
exec kubectl "$@"
`;
  await writeFile(join(killer, 'kubectl'), script, { mode: 0o755 });
  const earlier = await listJobs(node);
  for (const client of ['kubectl-etcd_upkeep verify latest', 'bash docs/browse/recover.sh start'])
    await type(`HOME=${folder} PATH=${killer}:$PATH ${client} --identity key.txt || [ $? = 137 ]`);
  const jobs = (await listJobs(node)).filter((job) => !earlier.includes(job));
  assert.equal(jobs.length, 2);
  for (const job of jobs) assert.equal((await waitForJob(node, job)).type, 'Failed');
});

test('the search finds a key that was in a Secret', async () => {
  await kubectl('create', 'secret', 'generic', 'key', `--from-file=${key.file}`);
  assertMentions((await findKey()).join('\n'), '.wal', '/snap/db', '/backup.db');
});
