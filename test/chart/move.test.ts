import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, before, beforeEach, test } from 'node:test';
import { CHART, type Container } from '../support/kubernetes/chart.ts';
import { toCopyEnv } from '../support/stores/copy-variables.ts';
import { BUCKET, type GcsServer, startGcs } from '../support/stores/gcs-server.ts';
import { read } from '../support/docs/pages.ts';
import { ENCRYPTED, PLAIN, RELEASED_STORE, ZSTD } from '../support/backups/released-store.ts';
import { assertCommandEnded, runJson, runCommand } from '../support/process/run-command.ts';
import { guardProcess } from '../support/process/process-guard.ts';
import { runProgram } from '../support/process/run-program.ts';
import { ACCESS_KEY, type S3Server, SECRET_KEY, startS3 } from '../support/stores/s3-server.ts';
import { type Scratch, scratchFolder } from '../support/util/scratch-folder.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { waitUntil } from '../support/util/wait.ts';
import { createAgeKey } from '../support/backups/age.ts';
import { helm, kubernetes } from '../support/tools/tools.ts';
import { type Server, startServer } from './server.ts';

/**
 * What docs/move-store.md tells a reader to type in a cluster. No pod runs there, so the test runs the Jobs'
 * commands itself, with their variables.
 */

const NAMESPACE = '--namespace=kube-system';
const OLD = `s3://${BUCKET}/old?forcePathStyle=true`;

let server: Server;
let s3: S3Server;
let gcs: GcsServer;
let reader: Scratch;

before(async () => {
  [server, s3, gcs, reader] = await Promise.all([
    startServer(),
    startS3(),
    startGcs(),
    scratchFolder('reader'),
  ]);
  await symlink(CHART, join(reader.path, 'chart'));
  await writeFile(join(reader.path, 'credentials.json'), '{}');
  const programs = join(reader.path, 'bin');
  await mkdir(programs);
  await symlink(await helm(), join(programs, 'helm'));
  await symlink(await kubernetes('kubectl'), join(programs, 'kubectl'));
  const aws = `#!/bin/sh\nexec '${process.execPath}' '${join(import.meta.dirname, 'aws.ts')}' "$@"\n`;
  await writeFile(join(programs, 'aws'), aws, { mode: 0o755 });
});

after(async () => {
  for (const one of [server, s3, gcs, reader]) await one[Symbol.asyncDispose]();
});

/** A release with one backup in the old bucket. */
beforeEach(async () => {
  await Promise.all([s3.clear(), gcs.clear()]);
  await addToOld(PLAIN);
  await runShell(`
    kubectl ${NAMESPACE} delete secret,job --all
    kubectl ${NAMESPACE} create secret generic old-backups \
      --from-literal=AWS_ACCESS_KEY_ID=${ACCESS_KEY} --from-literal=AWS_SECRET_ACCESS_KEY=${SECRET_KEY}
    helm upgrade --install etcd-upkeep ./chart ${NAMESPACE} --set clusterName=prod --set 'backup.store=${OLD}' \
      --set backup.s3.existingSecret=old-backups --set backup.s3.region=us-east-1 --set backup.keepDaily=5`);
});

async function addToOld(name: string): Promise<void> {
  const env = { BACKUP_STORE: `file://${RELEASED_STORE}`, BACKUP_COPY_STORE: OLD, ...toCopyEnv(s3.env()) };
  assertCommandEnded(await runCommand(['copy', name], env), 0);
}

const buildEnv = () => ({
  ...server.api.env,
  ...s3.env(),
  PATH: `${join(reader.path, 'bin')}:${join(REPOSITORY, 'bin')}:${process.env['PATH']}`,
});

const runShell = (commands: string): Promise<string> =>
  runProgram('bash', ['-euc', commands], { cwd: reader.path, env: buildEnv() });

const listJobs = async () =>
  JSON.parse(await server.api.kubectl(NAMESPACE, 'get', 'jobs', '--output=json')).items;

