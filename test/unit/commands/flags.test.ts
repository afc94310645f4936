import assert from 'node:assert/strict';
import { cp, readdir } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { test } from 'node:test';
import { COMMANDS } from '../../../src/cli.ts';
import { findCommand, parseInvocation } from '../../../src/cli/arguments.ts';
import { COMMAND_FLAGS } from '../../../src/cli/flags.ts';
import { OWN_VARIABLES } from '../../../src/config/variables.ts';
import { locateRelease } from '../../support/contract/contract.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const STORE = join(locateRelease('5b24b2d'), 'store');

async function parse(line: string, env: Record<string, string> = {}) {
  const { name, args } = findCommand(COMMANDS, line.split(' '));
  const invocation = await parseInvocation(COMMANDS, name, args, env);
  assert.ok('command' in invocation);
  return { name, ...invocation };
}

test('every command that reads settings has flags', () => {
  assert.deepEqual(
    Object.keys(COMMANDS).filter((name) => !Object.hasOwn(COMMAND_FLAGS, name)),
    ['apiserver', 'browse', 'kubeconfig', 'node-script', 'completion'],
  );
});

const ACCEPTED: [line: string, name: string, env: Record<string, string>][] = [
  ['--dry-run', 'run', { DRY_RUN: 'true' }],
  ['--dry-run guard', 'guard', { DRY_RUN: 'true' }],
  ['run --dry-run=false', 'run', { DRY_RUN: 'false' }],
  ['--endpoints a:1 status --endpoints=b:2,c:3', 'status', { ETCDCTL_ENDPOINTS: 'a:1,b:2,c:3' }],
  ['--cacert=a --cert b --key c', 'run', { ETCDCTL_CACERT: 'a', ETCDCTL_CERT: 'b', ETCDCTL_KEY: 'c' }],
  ['--cluster status -o json list', 'list', { CLUSTER_NAME: 'status' }],
  ['--store first list', 'list', {}],
  ['copy --store s3://a --store /b#1', 'copy', { BACKUP_STORE: 'file:///b%231' }],
  ['verify -- --cluster=a', 'verify', {}],
];
for (const [line, name, env] of ACCEPTED) {
  test(`"${line}" runs ${name}, and overrides its variables`, async () => {
    const given = { DRY_RUN: 'given', ETCDCTL_ENDPOINTS: 'given', CLUSTER_NAME: 'given' };
    const invocation = await parse(line, given);
    assert.deepEqual([invocation.name, invocation.env], [name, { ...given, ...env }]);
  });
}

const REFUSED: [line: string, message: RegExp][] = [
  ['--dry-run delete a', /^delete has no option --dry-run\n/],
  ['restore --dry-run=true', /^restore has no option --dry-run\n/],
  ['delete a --dryrun', /^delete: Unknown option '--dryrun'\n/],
  ['list --endpoints a:1', /^list has no option --endpoints\n/],
  ['--dry-run=client', /--dry-run takes no value, or true or false/],
  ['--dry-run false', /unexpected argument "false"/],
  ['--dry-run stauts', /unexpected argument "stauts"/],
  ['--endpoints=', /--endpoints is empty/],
  ['--cluster=""', /--cluster is empty/],
  ['--cluster status', /--cluster needs a value, but the command status follows it/],
  ['--cluster --dry-run', /'--cluster' argument is ambiguous/],
  ['run --store copy', /--store should be a URL/],
  ['list --store cpy', /--store should be first, copy, a URL/],
  ['--dryrun', /Did you mean --dry-run\?/],
  ['--ca-cert x status', /Did you mean --cacert\?/],
  ['status -w json', /Did you mean --output\?/],
  ['--cluster-name x', /Did you mean --cluster \(CLUSTER_NAME\)\?/],
  ['--keep-last 3', /variable BACKUP_KEEP_LAST\?/],
  ['--keep-dayly=3', /variable BACKUP_KEEP_DAILY\?/],
  ['--user root:secret status', /^status: (?![^]*secret).*variable ETCDCTL_USER\?/],
  ['--password secret', /^run: (?![^]*secret).*variable ETCDCTL_PASSWORD\?/],
  ['--compaction-retention=1h', /variable COMPACTION_RETENTION\?/],
  ['--auto-compaction-retention=1h', /variable COMPACTION_RETENTION\?/],
  ['--no-defrag', /variable DEFRAG_ENABLED\?/],
  ['list --region x', /variable AWS_REGION\?/],
  ['--insecure-skip-tls-verify', /It is not supported/],
  ['--frobnicate', /Unknown option '--frobnicate'\n/],
];
for (const [line, message] of REFUSED)
  test(`"${line}" is refused`, () => assert.rejects(parse(line), { kind: 'configuration', message }));

