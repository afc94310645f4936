import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { GATEWAY } from '../support/kubernetes/network.ts';
import { putLock } from '../support/run/lock.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { poll } from './api.ts';
import { startNodeDisks } from './node-disks.ts';
import { listJobs, NAMESPACE, readJobLog, upgrade, waitForJob, waitForNewJob } from './release.ts';
import { CONFIRM_PROMPT, getHost, installNodeScript, typeRestore } from './restore-setup.ts';

// One of three kubeadm nodes is powered off during its run, and stays off. Each test continues with the state that the previous
// one has left.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const { first, hosts, plane, paste } = await startNodeDisks(stack, { suspend: true });
const chat = stack.use(await startWebhook(GATEWAY));
const kube = (...args: string[]) => plane.kubectl(`--namespace=${NAMESPACE}`, ...args);

let stuck: string;
let backup: string;

/** Waits for the next scheduled run, which must take a backup beside the unfinished Job. */
async function awaitBackup(): Promise<string> {
  const name = await waitForNewJob(plane, await listJobs(plane));
  const { report } = await readJobLog(plane, await waitForJob(plane, name));
  assertMentions(await kube('get', 'cronjob/etcd-upkeep', '--output=jsonpath={.status.active}'), stuck);
  await paste(`kubectl -n ${NAMESPACE} get jobs; kubectl etcd-upkeep runs`);
  return report.backup?.name ?? assert.fail(report.summary);
}

test('scheduled runs continue on the other nodes, and tell the chat of the dead member', async (t) => {
  await kube('cordon', 'cp-1', 'cp-2');
  // The run waits for this lock, so its pod is still running when the node dies.
  await putLock(plane, 'a dead run', 3600);
  const extraEnv = Object.entries({ ...chat.env, MEMBER_WAIT: '5s' }).map(([name, value]) => ({
    name,
    value,
  }));
  await upgrade(plane, { values: { schedule: '* * * * *', extraEnv } });
  stuck = await waitForNewJob(plane, []);
  await poll('a running pod', async () =>
    (await kube('get', 'pods', `-l=job-name=${stuck}`)).includes('Running'),
  );
  await getHost(plane, 2).cutPower();
  await poll('the lock is gone', () => plane.etcdctl('del', 'etcd-upkeep/lock'));
  await poll('the node is unreachable', async () =>
    (await kube('describe', 'node/cp-3')).includes('unreachable'),
  );
  await kube('uncordon', 'cp-1');

  backup = await awaitBackup();
  const [message] = chat.take();
  t.diagnostic(String(message?.text));
  assertMentions(message?.text, 'cp-3');
});

test('they also continue after a restore has revived that Job', async () => {
  for (const host of hosts.slice(0, 2)) await installNodeScript(host);
  await using restore = typeRestore(first, backup, '--replace-healthy');
  await using join = typeRestore(getHost(plane, 1), '--join');
  await Promise.all(
    [restore, join].map(async (terminal) => {
      await terminal.answer(CONFIRM_PROMPT, 'yes');
      await terminal.expectExit(0);
    }),
  );
  for (const host of hosts.slice(0, 2))
    await host.shell('etcd-upkeep restore --accept; systemctl restart kubelet');
  await awaitBackup();
});

test('the Job can be deleted as the manual says', async () => {
  await paste(`timeout 60 kubectl -n ${NAMESPACE} delete job ${stuck}`);
  assert.ok(!(await listJobs(plane)).includes(stuck));
});
