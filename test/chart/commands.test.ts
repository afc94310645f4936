import assert from 'node:assert/strict';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { CHART, pickHelm } from '../support/kubernetes/chart.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { runProgram } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { type HelmVersion, helm, kubernetes } from '../support/tools/tools.ts';
import { type Server, startServer } from './server.ts';

/** Runs the commands of the documentation, unchanged and in order, on an empty cluster. */

/** Each page, and how many releases it installs: one on kubeadm, and one for an external etcd. */
const PAGES = Object.entries({ 'docs/install.md': 2, 'chart/README.md': 1 });
/** The files that the reader has. Their content is not read. */
const FILES = ['ca.crt', 'tls.crt', 'tls.key', 'backup-key.txt'];
/** These installations replace the first one, and need a node. test/e2e/guide.long.test.ts runs them. */
const LOCAL_CLUSTERS = /^## Try it on kind or minikube\n[^]*?(?=^## )/m;
const EXAMPLE_VALUES = 'docs/examples/values.yaml';
/** A well-formed age public key, for the placeholder in the example values. */
const RECIPIENT = `age1${'q'.repeat(58)}`;

for (const [index, [page, releases]] of PAGES.entries()) {
  const version = pickHelm(index);

  describe(`helm ${version}`, () => {
    let server: Server;
    before(async () => {
      server = await startServer();
    });
    after(() => server[Symbol.asyncDispose]());

    test(`helm ${version}: a manual suspension lasts until the next upgrade`, async () => {
      await using shell = await createShell(server, version);
      const upgrade = (...args: string[]) =>
        server.helm(version, 'kube-system', 'upgrade', '--install', 'etcd-upkeep', CHART, ...args);
      const suspended = () =>
        server.api.kubectl('-n=kube-system', 'get', 'cronjob/etcd-upkeep', '-o=jsonpath={.spec.suspend}');
      await upgrade();

      const text = await readFile(join(REPOSITORY, 'docs/operations.md'), 'utf8');
      const [, pause] = /`(kubectl \S+ \S+ patch cronjob [^`]*)`/.exec(text) ?? [];
      assert.ok(pause);
      await shell.run(pause);
      assert.equal(await suspended(), 'true');
      if (version.startsWith('4.')) {
        await assert.rejects(upgrade(), /conflict with "kubectl-patch".*\.spec\.suspend/);
        assert.equal(await suspended(), 'true');
        await upgrade('--force-conflicts');
      } else {
        await upgrade();
      }
      assert.equal(await suspended(), 'false');
      await server.helm(version, 'kube-system', 'uninstall', 'etcd-upkeep');
    });

    test(`the commands in ${page} work`, async () => {
      await using shell = await createShell(server, version);
      const values = await readFile(join(REPOSITORY, EXAMPLE_VALUES), 'utf8');
      await shell.writeFile(EXAMPLE_VALUES, values.replace('age1...', RECIPIENT));
      const text = (await readFile(join(REPOSITORY, page), 'utf8')).replace(LOCAL_CLUSTERS, '');
      const list = () => server.helm(version, 'default', 'list', '--all-namespaces', '--short');
      const [install = '', uninstall] = text.split('\n## Uninstall\n');
      for (const block of extractCommands(install)) await shell.run(block);
      assert.equal(await list(), 'etcd-upkeep\n'.repeat(releases));

      if (uninstall === undefined) return;
      for (const block of extractCommands(uninstall)) await shell.run(block);
      assert.equal(await list(), 'etcd-upkeep\n'.repeat(releases - 1));
    });
  });
}

interface Shell extends AsyncDisposable {
  writeFile(name: string, content: string): Promise<void>;
  run(commands: string): Promise<string>;
}

/** A shell in a checkout, with everything that the pages assume. */
async function createShell({ api }: Server, version: HelmVersion): Promise<Shell> {
  const { path, ...folder } = await scratchFolder('reader');
  await symlink(CHART, join(path, 'chart'));
  await mkdir(join(path, 'docs/examples'), { recursive: true });
  for (const file of FILES) await writeFile(join(path, file), file);
  const programs = join(path, 'bin');
  await mkdir(programs);
  await symlink(await helm(version), join(programs, 'helm'));
  await symlink(await kubernetes('kubectl'), join(programs, 'kubectl'));
  const env = { ...api.env, PATH: `${programs}:${process.env.PATH}` };
  return {
    ...folder,
    writeFile: (name, content) => writeFile(join(path, name), content),
    run: (commands) => runProgram('sh', ['-euc', commands], { cwd: path, env }),
  };
}

/** The code blocks for helm, kubectl and their files, except those for unpublished charts. They do not wait for pods: there is no node. */
function extractCommands(text: string): string[] {
  return Array.from(text.matchAll(/^```sh\n(.*?)^```$/gms), ([, block = '']) => block)
    .filter((block) => /^(helm|kubectl|cp docs\S+) /m.test(block) && !block.includes('oci://'))
    .map((block) => block.replaceAll(/^(until|kubectl etcd-upkeep|helm test) .*\n/gm, ''));
}
