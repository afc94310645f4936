import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { copyFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseArgs, parseEnv } from 'node:util';
import { prepareEndToEnd } from '../e2e/prepare.ts';
import { BASE } from '../image/base.ts';
import { runEngine } from '../image/engine.ts';
import { ETCDUTL } from '../image/etcdutl.ts';
import { clock } from '../runner/progress.ts';
import { type Command, startComponent } from '../support/process/component.ts';
import { guardProcess } from '../support/process/process-guard.ts';
import { PREPARE_TIMEOUT_MS, runProgram } from '../support/process/run-program.ts';
import { buildkit } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { createTemplate, enter, HOME, installTools, MACHINE_ENV, SHARED, UID } from './machine.ts';
import { ADDRESS, configureRegistry, startRegistry } from './registry.ts';
import { PROGRAMS, toScript } from './stand-ins.ts';
import { type Result, type Runner, type RunStep, runWorkflow } from './workflow.ts';

// `npm run rehearse` releases the current commit to a registry on loopback, and installs the result. Each job of the
// workflows runs in a new Debian root file system.

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: {
    /** A regular expression for the jobs to leave out, such as `^ci/`. They count as passed. */
    skip: { type: 'string', default: '^$' },
    /** Uses this machine's Go caches. Otherwise the jobs share caches that start empty. */
    warm: { type: 'boolean' },
  },
});
/** The release calls ci.yaml. */
const [workflow = 'release'] = positionals;

const REGISTRY = 'ghcr.io/acme';
const WORKSPACE = `${HOME}/work/etcd-upkeep`;
const shell = async (script: string, ...args: string[]): Promise<string> =>
  (
    await runProgram('sh', ['-ec', script, 'sh', ...args], { cwd: REPOSITORY, timeoutMs: PREPARE_TIMEOUT_MS })
  ).trim();
const github = { actor: 'acme', token: 'none', run_id: '1', sha: await shell('git rev-parse HEAD') };
const readCommitted = (path: string): Promise<string> => shell('git show "$1"', `${github.sha}:${path}`);
const { version } = JSON.parse(await readCommitted('package.json'));
const RUNNER_ENV = {
  ...MACHINE_ENV,
  CI: 'true',
  RUNNER_TEMP: `${HOME}/work/_temp`,
  GITHUB_OUTPUT: `${HOME}/work/_temp/output`,
  GITHUB_ACTOR: github.actor,
  GITHUB_SHA: github.sha,
  GITHUB_REF_NAME: `v${version}`,
  GITHUB_SERVER_URL: 'https://github.com',
  GITHUB_REPOSITORY_OWNER: 'Acme',
  GITHUB_REPOSITORY: 'Acme/upkeep',
};

await using stack = new AsyncDisposableStack();
const { path: folder } = stack.use(await scratchFolder('rehearsal', join(REPOSITORY, '.cache')));
const [template, shared] = [join(folder, 'template'), join(folder, 'shared')];
const [modules = '', builds = ''] = values.warm
  ? (await shell('go env GOMODCACHE GOCACHE')).split('\n')
  : [join(folder, 'go-modules'), join(folder, 'go-builds')];
const mounts = { [SHARED]: shared, '/root/go/pkg/mod': modules, '/root/.cache/go-build': builds };
const summary: string[] = [];

/** Runs one part of the rehearsal, and adds it to the summary. */
async function measure(name: string, work: () => Promise<Record<string, string> | void>): Promise<Result> {
  const began = performance.now();
  console.log(`\n=== ${name}`);
  const result: Result = await work().then(
    (outputs) => ({ result: 'success', outputs: outputs ?? {} }),
    (error: unknown) => {
      console.error(error);
      process.exitCode = 1;
      return { result: 'failure', outputs: {} };
    },
  );
  summary.push(`${result.result.padEnd(8)}${clock(performance.now() - began).padStart(6)}  ${name}`);
  return result;
}

async function runVisibly([file, ...args]: Command, env: NodeJS.ProcessEnv): Promise<void> {
  const child = spawn(file, args, { env, cwd: REPOSITORY, stdio: ['ignore', 'inherit', 'inherit'] });
  guardProcess(child);
  const [code] = await once(child, 'exit');
  if (code !== 0) throw new Error(`the step failed with exit code ${code}`);
}

/** Runs steps as the user `runner` on a new machine. */
async function onNewMachine<T>(work: (runStep: RunStep) => Promise<T>): Promise<T> {
  await using machine = await scratchFolder('machine', folder);
  await shell('cp -a "$1/." "$2"', template, machine.path);
  const user = ['setpriv', `--reuid=${UID}`, `--regid=${UID}`, '--init-groups'] as const;
  const start = `mkdir -p ${WORKSPACE} "$RUNNER_TEMP"; : >"$GITHUB_OUTPUT"; cd ${WORKSPACE}`;
  return await work(async (step) => {
    const { script, env } = toScript(step);
    console.log(`--- ${step.uses ?? script.trim()}`);
    const command: Command = [...user, 'bash', '-eo', 'pipefail', '-c', `${start}\n${script}`];
    await runVisibly(enter(machine.path, mounts, command), { ...RUNNER_ENV, ...env });
    return Object(parseEnv(await readFile(join(machine.path, RUNNER_ENV.GITHUB_OUTPUT), 'utf8')));
  });
}

