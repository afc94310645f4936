import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test, describe } from 'node:test';
import type { Code } from '../../../src/codes.ts';
import {
  compactedTooFarError,
  findIncomparableError,
  restoredBetweenError,
  tooManyKeysError,
} from '../../../src/commands/diff.ts';
import { describeDifferences } from '../../../src/drill/compare.ts';
import type { ResourceCheck } from '../../../src/drill/objects.ts';
import { type Failure, toExitCode } from '../../../src/errors.ts';
import { fakeManifest, putFakeBackups } from '../../support/backups/fake-manifests.ts';
import { buildManifest } from '../../support/backups/sample-manifest.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { getPrintedCode, assertCommandEnded } from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { DAY_MS } from '../../support/util/units.ts';

const store = await scratchFolder('store');
after(() => store[Symbol.asyncDispose]());
const noon = Date.parse('2026-01-15T12:00:00Z');
const manifests = [
  fakeManifest({ at: Date.now() + 9 * DAY_MS }),
  fakeManifest({ at: noon + 1000, rescue: true }),
  fakeManifest({ at: noon }),
  fakeManifest({ at: noon - 1000 }),
  fakeManifest({ at: noon - DAY_MS, hold: 'before the upgrade' }),
  fakeManifest({ at: noon - 2 * DAY_MS }),
  fakeManifest({ at: noon - 3 * DAY_MS }),
];
const cluster = manifests[0]?.cluster ?? assert.fail();
manifests.push(fakeManifest({ at: noon - 4 * DAY_MS, cluster: { ...cluster, id: 'abc' } }));
await putFakeBackups(join(store.path, cluster.name), manifests);
const url = `file://${store.path}`;

async function listKeptBy(env: Record<string, string>, ...args: string[]): Promise<string> {
  const { code, stdout } = await runInProcess(['list', '-o', 'wide', ...args], { BACKUP_STORE: url, ...env });
  assert.equal(code, 0);
  const [head = '', ...rows] = stdout.split('\n').slice(0, manifests.length + 1);
  return rows.map((row) => row.slice(head.indexOf('KEPT BY'))).join(' ');
}

test('list -o wide shows the rules that keep each backup', async () => {
  assert.equal(
    await listKeptBy({ BACKUP_KEEP_LAST: '1', BACKUP_KEEP_DAILY: '2' }),
    'future rescue last,daily none hold daily none ignored',
  );
  assert.equal(await listKeptBy({ BACKUP_KEEP_LAST: '0' }), 'future rescue all all hold all all ignored');
});

test('list -o wide applies the rules of the second store to the second store', async () => {
  const env = { BACKUP_STORE: `${url}/other`, BACKUP_COPY_STORE: url, BACKUP_COPY_KEEP_LAST: '2' };
  assert.equal(await listKeptBy(env, '--store', 'copy'), 'future rescue last last hold none none ignored');
});

test('an invalid rule does not prevent the listing', async () => {
  assert.equal(await listKeptBy({ BACKUP_KEEP_LAST: 'many' }), '- - - - - - - -');
});

const NIGHT = '2026-11-21T02:17:00.000Z';
const NEXT = '2026-11-22T02:17:00.000Z';

/** Creates the manifest of a backup of one cluster. */
const createManifest = (startedAt: string, revision: number, raftTerm = 3, id = '5cb4cc4d2c7d2c3a') =>
  buildManifest({ name: `${revision}.db`, startedAt, revision, raftTerm, cluster: { name: 'prod', id } });

describe('the comparison of manifests in diff', () => {
  const first = createManifest(NIGHT, 1000);

  test('diff accepts backups of one cluster, even if nothing was written or the clock went back', () => {
    for (const newer of [
      createManifest(NEXT, 2000),
      createManifest(NEXT, 1000, 4),
      createManifest('2026-11-20T02:17:00.000Z', 900_000),
    ])
      assert.equal(findIncomparableError(first, newer), undefined);
  });

  test('diff exits with 2 if other backups must be named, and with 4 if the comparison is impossible', (t) => {
    const next = createManifest(NEXT, 2000);
    const refusals: [Failure | undefined, exitCode: number, Code][] = [
      [findIncomparableError(next, first), 2, 'argument-invalid'],
      [findIncomparableError(first, createManifest(NEXT, 999)), 2, 'backups-incomparable'],
      [findIncomparableError(first, createManifest(NEXT, 2000, 2)), 2, 'backups-incomparable'],
      [findIncomparableError(first, createManifest(NEXT, 10 ** 12)), 2, 'backups-incomparable'],
      [
        findIncomparableError(createManifest(NEXT, 2000, 3, '0123456789abcdef'), first),
        2,
        'backups-incomparable',
      ],
      [restoredBetweenError(first, next, 900), 2, 'backups-incomparable'],
      [compactedTooFarError(first, 1001), 4, 'backups-incomparable'],
      [tooManyKeysError(), 4, 'backup-too-large'],
    ];
    for (const [failure, ...codes] of refusals)
      assert.deepEqual([toExitCode(failure), failure?.errorCode], codes);
    t.assert.snapshot(refusals.map(([failure]) => failure?.message).join('\n'));
  });
});

const unreadable = (resource: string, count: number, name = 'n'.repeat(250)): ResourceCheck => ({
  resource,
  stored: count,
  result: 'differs',
  reason: `${count} of ${count} are unreadable: default/${name}: no matching key was found`,
  unreadable: {
    count,
    names: Array.from({ length: Math.min(count, 50) }, (_, at) => `default/${name}-${at}`),
    reason: '',
  },
});

test('the drill error for lost encryption keys names Secrets first, and fits into what kubelet keeps', () => {
  const resources = [
    ...Array.from({ length: 60 }, (_, at) => unreadable(`aaa${at}.example.com`, 700)),
    unreadable('secrets', 2, 'db'),
    { resource: 'pods', stored: 1, served: 1, result: 'same' } satisfies ResourceCheck,
  ];
  const message = describeDifferences({ version: 'v1.36.3', resources, secretsRead: 0 });
  assert.match(message, /^secrets: .*default\/db-0, default\/db-1.*aaa0.*\b58\b/);
  assert.ok(Buffer.byteLength(message) < 1400, String(Buffer.byteLength(message)));
});

const ENCRYPTION = `kind: EncryptionConfiguration
apiVersion: apiserver.config.k8s.io/v1
resources:
- resources: [secrets]
  providers: [identity: {}]
`;

test('apiserver refuses a missing directory and an unusable EncryptionConfiguration, and reads one in UTF-16', async (t) => {
  await using scratch = await scratchFolder('apiserver');
  const file = join(scratch.path, 'enc.yaml');
  const args = ['apiserver', scratch.path, '--encryption-provider-config', file];
  const results = [await runInProcess(['apiserver', join(scratch.path, 'none')]), await runInProcess(args)];
  await writeFile(file, 'kind: Secret');
  results.push(await runInProcess(args));
  for (const result of results)
    assert.deepEqual([result.code, result.stdout, getPrintedCode(result)], [2, '', 'file-unusable']);
  t.assert.snapshot(results.map(({ stderr }) => stderr.replaceAll(scratch.path, 'DIR')).join(''));
  await writeFile(file, Buffer.from(`\u{feff}${ENCRYPTION}`, 'utf16le'));
  assertCommandEnded(await runInProcess(args), 0);
});
