import assert from 'node:assert/strict';
import { after, afterEach, test } from 'node:test';
import { parse } from 'yaml';
import { read } from '../support/docs/pages.ts';
import { startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { poll } from './api.ts';
import { addBallast, BALLAST, installFullRelease } from './full-release.ts';
import { buildSecret } from './objects.ts';
import { openShell } from './plugin.ts';
import { completeJob, createJob, NAMESPACE, RELEASE, runJob, waitForDescription } from './release.ts';

/** Follows docs/troubleshooting.md with full-values.yaml. */

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const node = stack.use(await startNode());
const etcd = { dataDir: node.etcd.member(0).dataDir };
const release = await installFullRelease(stack, node, node.address, { etcd, backoffLimit: 0 });
const type = await openShell(node, await node.makeFolder('checkout'));
await addBallast(node);
afterEach(() => node.kubectl('-n', NAMESPACE, 'delete', 'jobs', '--all', '--cascade=foreground'));

const setSecret = (name: string, data: Record<string, string>) =>
  apply(node, buildSecret(NAMESPACE, name, data));

test('the four steps lead from a failed run to a good one', async () => {
  await setSecret('first-store', { ...release.first.secret, AWS_SECRET_ACCESS_KEY: 'revoked-key' });
  assert.equal((await runJob(node, 'failed')).type, 'Failed');
  assert.equal(release.webhook.take().length, 1);
  const runs = await type('kubectl etcd-upkeep runs');
  const [, code = ''] = /\[(store-[a-z-]+)\]/.exec(runs) ?? assert.fail(runs);
  assertMentions(await type(`kubectl etcd-upkeep help ${code}`), code);
  await assert.rejects(type('kubectl etcd-upkeep check'));

  await setSecret('first-store', release.first.secret);
  await type('kubectl etcd-upkeep check');
  await type('kubectl etcd-upkeep run');
});

test('check finds a second store that refuses its key, and the next run copies what is missing', async () => {
  await setSecret('second-store', { ...release.second.secret, AWS_SECRET_ACCESS_KEY: 'revoked-key' });
  assertMentions(await completeJob(node, 'uncopied'), 'copy-failed');
  assertMentions(await type('kubectl etcd-upkeep check || echo "code $?"'), 'code 5');
  await setSecret('second-store', release.second.secret);
  assertMentions(await completeJob(node, 'copied'), '"copied":2');
});

test('diff finds a deleted object in encrypted backups', async () => {
  const [{ name }] = JSON.parse(await type('kubectl etcd-upkeep list -o json')).backups;
  await node.kubectl('-n', BALLAST, 'delete', 'configmap', 'data-104');
  await type('kubectl etcd-upkeep run');
  const diff = await type(`kubectl etcd-upkeep diff ${name} latest --identity ${release.keyFile} -o json`);
  assertMentions(JSON.stringify(JSON.parse(diff).deleted), 'data-104');
});

/** The rows of "The run does not start" that a wrong value causes. Their fix is the right value. */
const MISTAKES: [row: string, message: RegExp, values: object][] = [
  [
    'hostPath type check failed',
    /FailedMount.*hostPath type check failed: \/etc\/none/,
    { etcd: { ...etcd, tls: { hostPath: { cacert: '/etc/none' } } } },
  ],
  [
    'secret "..." not found',
    /secret "none" not found/,
    { backup: { copy: { s3: { existingSecret: 'none' } } } },
  ],
  [
    'references non-existent secret key',
    /references non-existent secret key/,
    { etcd: { ...etcd, tls: { existingSecret: 'sinks' } } },
  ],
  [
    'persistentvolumeclaim "..." not found',
    /persistentvolumeclaim "none" not found/,
    { backup: { store: 'file:///backups', s3: null, persistence: { enabled: true, existingClaim: 'none' } } },
  ],
  [
    'untolerated taint',
    /untolerated taint/,
    {
      hostNetwork: false,
      etcd: { endpoints: [`https://${node.address}:2379`], tls: { existingSecret: 'sinks' } },
    },
  ],
  [
    "didn't match Pod's node affinity/selector",
    /didn't match Pod's node affinity/,
    { nodeSelector: { none: 'none' } },
  ],
  [
    'ErrImageNeverPull',
    /ErrImageNeverPull/,
    { image: { repository: 'localhost/none', pullPolicy: 'Never' } },
  ],
  ['OOMKilled', /OOMKilled/, { resources: { requests: { memory: '24Mi' }, limits: { memory: '24Mi' } } }],
];

for (const [index, [row, message, values]] of MISTAKES.entries()) {
  test(`the pod shows the message of its row: ${row}`, async () => {
    assertMentions(read('docs/troubleshooting.md'), `\`${row}\``);
    await release.change(values);
    await createJob(node, `mistake-${index}`);
    await waitForDescription(node, `mistake-${index}`, message);
  });
}

const find = (pattern: RegExp): string =>
  pattern.exec(read('docs/install.md'))?.[0] ?? assert.fail(`${pattern}`);

const waitForRuns = (text: string) =>
  poll(`runs shows ${text}`, async () => (await type('kubectl etcd-upkeep runs')).includes(text));

test("runs shows a cordoned node, and the manual's toleration works", async (t) => {
  t.after(() => node.kubectl('uncordon', node.name));
  await node.kubectl('cordon', node.name);
  await release.change();
  await createJob(node, 'cordoned');
  await waitForRuns('Unschedulable');
  await waitForDescription(node, 'cordoned', /were unschedulable/);
  await release.change(parse(find(/^tolerations:[^`]+/m)));
  await completeJob(node, 'tolerant');
});

test("runs shows why a quota blocks a Job, and the manual's values satisfy a quota and a LimitRange", async () => {
  const metadata = { name: 'strict', namespace: NAMESPACE };
  await apply(node, {
    apiVersion: 'v1',
    kind: 'ResourceQuota',
    metadata,
    spec: { hard: { 'limits.cpu': '4' } },
  });
  await type(`kubectl -n ${NAMESPACE} wait --for=jsonpath={.status.used} resourcequota/strict`);
  await createJob(node, 'blocked');
  await waitForRuns('must specify limits.cpu');
  await release.change({ resources: { limits: { cpu: 1 } } });
  await completeJob(node, 'limited');

  const limits = [{ type: 'Container', min: { cpu: '150m' } }];
  await apply(node, { apiVersion: 'v1', kind: 'LimitRange', metadata, spec: { limits } });
  await createJob(node, 'small', `${RELEASE}-guard`);
  await poll('a refused check', async () =>
    (await node.kubectl('-n', NAMESPACE, 'describe', 'job/small')).includes(
      'minimum cpu usage per Container',
    ),
  );
  await release.change({ resources: { limits: { cpu: 1 }, requests: { cpu: '150m' } } });
  assertMentions(await type(find(/^kubectl .* delete jobs .*/m)), 'small');
  await completeJob(node, 'check', `${RELEASE}-guard`);
});
