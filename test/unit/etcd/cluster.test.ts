import assert from 'node:assert/strict';
import { chmod, mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import {
  isBelow,
  getMinorVersion,
  parseVersion,
  explainDefragRefusal,
  canReportQuota,
  explainDefragRisk,
} from '../../../src/etcd/versions.ts';
import { parseWalIdentity } from '../../../src/etcd/cluster/data-directory.ts';
import { findDisk, findLocalMember } from '../../../src/etcd/cluster/disk.ts';
import { classifyAddresses } from '../../../src/etcd/cluster/addresses.ts';
import { listCodes, type Diagnostic } from '../../../src/errors.ts';
import { fakeMember } from '../../support/etcd/cluster-status.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { assertMentions } from '../../support/util/mentions.ts';

/** The etcd bugs that are reported for a version, or `fine` if there are none. */
function listBugs(version: string): string {
  const reasons = [explainDefragRefusal(version), explainDefragRisk(version)];
  const bugs = reasons.map((text) => (text === undefined ? [] : [/etcd#(\d+)/.exec(text)?.[1] ?? text]));
  const [refused = [], warned = []] = bugs;
  return (
    [...refused.map((bug) => `refused ${bug}`), ...warned.map((bug) => `warned ${bug}`)].join(', ') || 'fine'
  );
}

const VERSIONS = {
  'refused 11613': ['2.3.8', '3.2.32', '3.3.27'],
  'refused 11613, warned 20650': ['3.4.0-rc.4', '3.4.0', '3.4.3', '3.4.3+git'],
  'refused 14733, warned 20650': ['3.5.0-alpha.0', '3.5.0-rc.1', '3.5.0', '3.5.5'],
  'warned 20650': [
    '3.4.4',
    '3.4.23',
    '3.4.37',
    '3.5.6',
    '3.5.13-k3s1',
    '3.5.22',
    '3.6.0-rc.1',
    '3.6.0',
    '3.6.4',
  ],
  fine: ['3.4.38', '3.4.100', '3.5.23', '3.5.55', '3.6.5', '3.6.16', '3.7.0-alpha.0', '3.7.3', '4.0.0'],
};
for (const [expected, versions] of Object.entries(VERSIONS))
  for (const version of versions)
    test(`defragmentation of etcd ${version}: ${expected}`, () => assert.equal(listBugs(version), expected));

describe("the explanation of a version's risk", () => {
  test('the explanation names the risk, the bug and the version that fixes it', (t) =>
    t.assert.snapshot([...['3.4.3', '3.5.5'].map(explainDefragRefusal), explainDefragRisk('3.5.22')]));

  for (const text of ['', '3.6', 'v3.6.0', 'unknown', '3.x.1', '-3.6.0']) {
    test(`an unparsable version (${JSON.stringify(text)}) is quoted and refused`, () => {
      assert.equal(parseVersion(text), undefined);
      assertMentions(explainDefragRefusal(text), JSON.stringify(text));
      assert.equal(explainDefragRisk(text), undefined);
    });
  }
});

const isBelow369 = (text: string) => isBelow(parseVersion(text) ?? assert.fail(text), 3, 6, 9);

test('version components are compared numerically', () => {
  assert.deepEqual(parseVersion('3.10.2-rc.0'), { major: 3, minor: 10, patch: 2 });
  assert.deepEqual(['2.9.9', '3.5.10', '3.6.8'].map(isBelow369), [true, true, true]);
  assert.deepEqual(['3.6.9', '3.6.10', '3.10.0', '4.0.0'].map(isBelow369), [false, false, false, false]);
});

test('the minor version is what members differ in during an upgrade', () => {
  assert.deepEqual(['3.5.9', '3.6.0-rc.1', '3.10.0'].map(getMinorVersion), ['3.5', '3.6', '3.10']);
});

test('Status reports the correct quota from 3.6.6 on', () => {
  const correct = ['3.6.6', '3.6.16', '3.7.0', '4.0.0'];
  const wrong = ['', '3.4.38', '3.5.30', '3.6.0-rc.1', '3.6.0', '3.6.5'];
  assert.deepEqual(correct.filter(canReportQuota), correct);
  assert.deepEqual(wrong.filter(canReportQuota), []);
});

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
    const warnings: Diagnostic[] = [];
    const { disk } = await findDisk(await dataDir(folder.path), client, warnings);
    assert.equal(disk?.memberId, OWNER.memberId);
    assert.ok(disk.free > 0);
    assert.deepEqual(warnings, []);
  });

  test('ETCD_DATA_DIR without a WAL is measured if it has a database', async () => {
    await using folder = await scratchFolder('data');
    const path = await dataDir(folder.path);
    await rm(join(path, 'member', 'wal'), { recursive: true });
    assert.deepEqual(await findDisk(path, client, []), {});
    await writeFile(join(path, 'member', 'snap', 'db'), '');
    assert.equal((await findDisk(path, client, [])).disk?.memberId, OWNER.memberId);
    const { disk: unowned } = await findDisk(
      path,
      { ...client, members: [fakeMember('a'), fakeMember('b')] },
      [],
    );
    assert.ok(unowned && unowned.free > 0 && unowned.memberId === undefined);
  });

  test('ETCD_DATA_DIR is measured even if this user cannot enter it', async () => {
    await using folder = await scratchFolder('data');
    const path = await dataDir(join(folder.path, 'etcd'));
    await chmod(folder.path, 0o755);
    await chmod(path, 0);
    const user = process.geteuid?.();
    if (user === 0) process.seteuid?.(65_532);
    const { disk } = await findDisk(path, client, []);
    if (user === 0) process.seteuid?.(0);
    await chmod(path, 0o700);
    assert.equal(disk?.folder, path);
    assert.ok(disk.free > 0);
  });

  test('a wrong ETCD_DATA_DIR causes a warning', async () => {
    await using folder = await scratchFolder('data');
    const path = await dataDir(folder.path);
    const wrong: [path: string, members: typeof client, mentioned: string][] = [
      [path, { ...client, id: 'c1' }, OWNER.clusterId],
      [path, { ...client, members: [fakeMember('b')] }, OWNER.memberId],
      [join(path, 'none'), client, 'ENOENT'],
      [`${path}\0`, client, 'null bytes'],
    ];
    for (const [given, cluster, mentioned] of wrong) {
      const warnings: Diagnostic[] = [];
      assert.deepEqual(await findDisk(given, cluster, warnings), {});
      assert.deepEqual(listCodes(warnings), ['etcd-disk-unknown']);
      assertMentions(warnings[0]?.message, mentioned);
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

const TLS = ['https://etcd.example:2379'];
const PLAIN = ['http://etcd.example:2379'];
const classify = (given: readonly string[], ...clientUrls: string[]) =>
  classifyAddresses({ clientUrls }, given);

describe('with https endpoints', () => {
  test('an advertised plaintext address is reported and not used, however it is spelled', () => {
    const { endpoints, plain, refused } = classify(TLS, 'http://a:1', 'HTTP://A:1/', 'https://a:2');
    assert.deepEqual(
      { endpoints, plain, refused },
      { endpoints: ['https://a:2'], plain: ['http://a:1'], refused: [] },
    );
  });

  test('an address without a scheme is https', () => {
    assert.deepEqual(classify(TLS, 'a:1').endpoints, ['https://a:1']);
  });
});

test('with http endpoints, advertised https addresses are used too, and the default scheme is http', () => {
  assert.deepEqual(classify(PLAIN, 'a:1', 'https://a:1', 'http://a:2'), {
    endpoints: ['http://a:1', 'https://a:1', 'http://a:2'],
    plain: [],
    refused: [],
  });
});

test('different spellings of one address count as one address', () => {
  const spellings = [
    'https://Etcd:2379',
    'https://etcd:2379/',
    ' https://etcd:2379',
    'HTTPS://ETCD:2379',
    'etcd:2379',
  ];
  assert.deepEqual(classify(TLS, ...spellings).endpoints, ['https://etcd:2379']);
});

for (const text of [
  'dns:etcd:2379',
  'dns:///etcd:2379',
  'ipv4:127.0.0.1:2379',
  'ipv6:[::1]:2379',
  'unix:/run/etcd.sock',
  'unix:///run/etcd.sock',
  'unix-abstract:etcd',
  'xds:///etcd',
  'https://etcd:2379/path',
  'https://etcd',
  'https://user:secret@etcd:2379',
  'user:secret@etcd:2379',
  '',
]) {
  test(`the advertised address ${JSON.stringify(text)} is not used, and the reason is reported`, () => {
    for (const given of [TLS, PLAIN]) {
      const { endpoints, plain, refused } = classify(given, text);
      assert.deepEqual([endpoints, plain], [[], []]);
      assert.equal(refused.length, 1);
      assert.doesNotMatch(refused.join(), /secret/);
    }
  });
}

test('only eight of a hundred advertised addresses are used, and the rest are reported', () => {
  const many = Array.from({ length: 100 }, (_, index) => `https://a:${index + 1}`);
  const { endpoints, refused } = classify(TLS, ...many);
  assert.equal(endpoints.length, 8);
  assert.equal(refused.length, 1);
  assertMentions(refused[0], 92, 8);
});
