import assert from 'node:assert/strict';
import { globSync } from 'node:fs';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { COMPARISON, parseNodeRecord } from '../../src/backup/loss/formats.ts';
import { readStoreKnowledge } from '../../src/backup/loss/gather.ts';
import { parseManifest } from '../../src/backup/manifest.ts';
import { COMMANDS } from '../../src/cli.ts';
import { loadCommands } from '../../src/cli/command.ts';
import { formatHelp, formatOverview } from '../../src/cli/help.ts';
import { isForCopy } from '../../src/config/stores/copy-environment.ts';
import { isKnown } from '../../src/config/variables.ts';
import { readJournal } from '../../src/restore/journal.ts';
import { decodeTicket } from '../../src/restore/ticket.ts';
import { openStore } from '../../src/storage/open.ts';
import { RELEASED_IDENTITY } from '../support/backups/released-store.ts';
import { CHART } from '../support/kubernetes/chart.ts';
import {
  assertStillOffered,
  listCommands,
  listKeys,
  listReleasesWith,
  locateRelease,
  parseHelp,
  RELEASED,
  readContract,
} from '../support/contract/contract.ts';
import { isCovered } from '../support/contract/samples.ts';
import { runCommand, runJson } from '../support/process/run-command.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';

// The part of the contract and the stored samples that needs no server. test/etcd and test/chart have the rest.

const values: object = parse(await readFile(join(CHART, 'values.yaml'), 'utf8'));
const commands = await loadCommands(COMMANDS);
const help = listCommands(formatOverview(commands)).flatMap((name) => {
  const command = commands.get(name);
  return command === undefined ? [] : parseHelp(name, formatHelp(name, command));
});

const contract = readContract();

test('the released variables are still known', () => {
  const known = contract.variables.filter((name) => isKnown(name) || isForCopy(name));
  assertStillOffered(contract.variables, known);
});

test('the released commands, flags, formats and exit codes are still in the help', () =>
  assertStillOffered(contract.help, help));

test('the released chart values still exist, including those of each alert', () =>
  assertStillOffered(contract.values, listKeys(values)));

test('a contract would record every command', () =>
  assert.deepEqual(listCommands(formatOverview(commands)), Object.keys(COMMANDS)));

test('a fact that is missing fails the contract, and a new one does not', () => {
  assert.throws(() => assertStillOffered(['list --output json', 'list'], ['list']), /list --output json$/);
  assertStillOffered(['list'], ['list', 'list --output wide']);
});

test('a sample of stored data is covered unless it adds a field, a kind of file or a format', async () => {
  const release = locateRelease('5b24b2d');
  for (const [suffix, content, expected] of [
    ['json', { format: 1, name: 'another' }, true],
    ['json', { format: 1, added: true }, false],
    ['json', { format: 2 }, false],
    ['added', {}, false],
  ] as const) {
    await using next = await scratchFolder('release');
    await cp(release, next.path, { recursive: true });
    await writeFile(
      join(next.path, `store/prod/20270101T000000Z-1.db.zst.${suffix}`),
      JSON.stringify(content),
    );
    assert.equal(isCovered(next.path, 'store', [release]), expected, JSON.stringify(content));
  }
});

for (const commit of listReleasesWith('store'))
  test(`backups of ${commit} still open, with their holds, releases, rescues and file archives`, async () => {
    const release = locateRelease(commit);
    const env = { BACKUP_STORE: `file://${release}/store`, BACKUP_AGE_IDENTITY_FILE: RELEASED_IDENTITY };
    const [listed, verified] = await Promise.all([runJson(['list'], env), runJson(['verify', 'all'], env)]);
    const backups: { keptBy?: unknown }[] = JSON.parse(await readFile(join(release, 'list.json'), 'utf8'));
    // What keeps a backup depends on today's date.
    for (const backup of backups) delete backup.keptBy;
    assert.partialDeepStrictEqual(listed.backups, backups);
    assert.deepEqual(
      verified.backups.map(({ whole }: { whole: boolean }) => whole),
      backups.map(() => true),
    );
  });

for (const commit of listReleasesWith('journal.json'))
  test(`the journal and the ticket of an unfinished restore by ${commit} still open`, async () => {
    const release = locateRelease(commit);
    await using data = await scratchFolder('data');
    await cp(join(release, 'journal.json'), join(data.path, 'restore/journal.json'));
    const stored = JSON.parse(await readFile(join(release, 'journal.json'), 'utf8'));
    assert.partialDeepStrictEqual(await readJournal(data.path), stored);
    assert.partialDeepStrictEqual(
      decodeTicket(await readFile(join(release, 'ticket.txt'), 'utf8')),
      stored.ticket,
    );
  });

test('replacesQuorum and isDatabaseAlone in a journal of c90521df still open', async () => {
  await using data = await scratchFolder('data');
  await cp(join(locateRelease('c90521df'), 'database-journal.json'), join(data.path, 'restore/journal.json'));
  assert.partialDeepStrictEqual(await readJournal(data.path), {
    replacesQuorum: false,
    isDatabaseAlone: true,
  });
});

type Listed = { name: string; held?: string; beforeSuspectedLoss?: true; keptBy: string[] };
const pickHold = ({ name, held, beforeSuspectedLoss, keptBy }: Listed) => [
  name,
  held,
  beforeSuspectedLoss,
  keptBy.includes('ignored'),
];

