import assert from 'node:assert/strict';
import { cp, readdir } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { describe, test } from 'node:test';
import packageJson from '../../../package.json' with { type: 'json' };
import { COMMANDS } from '../../../src/cli.ts';
import { parseInvocation, findCommand } from '../../../src/cli/arguments.ts';
import { loadCommands } from '../../../src/cli/command.ts';
import { OWN_VARIABLES } from '../../../src/config/variables.ts';
import { formatError } from '../../../src/errors.ts';
import { locateRelease } from '../../support/contract/contract.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { assertCommandEnded } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

async function parseArguments([name = '', ...args]: string[], table = COMMANDS) {
  const invocation = await parseInvocation(table, name, args);
  assert.ok('command' in invocation);
  return invocation;
}

const PLAIN_DRILL = { server: undefined, done: undefined, watch: undefined, json: false };

describe('the arguments', () => {
  const calls: [string[], object | undefined][] = [
    [['run'], undefined],
    [['status'], { json: false }],
    [['status', '-o', 'json'], { json: true }],
    [['list', '-o=json'], { json: true, wide: false }],
    [['list', '-ojson'], { json: true, wide: false }],
    [['list', '--output', 'table'], { json: false, wide: false }],
    [['history'], { last: 30, format: 'table' }],
    [['history', '-o=html', '--last=400'], { last: 400, format: 'html' }],
    [['history', '--last', '1', '-o', 'json'], { last: 1, format: 'json' }],
    [['usage'], { which: 'latest', top: undefined, json: false }],
    [['usage', 'n', '--top=7', '-o', 'json'], { which: 'n', top: 7, json: true }],
    [['verify'], { which: 'latest', json: false }],
    [['verify', '--output=json', 'all'], { which: 'all', json: true }],
    [['fetch', 'latest', 'f'], { which: 'latest', file: 'f', receipt: undefined, json: false }],
    [['fetch', 'latest', '--receipt', 'r', 'f'], { which: 'latest', file: 'f', receipt: 'r', json: false }],
    [['diff', 'a', 'b'], { older: 'a', newer: 'b', all: false, top: 10, json: false }],
    [
      ['diff', '--all', 'a', 'latest', '--top=3', '-o=json'],
      { older: 'a', newer: 'latest', all: true, top: 3, json: true },
    ],
    [['drill'], { which: 'latest', receipt: undefined, ...PLAIN_DRILL }],
    [['drill', '--receipt', 'r'], { which: 'latest', receipt: 'r', ...PLAIN_DRILL }],
  ];
  for (const [args, call] of calls) {
    test(`the arguments "${args.join(' ')}" are accepted`, async () =>
      assert.deepEqual((await parseArguments(args)).args, call));
  }
});

test('fetch and restore fall back to the second store, and --store copy selects it', async () => {
  const calls = [
    ['list'],
    ['list', '--store=copy'],
    ['fetch', 'a', 'b'],
    ['restore'],
    ['restore', '--store=copy'],
  ];
  const choices = await Promise.all(calls.map(async (args) => (await parseArguments(args)).storeChoice));
  assert.deepEqual(choices, ['first', 'copy', 'first-or-copy', 'first-or-copy', 'copy']);
});

test('a valid command line loads no other command', async () => {
  const table = { ...COMMANDS, other: () => assert.fail('another command was loaded') };
  await parseArguments(['list', '-o', 'json'], table);
  assert.ok('help' in (await parseInvocation(table, 'list', ['--help'])));
});

test('an option name has the same type and short form in every command', async () => {
  const seen = new Map<string, string>();
  for (const { options = {} } of (await loadCommands(COMMANDS)).values()) {
    for (const [name, { type, short }] of Object.entries(options)) {
      const form = `${type} ${short}`;
      assert.equal(form, seen.get(name) ?? form, name);
      seen.set(name, form);
    }
  }
});

/** Runs a command, and asserts its exit code. */
const runExpecting = async (code: number, ...call: Parameters<typeof runInProcess>) =>
  assertCommandEnded(await runInProcess(...call), code);

