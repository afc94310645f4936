import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { startCluster } from '../../support/etcd/cluster.ts';
import { putCluster } from '../../support/fleet/clusters.ts';
import { readExample } from '../../support/fleet/manual.ts';
import { startApiServer } from '../../support/kubernetes/apiserver.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { actionlint } from '../../support/tools/tools.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

/** Asserts that the arguments fail while the expected cluster `edge` is missing, and pass afterwards. */
async function assertChecksFleet(args: string[], store: string): Promise<void> {
  const env = { BACKUP_STORE: `file://${store}` };
  await putCluster(store, 'prod', 1);
  assert.equal((await runInProcess(args, env)).code, 5);
  await putCluster(store, 'edge', 1);
  assert.equal((await runInProcess(args, env)).code, 0);
}

test("the manual's CronJob is valid in a restricted namespace, and its arguments work", async () => {
  await using store = await scratchFolder('fleet');
  await using etcd = await startCluster();
  await using api = await startApiServer({ etcd });
  await api.kubectl('label', 'namespace', 'default', 'pod-security.kubernetes.io/warn=restricted');
  const cronJob = readExample('cronjob.yaml');
  const strictly = ['--dry-run=server', '--validate=strict', '--warnings-as-errors'];
  await api.kubectlWithInput(cronJob, 'apply', ...strictly, '--filename=-');
  await assertChecksFleet(parse(cronJob).spec.jobTemplate.spec.template.spec.containers[0].args, store.path);
});

test("the manual's workflow is valid, passes on all its variables, and its arguments work", async () => {
  await using store = await scratchFolder('fleet');
  const [workflow, list] = [join(store.path, 'workflow.yaml'), join(store.path, 'clusters.txt')];
  await writeFile(workflow, readExample('github-workflow.yaml'));
  await writeFile(list, 'prod\nedge\n');
  await runProgram(await actionlint(), ['-shellcheck=', '-pyflakes=', workflow]);
  const { env, steps } = parse(readExample('github-workflow.yaml')).jobs.fleet;
  const line: string = steps[1].run;
  assert.deepEqual(line.match(/(?<=-e )\w+/g), Object.keys(env));
  const args = line.slice(line.indexOf('fleet --')).replace('/clusters.txt', list);
  await assertChecksFleet(args.split(' '), store.path);
});