/** Runs commands that end with a call of the plugin, and returns the container of its Job. Then it stops the plugin. */
async function readPluginJob(commands: string): Promise<Container & { args?: string[] }> {
  const script = commands.replace('kubectl etcd-upkeep', 'exec $&');
  const shell = spawn('bash', ['-euc', script], {
    cwd: reader.path,
    env: buildEnv(),
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  guardProcess(shell);
  const [ended, messages] = [once(shell, 'close'), text(shell.stderr)];
  await waitUntil('a Job exists', async () => shell.exitCode !== null || (await listJobs()).length > 0);
  const [job] = await listJobs();
  shell.kill();
  assert.deepEqual(await ended, [143, null], await messages);
  return job.spec.template.spec.containers[0];
}

function readBlocks(page: string, heading: string): string[] {
  const [, section = ''] = read(page).split(new RegExp(`^#+ ${heading}$`, 'm'));
  const [own = ''] = section.split(/^##/m);
  return Array.from(own.matchAll(/^```sh\n([^]*?)^```$/gm), ([, block = '']) => block);
}

/** The variables of a container, with those from Secrets. */
async function readVariables({ env }: Container): Promise<Record<string, string>> {
  const variables: Record<string, string> = {};
  for (const { name, value, valueFrom } of env) {
    if (value !== undefined) variables[name] = value;
    const { secretKeyRef } = Object(valueFrom);
    if (secretKeyRef === undefined) continue;
    const secret = await server.api.kubectl(NAMESPACE, 'get', 'secret', secretKeyRef.name, '--output=json');
    variables[name] = Buffer.from(JSON.parse(secret).data[secretKeyRef.key], 'base64').toString();
  }
  return variables;
}

const CLOUDS = {
  'another bucket in S3': { blocks: [0, 2, 3, 4], store: `s3://${BUCKET}/new?forcePathStyle=true` },
  'Google Cloud Storage': { blocks: [1, 2, 3, 4], store: `gs://${BUCKET}/new` },
};

for (const [where, { blocks, store }] of Object.entries(CLOUDS)) {
  test(`all backups of a release move to ${where}, and only copied ones are deleted`, async () => {
    const all = readBlocks('docs/move-store.md', 'Steps').map((block) =>
      block
        .replaceAll(/(?:s3|gs):\/\/new\/etcd/g, store)
        .replaceAll('s3://old/etcd/production', `s3://${BUCKET}/old/prod`)
        .replaceAll('s3://old/etcd', `s3://${BUCKET}/old`)
        .replaceAll('eu-central-1', 'us-east-1')
        .replace('=ID ', `=${ACCESS_KEY} `)
        .replace('=KEY\n', `=${SECRET_KEY}\n`),
    );
    const [prepare = '', copy = '', change = '', remove = ''] = blocks.map((index) => all[index]);
    // The servers of this test, which the page does not know.
    const here = { ...s3.env(), ...gcs.env };
    const { AWS_ACCESS_KEY_ID: _id, AWS_SECRET_ACCESS_KEY: _secret, ...servers } = here;

    // Each shell needs the function with the new store's values.
    const [name = ''] = /^new\(\).*\n/m.exec(prepare) ?? [];

    await addToOld(ZSTD);
    const job = await readPluginJob(`${prepare}${copy}`);
    assert.deepEqual(job.args, ['copy']);
    const { BACKUP_COPY_GOOGLE_APPLICATION_CREDENTIALS: file, ...env } = await readVariables(job);
    assert.equal(file !== undefined, store.startsWith('gs:'));
    assertCommandEnded(await runCommand(['copy'], { ...env, ...servers }), 0);

    const next = await readPluginJob(`${name}${change}`);
    const { GOOGLE_APPLICATION_CREDENTIALS: _, ...moved } = await readVariables(next);
    assert.deepEqual(
      Object.keys(moved).filter((variable) => variable.startsWith('BACKUP_COPY_')),
      [],
    );
    assert.equal(moved['BACKUP_KEEP_DAILY'], '5');

    // A guard that still has the old settings.
    await addToOld(ENCRYPTED);
    const left = (await runShell(remove)).replaceAll(/^delete: .*\n/gm, '');
    assert.deepEqual(Array.from(left.matchAll(/\S+$/gm), String), [
      `old/prod/${ENCRYPTED}`,
      `old/prod/${ENCRYPTED}.json`,
    ]);
    const { backups, store: location } = await runJson(['list'], { ...moved, ...servers });
    assert.deepEqual(
      [backups.map((backup: { name: string }) => backup.name), location],
      [[ZSTD, PLAIN], `${store.replace(/\?.*/, '')}/prod`],
    );

    assertCommandEnded(await runCommand(['copy'], { ...env, ...servers }), 0);
    assert.equal((await runJson(['list'], { ...moved, ...servers })).backups.length, 3);
  });
}

test('helm rollback leads back to the old bucket', async () => {
  const [name = '', , write = '', change = ''] = readBlocks('docs/move-store.md', 'Steps');
  await runShell(`${name}${write}${change}`.replaceAll(/(?:aws|kubectl etcd-upkeep) /g, ': '));
  const history = JSON.parse(await runShell(`helm history etcd-upkeep ${NAMESPACE} --output=json`));
  await runShell(`helm rollback etcd-upkeep ${history.at(-3).revision} ${NAMESPACE}`);
  const job = await readPluginJob('kubectl etcd-upkeep run');
  await runShell(`kubectl ${NAMESPACE} delete secret new-backups`);
  const { BACKUP_STORE, BACKUP_COPY_STORE, AWS_ACCESS_KEY_ID } = await readVariables(job);
  assert.deepEqual([BACKUP_STORE, BACKUP_COPY_STORE, AWS_ACCESS_KEY_ID], [OLD, undefined, ACCESS_KEY]);
});

for (const version of ['3.22', '4.3'] as const)
  test(`with Helm ${version}, the steps drop nothing of a values file that turns on encryption`, async () => {
    const { recipient } = await createAgeKey(reader.path, `key-${version}.txt`);
    const backup = {
      store: OLD,
      ageRecipients: [recipient],
      files: ['/etc/kubernetes/pki'],
      copy: { keepLast: 9 },
    };
    await writeFile(join(reader.path, 'values.yaml'), JSON.stringify({ backup }));
    const [prepare = '', , ...steps] = readBlocks('docs/move-store.md', 'Steps');
    const program = await helm(version);
    for (const [index, name] of ['BACKUP_COPY_STORE', 'BACKUP_STORE'].entries()) {
      const commands = `${/^new\(\).*\n/m.exec(prepare)?.[0]}${steps[index]}`
        .replace('helm upgrade etcd-upkeep ./chart', `${program} upgrade etcd-upkeep ./chart -f values.yaml`)
        .replaceAll(/(?:aws|kubectl etcd-upkeep) /g, ': ');
      await runShell(commands);
      const path = '--output=jsonpath={.spec.jobTemplate.spec.template.spec.containers[0].env}';
      const variables: Container['env'] = JSON.parse(
        await server.api.kubectl(NAMESPACE, 'get', 'cronjob/etcd-upkeep', path),
      );
      const env = Object.fromEntries(variables.map((one) => [one.name, one.value]));
      assert.deepEqual([env[name], env['BACKUP_AGE_RECIPIENTS']], ['s3://new/etcd', recipient]);
      assertMentions(env['BACKUP_FILES'], '/etc/kubernetes/pki');
      if (index === 0) assert.equal(env['BACKUP_COPY_KEEP_LAST'], '9');
    }
    await runShell(`helm uninstall etcd-upkeep ${NAMESPACE}`);
  });
