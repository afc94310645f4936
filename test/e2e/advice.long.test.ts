import assert from 'node:assert/strict';
import { chmod, chown, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { after, afterEach, test } from 'node:test';
import { startNode } from '../support/kubernetes/node.ts';
import { apply } from '../support/kubernetes/pods.ts';
import { kubernetes } from '../support/tools/tools.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { buildEtcdSecret } from './objects.ts';
import { openShell } from './plugin.ts';
import {
  completeJob,
  install,
  NAMESPACE,
  readJobLog,
  RELEASE,
  runHelmOn,
  runJob,
  waitForJob,
} from './release.ts';

/** Does what Helm's notes, the errors and the manual advise on the chart's values, and expects the next run to succeed. */

const node = await startNode({ kubeApiServerImage: true });
after(() => node[Symbol.asyncDispose]());
const type = await openShell(node, await node.makeFolder('checkout'));
let notes = '';
let jobs = 0;

afterEach(async () => {
  await runHelmOn(node, 'uninstall', RELEASE, '--ignore-not-found', '--wait');
  await node.kubectl('-n', NAMESPACE, 'delete', 'jobs', '--all', '--wait');
});

async function begin(values: object = {}): Promise<void> {
  notes = await install(node, { values: { suspend: true, backoffLimit: 0, ...values } });
}

const find = (pattern: RegExp, text: string): string =>
  pattern.exec(text)?.[0] ?? assert.fail(`no ${pattern} in ${text}`);

/** Upgrades with the command in the notes. */
async function change(flags: string): Promise<void> {
  notes = await type(`${find(/helm .* upgrade .*/, notes).replace('CHART', './chart')} ${flags}`);
}

const succeed = (cronJob = RELEASE) => completeJob(node, `job-${jobs++}`, cronJob);

/** Returns the error of a run that must fail with this code. */
async function fail(code: string): Promise<string> {
  const { report, text } = await readJobLog(node, await runJob(node, `job-${jobs++}`));
  assert.equal(report.errorCode, code, text);
  return report.configuration?.[0]?.message ?? report.error ?? '';
}

const findValue = (error: string): string => `--set '${find(/(?<=in the chart: )[^ )]+/, error)}'`;

test('the --set in the notes works, also with other tolerations', async () => {
  await begin({ tolerations: [{ key: 'dedicated', operator: 'Exists' }], guard: { enabled: true } });
  await change(find(/--set\S* \S+=.*/, notes).replace('NODE', node.name));
  await succeed();
  await succeed(`${RELEASE}-guard`);
  assert.doesNotMatch(notes, /--set\S* \S+=|WARNING/);
});

test('every command in the notes works', async () => {
  await begin({
    suspend: false,
    schedule: '0 0 31 2 *',
    runOnInstall: true,
    drill: { enabled: true, schedule: '1 0 31 2 *' },
  });
  const commands = notes.replaceAll('\\\n', '').match(/^ {2}(until|kubectl|helm \S+ \S+ test) .*/gm) ?? [];
  assert.equal(commands.length, 10, notes);
  for (const command of commands) await type(command);
  for (const job of [`${RELEASE}-by-hand`, `${RELEASE}-drill-by-hand`])
    assert.equal((await waitForJob(node, job)).type, 'Complete');
});

test("the notes' commands to browse a backup and to install the node script work", async () => {
  await begin({ browse: { enabled: true, ttl: '1s' }, nodeScript: { enabled: true } });
  const { report } = await readJobLog(node, await runJob(node, 'browsed'));
  const commands = notes.replaceAll('\\\n', '').match(/^ {2}(until|kubectl) .*-browse.*/gm) ?? [];
  assert.equal(commands.length, 4, notes);
  for (const command of commands) await type(command.replace('=NAME', `=${report.backup?.name}`));
  for (const job of [`${RELEASE}-browse-by-hand`, `${RELEASE}-browse-other`])
    assert.equal((await waitForJob(node, job)).type, 'Complete');

  const tools = await node.makeFolder('tools');
  await symlink(await kubernetes('kubectl'), join(tools, 'kubectl'));
  const script = `cd ${tools}\n${find(/kubectl --kubeconfig .*\n.*/, notes)}\ntest -x /usr/local/sbin/etcd-upkeep`;
  await node.inside('env', `PATH=${tools}:${process.env['PATH']}`, 'sh', '-ec', script);
});

test("a store of another user: the error's first advice and its alternative both work", async () => {
  const share = await node.makeFolder('share');
  await chown(share, 1000, 1000);
  await begin({ backup: { hostPath: share } });
  const error = await fail('store-access-denied');
  await change(`--set '${find(/securityContext\.capabilities\S+/, error)}' --set clusterName=other`);
  await succeed();

  await runHelmOn(node, 'rollback', RELEASE, '1');
  await type(`${find(/chmod -R \S+/, error)} ${share}`);
  await change(findValue(error));
  await succeed();
});

test("a pod that runs as the store's owner gets the key from a Secret, and another user gets the store", async () => {
  const share = await node.makeFolder('own-share');
  await chown(share, 1000, 1000);
  await begin({ backup: { hostPath: share }, podSecurityContext: { runAsUser: 1000 } });
  assertMentions(await fail('config-invalid'), 'etcd.tls.existingSecret');
  await apply(node, await buildEtcdSecret(NAMESPACE, 'copy', node.etcd));
  await change('--set etcd.tls.existingSecret=copy');
  await succeed();

  await change('--set podSecurityContext.runAsUser=2000');
  await type(`${find(/chown -R \d+/, await fail('store-access-denied'))} ${share}`);
  await succeed();
});

for (const mode of [0o600, 0o640]) {
  test(`a key of another user with mode ${mode.toString(8)}`, async (t) => {
    const key = join(node.etcdPki, 'healthcheck-client.key');
    t.after(() => Promise.all([chown(key, 0, 0), chmod(key, 0o600)]));
    await chown(key, 999, 999);
    await chmod(key, mode);
    await begin();
    await change(findValue(await fail('config-invalid')));
    await succeed();
  });
}
