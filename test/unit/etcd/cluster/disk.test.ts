import assert from 'node:assert/strict';
import { chmod, mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { findDisk, findLocalMember, parseWalIdentity } from '../../../../src/etcd/cluster/disk.ts';
import { fakeMember } from '../../../support/etcd/cluster-status.ts';
import { scratchFolder } from '../../../support/util/scratch-folder.ts';

/** The first 96 bytes of a WAL that etcd 3.7 wrote; 3.4 writes the same. */
const LOG = Buffer.from(
  '04000000000000840804100000000000' +
    '200000000000000008011088' +
    '82a19f061a160889e1bfa38da4b2a5cc0110ead6d39eefc5e988a501' +
    '0e00000000000082080510b0a8ef8a081a0408001000000075000000000000830802108ca589a807',
  'hex',
);
const OWNER = { memberId: 'cc4ac920d46ff089', clusterId: 'a511a62ef3d4eb6a' };

describe("the owner of etcd's data", () => {
  test('the owner of a data directory is read from the first WAL records', () =>
    assert.deepEqual(parseWalIdentity(LOG), OWNER));

  test('the owner of a data directory is unknown if the WAL is truncated, empty or invalid', () => {
    const others = [LOG.subarray(0, 30), Buffer.alloc(0), Buffer.alloc(4096), Buffer.alloc(4096, 0xff)];
    for (const head of others) assert.equal(parseWalIdentity(head), undefined);
  });
});

/** Creates the files that a run reads in a data directory. */
async function dataDir(path: string, log = LOG): Promise<string> {
  await mkdir(join(path, 'member', 'snap'), { recursive: true });
  await mkdir(join(path, 'member', 'wal'));
  await writeFile(join(path, 'member', 'wal', '0000000000000000-0000000000000000.wal'), log);
  return path;
}

describe('ETCD_DATA_DIR', () => {
  const client = { id: OWNER.clusterId, members: [{ ...fakeMember('a'), id: OWNER.memberId }] };

  test('ETCD_DATA_DIR gives the free space of one member', async () => {
    await using folder = await scratchFolder('data');
    const warnings: string[] = [];
    const disk = await findDisk(await dataDir(folder.path), client, warnings);
    assert.equal(disk?.memberId, OWNER.memberId);
    assert.ok(disk.free > 0);
    assert.deepEqual(warnings, []);
  });

  test('ETCD_DATA_DIR without a WAL is measured if it has a database', async () => {
    await using folder = await scratchFolder('data');
    const path = await dataDir(folder.path);
    await rm(join(path, 'member', 'wal'), { recursive: true });
    assert.equal(await findDisk(path, client, []), undefined);
    await writeFile(join(path, 'member', 'snap', 'db'), '');
    assert.equal((await findDisk(path, client, []))?.memberId, OWNER.memberId);
    const unowned = await findDisk(path, { ...client, members: [fakeMember('a'), fakeMember('b')] }, []);
    assert.ok(unowned && unowned.free > 0 && unowned.memberId === undefined);
  });

  test('ETCD_DATA_DIR is measured even if this user cannot enter it', async () => {
    await using folder = await scratchFolder('data');
    const path = await dataDir(join(folder.path, 'etcd'));
    await chmod(folder.path, 0o755);
    await chmod(path, 0);
    const user = process.geteuid?.();
    if (user === 0) process.seteuid?.(65_532);
    const disk = await findDisk(path, client, []);
    if (user === 0) process.seteuid?.(0);
    await chmod(path, 0o700);
    assert.equal(disk?.folder, path);
    assert.ok(disk.free > 0);
  });

  test('a wrong ETCD_DATA_DIR causes a warning', async () => {
    await using folder = await scratchFolder('data');
    const path = await dataDir(folder.path);
    const wrong: [path: string, members: typeof client, why: RegExp][] = [
      [path, { ...client, id: 'c1' }, /it belongs to member cc4ac920d46ff089 of cluster a511a62ef3d4eb6a/],
      [path, { ...client, members: [fakeMember('b')] }, /it belongs to member cc4ac920d46ff089/],
      [join(path, 'none'), client, /ENOENT/],
      [`${path}\0`, client, /null bytes/],
    ];
    for (const [given, cluster, why] of wrong) {
      const warnings: string[] = [];
      assert.equal(await findDisk(given, cluster, warnings), undefined);
      assert.match(warnings.join(), why);
      assert.match(warnings.join(), /^the free space of etcd's disk is not known/);
    }
  });
});

test('the member on this machine is the only one that advertises one of its addresses', () => {
  const rest = { netmask: '', mac: '', cidr: null, family: 'IPv4' } as const;
  const interfaces = [
    { ...rest, address: '127.0.0.1', internal: true },
    { ...rest, address: '192.0.2.1', internal: false },
    { ...rest, address: '2001:db8::1', internal: false },
  ];
  const find = (...hosts: string[]): string | undefined =>
    findLocalMember(
      hosts.map((host, index) => ({ id: String(index), clientUrls: [`https://${host}:2379`] })),
      interfaces,
    );
  assert.equal(find('192.0.2.2', '192.0.2.1'), '1');
  assert.equal(find('[2001:db8::1]', '[2001:db8::2]'), '0');
  assert.equal(find('127.0.0.1', 'etcd-1'), undefined);
  assert.equal(find('192.0.2.1', '192.0.2.1'), undefined);
});