for (const [store, what] of [
  ['losses', 'loss holds, releases and lineage'],
  ['dismissed', 'dismissals'],
] as const)
  for (const commit of listReleasesWith(store))
    test(`the ${what} of ${commit} keep their meaning`, async () => {
      const release = locateRelease(commit);
      const stored: Listed[] = JSON.parse(await readFile(join(release, `${store}.json`), 'utf8'));
      const { backups } = await runJson(['list'], { BACKUP_STORE: `file://${release}/${store}` });
      assert.equal(stored.filter(({ held }) => held).length, 2);
      assert.deepEqual(backups.map(pickHold), stored.map(pickHold));
    });

test('the loss lists in all released manifests still open completely', async () => {
  const lengths: number[] = [];
  for (const file of globSync(join(RELEASED, '*/*/prod/*.{db,zst,age}.json'))) {
    const { comparison } = JSON.parse(await readFile(file, 'utf8'));
    if (comparison === undefined) continue;
    assert.deepEqual(COMPARISON.parse(comparison), comparison, file);
    lengths.push(comparison.losses.length);
  }
  assert.ok(Math.max(...lengths) >= 2);
});

for (const commit of listReleasesWith('records.json'))
  test(`the node's record of ${commit} still opens completely`, async () => {
    const records = JSON.parse(await readFile(join(locateRelease(commit), 'records.json'), 'utf8'));
    const record = records['etcd-upkeep/nodes/prod/cp-1'];
    assert.deepEqual(parseNodeRecord(JSON.stringify(record)), record);
  });

test('the counts of applications in a manifest of 112961fe still open', async () => {
  const store = join(locateRelease('112961fe'), 'applications');
  const [file = ''] = globSync(join(store, 'prod/*.json'));
  const { usage } = JSON.parse(await readFile(file, 'utf8'));
  assert.partialDeepStrictEqual(usage.applications, [{ resource: 'deployments', keys: 12 }]);
  assert.partialDeepStrictEqual(
    (await runJson(['usage', 'latest'], { BACKUP_STORE: store })).applications,
    usage.applications,
  );
});

test('deletedBytes in a manifest of 0.6.0 still opens', async () => {
  const [file = ''] = globSync(join(locateRelease('0.6.0'), 'deleted/prod/*.json'));
  const text = await readFile(file, 'utf8');
  const { deletedBytes } = JSON.parse(text).usage;
  assert.ok(deletedBytes > 0);
  assert.partialDeepStrictEqual(parseManifest(text), { value: { usage: { deletedBytes } } });
});

test('fleet reads the forecast and the age limit in a manifest of 0.6.1', async () => {
  const env = { BACKUP_STORE: join(locateRelease('0.6.1'), 'outlook') };
  // The exit code depends on the date.
  const { clusters } = JSON.parse((await runCommand(['fleet', '-o', 'json'], env)).stdout);
  assert.partialDeepStrictEqual(clusters, [{ daysUntilFull: 140.7, maxAgeSeconds: 170 * 3600 }]);
});

test('the odd member in a record of 0.6.3 still opens', async () => {
  const text = await readFile(join(locateRelease('0.6.3'), 'odd-record.json'), 'utf8');
  assert.deepEqual(parseNodeRecord(text), JSON.parse(text));
});

test("the cause of a rescue of 0.6.3 still opens, in a manifest and in a node's record", async () => {
  const [file = ''] = globSync(join(locateRelease('0.6.3'), 'rescue/prod/*.json'));
  assert.partialDeepStrictEqual(parseManifest(await readFile(file, 'utf8')), {
    value: { rescueCause: 'nearly-full' },
  });
  const record = await readFile(join(locateRelease('0.6.3'), 'rescue-record.json'), 'utf8');
  assert.partialDeepStrictEqual(parseNodeRecord(record), { rescue: { node: 'cp-1', cause: 'nearly-full' } });
});

test('every field of every released manifest still opens, including the clocks of 8238ff69', async () => {
  const files = globSync(join(RELEASED, '**/prod/*.{db,zst,age}.json'));
  assert.ok(files.some((file) => file.includes('8238ff69/clocks/')));
  for (const file of files) {
    const text = await readFile(file, 'utf8');
    assert.deepEqual(parseManifest(text), { ok: true, value: JSON.parse(text) }, file);
  }
});

test("fall, keptUntil and isCompactionDue of 4d324805 still open, in a store and in a node's record", async (t) => {
  const release = locateRelease('4d324805');
  const text = await readFile(join(release, 'limit-record.json'), 'utf8');
  const record = JSON.parse(text);
  const fall = { keys: 12, isApplicationsOnly: true };
  assert.partialDeepStrictEqual(record, {
    newest: { isCompactionDue: true },
    losses: [{ state: 'ended', fall, keptUntil: '2027-01-03T12:28:38.736Z' }],
  });
  assert.deepEqual(parseNodeRecord(text), record);

  // The loss check ignores backups from the future.
  t.mock.timers.enable({ apis: ['Date'], now: Date.parse(record.newest.startedAt) });
  const store = await openStore({ kind: 'file', directory: join(release, 'limit') }, 'prod', t.signal);
  const { backups, losses, holds } = await readStoreKnowledge({ store, cluster: 'prod' });
  assert.equal(backups[0]?.isCompactionDue, true);
  assert.deepEqual(losses, record.losses);
  assert.deepEqual(
    Array.from(holds.values(), (hold) => hold.fall),
    [fall, fall, fall],
  );
});