const runner: Runner = {
  contexts: { github, runner: { os: 'Linux', arch: 'X64' } },
  readFile: readCommitted,
  async runJob(name, work) {
    if (!new RegExp(values.skip).test(name)) return measure(name, () => onNewMachine(work));
    summary.push(`${'left out'.padEnd(14)}  ${name}`);
    return { result: 'success', outputs: {} };
  },
};

/** Pushes the tests' images under the names in the Dockerfile. npm in the base image trusts what the machines trust. */
async function pushBaseImages(): Promise<void> {
  const context = join(folder, 'base');
  await mkdir(context);
  await copyFile(join(template, MACHINE_ENV.NODE_EXTRA_CA_CERTS), join(context, 'ca.pem'));
  await writeFile(
    join(context, 'Dockerfile'),
    `FROM ${BASE}\nCOPY ca.pem /\nENV NODE_EXTRA_CA_CERTS=/ca.pem\n`,
  );
  await runEngine('buildah', [
    'bud',
    '--isolation=chroot',
    '--pull=never',
    '--tag=localhost/rehearsal-node',
    context,
  ]);
  const dockerfile = await readCommitted('Dockerfile');
  for (const [stage, image] of Object.entries({ node: 'localhost/rehearsal-node', etcd: ETCDUTL })) {
    const [, name] = new RegExp(`^FROM [^/]+/(\\S+) AS pinned-${stage}$`, 'm').exec(dockerfile) ?? [];
    await runEngine(
      'podman',
      ['push', '--tls-verify=false', image, `${ADDRESS}/${name}`],
      PREPARE_TIMEOUT_MS,
    );
  }
}

async function prepare(): Promise<Record<string, string>> {
  const nodeEnv = await prepareEndToEnd();
  await createTemplate(template, await configureRegistry(join(folder, 'registry')));
  await installTools(template, shared);
  stack.use(await startRegistry(join(folder, 'registry')));
  await pushBaseImages();
  await shell(
    `git clone --quiet --bare . "$1/repository.git"; cd "$1"; git -C repository.git branch --force rehearsal ${github.sha}
    git -C repository.git symbolic-ref HEAD refs/heads/rehearsal
    mkdir bin buildkit keys release; chown -R ${UID}:${UID} repository.git keys release
    cp "$2" tools/bin/buildkitd; cp "$(command -v runc)" tools/bin/buildkit-runc`,
    shared,
    await buildkit(),
  );
  for (const [name, script] of Object.entries(PROGRAMS))
    await writeFile(join(shared, 'bin', name), `#!/bin/sh -e\n${script}\n`, { mode: 0o755 });
  await onNewMachine((runStep) => runStep({ run: `cd ${SHARED}/keys; cosign generate-key-pair` }));
  const root = join(folder, 'builder');
  await shell('cp -a "$1" "$2"', template, root);
  const command: Command = [
    'buildkitd',
    `--addr=unix://${SHARED}/buildkit/socket`,
    `--group=${UID}`,
    '--oci-worker-net=host',
  ];
  const builder = stack.use(startComponent('buildkitd', enter(root, mounts, command), folder, MACHINE_ENV));
  await builder.waitUntil('listening', async () => existsSync(join(shared, 'buildkit/socket')));
  return nodeEnv;
}

const VERIFY = `for name in etcd-upkeep charts/etcd-upkeep; do cosign verify ${REGISTRY}/$name:${version}; done
cd ${SHARED}/release; sha256sum --check checksums.txt
npm install --global --prefix ~/.local ./etcd-upkeep-${version}.tgz
~/.local/bin/etcd-upkeep --version | grep -F ${version}`;

const { result, outputs: nodeEnv } = await measure('prepare the machine, the registry and BuildKit', prepare);
if (result === 'success') await runWorkflow(workflow, runner);
if (workflow === 'release' && !process.exitCode) {
  await measure('verify the signatures and checksums, and install the npm package', () =>
    onNewMachine((runStep) => runStep({ run: VERIFY })),
  );
  const install = [
    '--import=./test/e2e/in-namespaces.ts',
    'test/rehearsal/install.ts',
    folder,
    REGISTRY,
    version,
  ];
  await measure('install the chart and the plugin on the test node, and take a backup', () =>
    runVisibly([process.execPath, ...install], { ...process.env, ...nodeEnv }),
  );
}
console.log(`\n${summary.join('\n')}`);
