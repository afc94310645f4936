import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMMANDS } from '../../../src/cli.ts';
import { parseInvocation } from '../../../src/cli/arguments.ts';
import { parseHost } from '../../../src/restore/cluster/peers.ts';
import { createUnprovisionedMember } from '../../../src/restore/host/find-control-plane.ts';
import { decodeTicket } from '../../../src/restore/ticket.ts';

const read = async (...args: string[]) => Object(await parseInvocation(COMMANDS, 'restore', args)).args;

test('--before takes the times that list and the names of backups show', async () => {
  for (const time of [
    '2026-12-22T14:30',
    '2026-12-22 14:30:00 UTC',
    '20261222T143000Z',
    '2026-12-22T15:30+01:00',
  ])
    assert.equal((await read('--before', time)).before.toISOString(), '2026-12-22T14:30:00.000Z', time);
  assert.equal((await read('--before=2026-12-22')).before.toISOString(), '2026-12-22T00:00:00.000Z');
  for (const time of ['', 'yesterday', '1', '22.12.2026', '2026-02-30', '2026-13-01', '2026-12-22T25:00'])
    await assert.rejects(read(`--before=${time}`), { errorCode: 'argument-invalid' }, time);
});

test('the host of --join is optional, and is no backup', async () => {
  for (const args of [['--join', 'cp-1'], ['--join=cp-1'], ['--join', '--yes', 'cp-1']])
    assert.partialDeepStrictEqual(await read(...args), { join: true, host: 'cp-1', which: undefined });
  assert.equal((await read('--join')).host, undefined);
});

test('arguments that contradict each other are refused with exit code 2', async () => {
  for (const line of [
    'latest --from-member',
    'latest --before=2026-12-22',
    '--join --from-member',
    '--join --undo',
    '--from-member --into=out',
    'latest --undo',
    'latest --ticket=t',
    '--into out --undo',
    '--undo --accept',
    '--undo --ticket=t',
    '--into=out --ticket=t',
    '--into=out --initial-cluster=a=http://a:2380',
    '--into=a --into=b',
    '--before=2026-12-22 --before=2026-12-23',
  ])
    await assert.rejects(read(...line.split(' ')), { kind: 'configuration' }, line);
});

test('a superfluous flag causes one warning that names it', async () => {
  for (const line of [
    'restore latest --into=out --start',
    'restore --into=out --accept',
    'restore --into=out --root=/host',
    'restore --undo --start',
    ...['--undo', '--join', '--from-member', '--ticket=t'].map(
      (flag) => `restore ${flag} --initial-cluster=a=http://a:2380`,
    ),
    'fleet --max-age=1h --max-age=26h',
  ]) {
    const [name = '', ...args] = line.split(' ');
    const { warnings } = Object(await parseInvocation(COMMANDS, name, args));
    assert.equal(warnings.length, 1, line);
    assert.ok(warnings[0].startsWith(args.at(-1)?.split('=')[0]), line);
  }
});

test("a host gets the scheme and the port of this member's peer URL", () => {
  const member = createUnprovisionedMember({ name: 'cp-2', address: '10.0.0.2' });
  for (const [host, url] of Object.entries({
    'cp-1': 'https://cp-1:2380',
    '10.0.0.1:12380': 'https://10.0.0.1:12380',
    'fd00::1': 'https://[fd00::1]:2380',
    'http://[fd00::1]:2380/': 'http://[fd00::1]:2380',
  }))
    assert.deepEqual(parseHost(host, member).peerUrls, [url]);
  for (const host of ['', 'root@cp-1', '/var/restore/snapshot.db', 'cp 1', '10.0.0.2'])
    assert.throws(() => parseHost(host, member), { errorCode: 'argument-invalid' }, host);
});

test('an incomplete ticket is refused', () => {
  for (const text of ['{"format":2,"backup":"na', '{"format":2,"backup":"name"}'])
    assert.throws(() => decodeTicket(btoa(text)), { errorCode: 'argument-invalid' }, text);
});
