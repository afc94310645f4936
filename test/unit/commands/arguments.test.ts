import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import packageJson from '../../../package.json' with { type: 'json' };
import { COMMANDS } from '../../../src/cli.ts';
import { parseInvocation } from '../../../src/cli/arguments.ts';
import { loadCommands } from '../../../src/cli/command.ts';
import { toExitCode } from '../../../src/errors.ts';
import { type CommandResult, runInProcess } from '../../support/process/in-process-command.ts';

async function parse([name = '', ...args]: string[], table = COMMANDS) {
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
      assert.deepEqual((await parse(args)).args, call));
  }

  const wrong: [string[], RegExp][] = [
    [['runn'], /unknown command "runn"[^]*status[^]*fetch/],
    [[''], /unknown command ""/],
    [['-o', 'json'], /unknown command "-o"/],
    [['toString'], /unknown command "toString"/],
    [['run', 'now'], /run: unexpected argument "now"/],
    [['run', '-o', 'json'], /run has no option --output/],
    [['list', '--none'], /list: Unknown option '--none'/],
    [['list', '-x'], /list: Unknown option '-x'/],
    [['list', '-o'], /list: Option '-o, --output <value>' argument missing/],
    [['list', '-o', 'yaml'], /--output "yaml" should be table, wide or json/],
    [['list', '-o', 'html'], /--output "html" should be table, wide or json/],
    [['list', '--last', '3'], /list has no option --last/],
    [['history', '-o', 'yaml'], /--output "yaml" should be table, json or html/],
    [['history', '--last', '0'], /--last "0" should be an integer from 1 to 400/],
    [['history', '--last', '401'], /--last "401" should be/],
    [['history', '--last', '3x'], /--last "3x" should be/],
    [['usage', '--top', '0'], /usage: --top "0" should be an integer from 1 to 1000/],
    [['list', '--top', '3'], /list has no option --top/],
    [['list', '--receipt', 'x'], /list has no option --receipt/],
    [['verify', 'a', 'b'], /verify: unexpected argument "b"/],
    [['delete'], /delete needs an argument/],
    [['fetch', 'latest'], /fetch needs 2 arguments[^]*NAME\|latest FILE/],
    [['fetch', 'latest', 'a', 'b'], /unexpected argument "b"/],
    [['fetch', 'latest', 'f', '--receipt', './f'], /--receipt/],
    [['fleet', '--max-age=1h', '--max-age=26h'], /--max-age/],
    [['diff', 'latest'], /diff needs 2 arguments[^]*OLDER\|FILE NEWER\|latest/],
    [['diff', 'latest', 'a'], /latest can only be the second/],
    [['diff', 'a', 'b', '--top', '0'], /diff: --top "0" should be an integer from 1 to 1000000/],
    [['verify', '--all'], /verify has no option --all/],
    [['drill', '--watch', 'done'], /--receipt/],
    [['drill', 'latest', '--receipt', 'r'], /--receipt, not both/],
  ];
  for (const [args, words] of wrong) {
    test(`the arguments "${args.join(' ')}" are refused with the usage`, async () => {
      await assert.rejects(parse(args), (error: Error) => {
        assert.equal(toExitCode(error), 2);
        assert.match(error.message, words);
        assert.match(error.message, /\nUsage: etcd-upkeep/);
        return true;
      });
    });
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
  const choices = await Promise.all(calls.map(async (args) => (await parse(args)).storeChoice));
  assert.deepEqual(choices, ['first', 'copy', 'first-or-copy', 'first-or-copy', 'copy']);
});

test('a valid command line loads no other command', async () => {
  const table = { ...COMMANDS, other: () => assert.fail('another command was loaded') };
  await parse(['list', '-o', 'json'], table);
  assert.ok('help' in (await parseInvocation(table, 'list', ['--help'])));
});

test('an option name has the same type and short form in every command', async () => {
  const seen = new Map<string, string>();
  for (const { options } of (await loadCommands(COMMANDS)).values()) {
    for (const [name, { type, short }] of Object.entries(options)) {
      const form = `${type} ${short}`;
      assert.equal(form, seen.get(name) ?? form, name);
      seen.set(name, form);
    }
  }
});

/** Runs a command, and asserts its exit code. */
async function runExpecting(code: number, ...call: Parameters<typeof runInProcess>): Promise<CommandResult> {
  const result = await runInProcess(...call);
  assert.equal(result.code, code, result.stderr);
  return result;
}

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
  assert.equal(stdout, '');
  assert.match(stderr, /^etcd-upkeep: unknown command "snapshot"\n\nUsage: [^]*\n  verify /);
});