test('an unknown flag that is spelt like a variable names that variable', async () => {
  for (const name of Object.keys(OWN_VARIABLES).filter((one) => !['DRY_RUN', 'KUBECONFIG'].includes(one))) {
    const flag = `--${name.toLowerCase().replaceAll('_', '-')}`;
    await assert.rejects(parse(`${flag}=1`), { message: new RegExp(`Did you mean .*\\b${name}\\b`) });
  }
});

test('--store selects one store, and the second one is not a fallback for it', async () => {
  await using empty = await scratchFolder('empty');
  const env = { BACKUP_STORE: empty.path, BACKUP_COPY_STORE: STORE };
  const fetch = async (file: string, ...flags: string[]) =>
    (await runInProcess(['fetch', 'latest', join(empty.path, file), ...flags], env)).code;
  assert.equal(await fetch('a', '--store', 'first'), 4);
  assert.equal(await fetch('b', '--store', empty.path), 4);
  assert.equal(await fetch('c'), 0);
  assert.equal(await fetch('d', '--store', `./${relative('.', STORE)}`), 0);
  assert.equal((await parse(`list --store ${STORE}`, env)).storeChoice, 'copy');
  assert.equal((await parse('run --store /other', env)).env['BACKUP_COPY_STORE'], STORE);
});

test('delete changes nothing with --dry-run, and warns that it ignores DRY_RUN', async () => {
  await using store = await scratchFolder('store');
  await cp(STORE, store.path, { recursive: true });
  const before = await readdir(store.path, { recursive: true });
  const { backups } = JSON.parse((await runInProcess(['list', '--store', store.path, '-o', 'json'])).stdout);
  const args = ['delete', backups.at(-1).name, '--store', store.path];
  assert.equal((await runInProcess([...args, '--yes', '--dry-run'])).code, 2);
  assert.match(
    (await runInProcess(args, { DRY_RUN: 'true' })).stderr,
    /delete has no dry run and ignores it/,
  );
  assert.deepEqual(await readdir(store.path, { recursive: true }), before);
});

test('an error about a value names the flag, and the variable if that was used', async () => {
  const env = { ETCDCTL_CACERT: '/missing/ca.crt' };
  const { code, stderr } = await runInProcess(['status', '--endpoints=ftp://a:1', '--cluster', 'a/b'], env);
  assert.equal(code, 2);
  for (const name of ['--endpoints', '--cluster', 'ETCDCTL_CACERT'])
    assert.match(stderr, new RegExp(`^${name} `, 'm'));
  assert.match((await runInProcess(['list', '--store', 'ftp://a'])).stderr, /^--store is "ftp:\/\/a"/m);
});

test('no error shows a password from the command line', async () => {
  for (const args of [
    ['status', '--endpoints=https://root:hunter2222@a:1'],
    ['status', '--endpoints', 'a:1,', 'https://root:hunter2222@b:1'],
    ['list', '--store', 's3://id:hunter2222@bucket'],
    ['list', '--store=s3://bucket?secretKey=hunter2222', '--cluster=a/hunter2222'],
    ['s3://id:hunter2222@bucket'],
  ]) {
    const { code, stdout, stderr } = await runInProcess(args, { AWS_EC2_METADATA_DISABLED: 'true' });
    assert.equal(code, 2, stderr);
    assert.doesNotMatch(stdout + stderr, /hunter/);
  }
});

test('help variables describes every variable, with its default', async () => {
  const { stdout } = await runInProcess(['help', 'variables']);
  for (const [name, variable] of Object.entries<{ parse: unknown; default?: string }>(OWN_VARIABLES)) {
    const heading = variable.default === undefined ? name : `${name}=${variable.default}`;
    assert.ok(
      stdout.split('\n').some((line) => line.split(' ')[0] === heading),
      heading,
    );
  }
  assert.match(stdout, /^DRY_RUN=false {2}\(--dry-run\)\n {4}\w/m);
  assert.match(stdout, /Values: none, zstd\./);
  assert.match(stdout, /^AWS_REGION$/m);
  assert.doesNotMatch(stdout, /docs\/|\*\/|^.{81}/m);
});