describe('help', () => {
  for (const args of [['--help'], ['-h'], ['help']]) {
    test(`etcd-upkeep ${args.join(' ')} names every command`, async () => {
      const { stdout, stderr } = await runExpecting(0, args);
      for (const name of Object.keys(COMMANDS)) assert.match(stdout, new RegExp(`^  ${name} `, 'm'));
      assert.equal(stderr, '');
    });
  }

  for (const name of Object.keys(COMMANDS)) {
    test(`the help of ${name} shows its usage and its exit codes`, async () => {
      const { stdout, stderr } = await runExpecting(0, [name, '-h']);
      assert.match(stdout, new RegExp(`^Usage: etcd-upkeep ${name}`));
      assert.match(stdout, /Exit codes:\n +0 /);
      assert.doesNotMatch(stdout, /docs\//, 'the package has no such directory');
      assert.equal((await runExpecting(0, ['help', name])).stdout, stdout);
      assert.ok(
        stdout.split('\n').every((line) => line.length <= 120),
        stdout,
      );
      assert.equal(stderr, '');
    });
  }

  test('run --help does not start a run', async () => {
    const env = { ETCDCTL_ENDPOINTS: 'nonsense', BACKUP_STORE: 'nonsense' };
    await runExpecting(0, ['run', '--help'], env);
  });
});

for (const argument of ['--version', 'version']) {
  test(`${argument} prints the version alone`, async () => {
    const { stdout, stderr } = await runExpecting(0, [argument]);
    assert.equal(stdout, `${packageJson.version}\n`);
    assert.equal(stderr, '');
  });
}

test('an unknown command exits with 2, and prints the overview only on standard error', async () => {
  const { stdout, stderr } = await runExpecting(2, ['snapshot']);
  await assert.rejects(parseArguments(['-o', 'json']), { errorCode: 'argument-invalid' });
  assert.equal(stdout, '');
  assert.match(stderr, /^etcd-upkeep: .*"snapshot".*\n\nUsage: [^]*\n  verify /);
});

const STORE = join(locateRelease('5b24b2d'), 'store');

async function parseLine(line: string, env: Record<string, string> = {}, ...paths: string[]) {
  const { name, args } = findCommand(COMMANDS, [...line.split(' '), ...paths]);
  const invocation = await parseInvocation(COMMANDS, name, args, env);
  assert.ok('command' in invocation);
  return { name, ...invocation };
}

test('every command that reads settings has flags', async () => {
  assert.deepEqual(
    [...(await loadCommands(COMMANDS))].flatMap(([name, { flags }]) => (flags ? [] : name)),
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
    const invocation = await parseLine(line, given);
    assert.deepEqual([invocation.name, invocation.env], [name, { ...given, ...env }]);
  });
}

const REFUSED = [
  '',
  'toString',
  'run now',
  'run -o json',
  'list --none',
  'list -x',
  'list -o',
  'list -o yaml',
  'list -o html',
  'list --last 3',
  'history -o yaml',
  'history --last 0',
  'history --last 401',
  'history --last 3x',
  'usage --top 0',
  'list --top 3',
  'list --receipt x',
  'verify a b',
  'delete',
  'fetch latest',
  'fetch latest a b',
  'fetch latest f --receipt ./f',
  'restore --into=a --into=b',
  'diff latest',
  'diff latest a',
  'diff a b --top 0',
  'verify --all',
  'drill --watch done',
  'drill latest --receipt r',
  '--dry-run delete a',
  'restore --dry-run=true',
  'delete a --dryrun',
  'list --endpoints a:1',
  '--dry-run=client',
  '--dry-run false',
  '--dry-run stauts',
  '--endpoints=',
  '--cluster=""',
  '--cluster status',
  '--cluster --dry-run',
  'run --store copy',
  'list --store cpy',
  '--dryrun',
  '--ca-cert x status',
  'status -w json',
  '--cluster-name x',
  '--keep-last 3',
  '--keep-dayly=3',
  '--user root:secret status',
  '--password secret',
  '--compaction-retention=1h',
  '--auto-compaction-retention=1h',
  '--no-defrag',
  'list --region x',
  '--insecure-skip-tls-verify',
  '--frobnicate',
];
test('an invalid command line is refused with the reason and the usage, and without a password', async (t) => {
  const messages: string[] = [];
  for (const line of REFUSED) {
    const parsing = parseLine(line);
    await assert.rejects(parsing, { kind: 'configuration', errorCode: 'argument-invalid' }, line);
    const message = await parsing.then(String, formatError);
    assert.doesNotMatch(message, /secret/, line);
    if (line !== '--cluster status') assert.match(message, /\nUsage: etcd-upkeep/, line);
    messages.push(`${line}\n  ${message.split('\n\n')[0]}`);
  }
  t.assert.snapshot(messages.join('\n'));
});

test('an unknown flag that is spelt like a variable names that variable', async () => {
  for (const name of Object.keys(OWN_VARIABLES).filter((one) => !['DRY_RUN', 'KUBECONFIG'].includes(one))) {
    const flag = `--${name.toLowerCase().replaceAll('_', '-')}`;
    await assert.rejects(parseLine(`${flag}=1`), { message: new RegExp(`^.*\\b${name}\\b`) });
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
  assert.equal((await parseLine('list --store', env, STORE)).storeChoice, 'copy');
  assert.equal((await parseLine('run --store /other', env)).env['BACKUP_COPY_STORE'], STORE);
});

test('delete changes nothing with --dry-run, and warns that it ignores DRY_RUN', async () => {
  await using store = await scratchFolder('store');
  await cp(STORE, store.path, { recursive: true });
  const before = await readdir(store.path, { recursive: true });
  const { backups } = JSON.parse((await runInProcess(['list', '--store', store.path, '-o', 'json'])).stdout);
  const args = ['delete', backups.at(-1).name, '--store', store.path];
  assert.equal((await runInProcess([...args, '--yes', '--dry-run'])).code, 2);
  assert.match((await runInProcess(args, { DRY_RUN: 'true' })).stderr, /DRY_RUN.*\[config-suspicious\]/);
  assert.deepEqual(await readdir(store.path, { recursive: true }), before);
});

test('an error about a value names the flag, and the variable if that was used', async () => {
  const env = { ETCDCTL_CACERT: '/missing/ca.crt' };
  const { code, stderr } = await runInProcess(['status', '--endpoints=ftp://a:1', '--cluster', 'a/b'], env);
  assert.equal(code, 2);
  for (const name of ['--endpoints', '--cluster', 'ETCDCTL_CACERT'])
    assert.match(stderr, new RegExp(`^${name} `, 'm'));
  assert.match((await runInProcess(['list', '--store', 'ftp://a'])).stderr, /^--store .*"ftp:\/\/a"/m);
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
  assert.match(stdout, /none, zstd/);
  assert.match(stdout, /^AWS_REGION$/m);
  assert.doesNotMatch(stdout, /docs\/|\*\/|^.{81}/m);
});
