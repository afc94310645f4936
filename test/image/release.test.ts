import assert from 'node:assert/strict';
import { cp, mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { parse } from 'yaml';
import { REPOSITORY } from '../support/util/repository.ts';
import { runProgram } from '../support/process/run-program.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { actionlint } from '../support/tools/tools.ts';
import { assertMentions } from '../support/util/mentions.ts';

// The workflows run only on GitHub. These tests lint them, and run the check that starts a release.

const WORKFLOWS = join(REPOSITORY, '.github/workflows');
const workflows = (await readdir(WORKFLOWS)).map((name) => join(WORKFLOWS, name));
const { version }: { version: string } = JSON.parse(await readFile(join(REPOSITORY, 'package.json'), 'utf8'));

/** Replaces the real changelog, which has entries under Unreleased most of the time. */
const CHANGELOG = `# Changelog

## [Unreleased]

## [VERSION] - 2026-01-31

### Added

- The new thing.

## Upgrade steps

| Version | If | Then |
|---|---|---|
| VERSION | You use the old thing | Use the new one |
`;
const PLUGIN = 'bin/kubectl-etcd_upkeep';
const KREW = 'krew/etcd-upkeep.yaml';
const VERSIONED = ['package.json', 'package-lock.json', 'Dockerfile', 'chart/Chart.yaml', PLUGIN, KREW];
const COPIED = [
  ...VERSIONED,
  'README.md',
  'chart',
  'docs',
  'systemd',
  'build/set-version.ts',
  '.ci/check-release',
  '.npmrc',
];

/** The forms in which pages and examples specify the version. */
const MENTIONS = [
  'image: localhost/etcd-upkeep/etcd-upkeep:VERSION',
  'helm install --version VERSION',
  'helm install --set image.tag=VERSION',
  'npm install ./etcd-upkeep-VERSION.tgz',
  'https://github.com/no.owner/etcd-upkeep/releases/download/vVERSION/node-script.sh',
  'release.yaml@refs/tags/vVERSION',
  '    targetRevision: VERSION',
  '  tag: "VERSION"',
  '  version    = "VERSION"',
];
const EXAMPLE = 'docs/examples/mentions.tf';

const release = await scratchFolder('release');
after(() => release[Symbol.asyncDispose]());
for (const name of COPIED) await cp(join(REPOSITORY, name), join(release.path, name), { recursive: true });
await writeFile(join(release.path, 'CHANGELOG.md'), CHANGELOG.replaceAll('VERSION', version));
await mkdir(dirname(join(release.path, EXAMPLE)), { recursive: true });
await writeFile(join(release.path, EXAMPLE), MENTIONS.join('\n').replaceAll('VERSION', version));
const check = (tag: string) => runProgram(join(release.path, '.ci/check-release'), [tag]);

async function lint(...files: string[]): Promise<string> {
  // shellcheck and pyflakes are disabled, so that the result does not depend on whether they are installed.
  return runProgram(await actionlint(), ['-no-color', '-shellcheck=', '-pyflakes=', ...files]);
}

test('actionlint accepts the workflows', async () => {
  assert.equal(await lint(...workflows), '');
});

test('actionlint finds a broken workflow', async () => {
  await using folder = await scratchFolder('workflow');
  const path = join(folder.path, 'broken.yaml');
  const workflow = await readFile(join(WORKFLOWS, 'release.yaml'), 'utf8');
  const broken = async (from: string, to: string) => {
    assert.ok(workflow.includes(from), from);
    await writeFile(path, workflow.replace(from, to));
    return lint(path);
  };
  await assert.rejects(broken('needs: [check, image]', 'needs: [check, imag]'), /imag/);
  await assert.rejects(broken('steps.build.outputs', 'steps.built.outputs'), /"built" is not defined/);
  await assert.rejects(broken('"$GITHUB_REF_NAME" >', `"\${{ github.head_ref }}" >`), /untrusted/);
});

test('every action is pinned to a commit, and no job has a permission that it did not request', async () => {
  for (const path of workflows) {
    const text = await readFile(path, 'utf8');
    assert.match(text, /^permissions: \{\}$/m, path);
    for (const [line] of text.matchAll(/uses: (?!\.\/).*/g)) {
      assert.match(line, /^uses: [\w-]+\/[\w/-]+@[0-9a-f]{40} # v\d+\.\d+\.\d+$/, path);
    }
  }
});

test('nothing is tagged, signed or published before the tests and the scan of each architecture pass', async () => {
  const { jobs } = parse(await readFile(join(WORKFLOWS, 'release.yaml'), 'utf8'));
  for (const { arch } of jobs.build.strategy.matrix.include) {
    const scan = `grype "registry:$IMAGE@$${arch.toUpperCase()}" --platform linux/${arch} --only-fixed --fail-on high`;
    assert.ok(jobs.scan.steps.at(-1).run.split('\n').includes(scan), arch);
  }
  assert.ok(jobs.image.needs.includes('scan'));
  // A job with its own condition no longer stops by itself when an earlier job fails.
  for (const [name, earlier] of Object.entries({ image: 'scan', chart: 'image', publish: 'chart' }))
    assertMentions(jobs[name].if, `&& needs.${earlier}.result == 'success'`);
  assertMentions(
    jobs.image.if,
    "&& (needs.test.result == 'success' || needs.check.outputs.tested == 'true')",
  );
});

const MESSAGES = [
  'bin/kubectl-etcd_upkeep',
  'docs/browse/recover.sh',
  'src/cli/help.ts',
  'chart/templates/NOTES.txt',
];

test('under another owner, everything refers to that owner, except the records of earlier releases', async () => {
  await using copy = await scratchFolder('owner');
  const published = ['Dockerfile', 'chart', 'krew', 'bin', 'src', 'docs', '.github', 'SECURITY.md'];
  const recorded = 'test/support/released/contract.json';
  for (const name of [...published, recorded, 'test/snapshots', 'build/set-owner.sh'])
    await cp(join(REPOSITORY, name), join(copy.path, name), { recursive: true });
  await runProgram(join(copy.path, 'build/set-owner.sh'), ['ghcr.io/acme', 'Acme/upkeep']);
  const read = (name: string) => readFile(join(copy.path, name), 'utf8');
  assert.equal(parse(await read('chart/values.yaml')).image.repository, 'ghcr.io/acme/etcd-upkeep');
  assertMentions(await read('chart/templates/_defaults.tpl'), 'ghcr.io/acme/etcd-upkeep');
  assertMentions(await read(KREW), 'https://github.com/Acme/upkeep/releases/download/');
  for (const name of MESSAGES)
    assertMentions(await read(name), 'https://github.com/Acme/upkeep/blob/main/docs');
  assert.doesNotMatch(await read('docs/examples/fleet/cronjob.yaml'), /imagePullPolicy/);
  assert.doesNotMatch(await read('docs/browse/compose.yaml'), /pull_policy/);
  const search = ['-rE', String.raw`(\.io/etcd-upkeep|\.com/(etcd-upkeep|no\.owner))/`, ...published];
  await assert.rejects(runProgram('grep', search, { cwd: copy.path }), /failed \(1\)/);
  assert.equal(await read(recorded), await readFile(join(REPOSITORY, recorded), 'utf8'));
});

/** Returns the message with which check-release refuses a tag. */
const refuse = (tag: string): Promise<string> =>
  check(tag).then(assert.fail, (error: Error) => error.message.replace(/^[^]*? failed \(\d+\): /, ''));

/** Changes a file of the release until the scope ends. */
async function edit(name: string, from: string, to: string): Promise<AsyncDisposable> {
  const path = join(release.path, name);
  const text = await readFile(path, 'utf8');
  assert.ok(text.includes(from), `${name} has no ${from}`);
  await writeFile(path, text.replace(from, to));
  return { [Symbol.asyncDispose]: () => writeFile(path, text) };
}

test('a release whose versions agree gets the notes of its version and no others', async () => {
  assert.equal(await check(`v${version}`), '### Added\n\n- The new thing.\n');
});

test('check-release reports all files with another version in one run', async () => {
  const lines = MENTIONS.map((_, index) => `${EXAMPLE}:${index + 1} `);
  const others = [
    'appVersion',
    'chart/Chart.yaml:',
    'docs/install.md:',
    'docs/browse/compose.yaml:',
    `${KREW}:`,
  ];
  assertMentions(await refuse('v99.0.0'), ...VERSIONED, 'CHANGELOG.md', ...others, ...lines);
});

const MISTAKES: [name: string, from: string, to: string][] = [
  ['package.json', `"version": "${version}"`, '"version": "99.0.0"'],
  ['Dockerfile', `ARG VERSION=${version}`, 'ARG VERSION='],
  ['chart/Chart.yaml', `\nversion: ${version}`, '\nversion: 99.0.0'],
  ['chart/Chart.yaml', `appVersion: ${version}`, 'appVersion: "99.0.0"'],
  [PLUGIN, `VERSION=${version}`, 'VERSION=99.0.0'],
  [KREW, `version: v${version}`, 'version: v99.0.0'],
  ['CHANGELOG.md', '[Unreleased]\n', '[Unreleased]\n\n### Fixed\n\n- A bug.\n'],
  ['CHANGELOG.md', ' - 2026-01-31', ' - soon'],
  ['CHANGELOG.md', '### Added\n\n- The new thing.\n', ''],
];

test('check-release refuses a mistake in any one file, and a tag that is not a version', async (t) => {
  const messages: string[] = [];
  for (const [name, from, to] of MISTAKES) {
    await using _ = await edit(name, from, to);
    messages.push(await refuse(`v${version}`));
    assertMentions(messages.at(-1), name);
  }
  for (const tag of [version, `v${version}x`, 'v1', `v${version}\nx`, `v${version}; true`])
    messages.push(await refuse(tag));
  t.assert.snapshot(
    messages.map((message) => message.replaceAll(version, 'VERSION').replace(/\d{4}-\d\d-\d\d/, 'DATE')),
  );
});

test('npm version sets the version in all files that name it, except the changelog', async () => {
  await runProgram('npm', ['version', '98.7.6-rc.1'], { cwd: release.path });
  assertMentions(await readFile(join(release.path, 'CHANGELOG.md'), 'utf8'), `| ${version} |`);
  await using _ = await edit('CHANGELOG.md', `[${version}]`, '[98.7.6-rc.1]');
  assert.match(await check('v98.7.6-rc.1'), /The new thing/);
  await runProgram('npm', ['version', version], { cwd: release.path });
  for (const name of [...VERSIONED, 'README.md', 'docs/gitops.md'])
    assert.equal(
      await readFile(join(release.path, name), 'utf8'),
      await readFile(join(REPOSITORY, name), 'utf8'),
    );
});
