import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { type Damage, DAMAGES, editFile, PAGE_BYTES } from './damages.ts';
import { countWrites, cutPower, judge, LOOKS_INTACT, takeProposal, WRITES } from './power-cut.ts';

// Real etcd judges each damage, and the operator takes the first proposal.

const ALL = { source: 'member', writes: WRITES.all };
const DATABASE = { source: 'database', writes: WRITES.database };
const EARLIER = { source: 'database', writes: WRITES.earlier };
const BACKUP = { source: 'backup', writes: WRITES.backup };

/** The damages, the result, and the result on 3.7 if that differs: it needs no `.snap`. */
const ROWS: [(keyof typeof DAMAGES)[], typeof ALL, typeof ALL?][] = [
  [['db missing'], BACKUP],
  [['db empty'], BACKUP],
  [['db cut short'], BACKUP],
  [['db stale'], ALL],
  [['db with a page referenced twice'], BACKUP],
  [['db with an altered meta page'], ALL],
  [['db received, but not installed'], ALL],
  [['WAL missing'], DATABASE],
  [['WAL empty'], DATABASE],
  [['WAL cut short'], DATABASE],
  [['WAL stale'], DATABASE],
  [['WAL altered'], DATABASE],
  [['WAL with a torn last record'], ALL],
  [['WAL with an empty next segment'], ALL],
  [['first WAL segment cut short'], ALL],
  [['first WAL segment altered'], ALL],
  [['.snap missing'], ALL],
  [['.snap stale'], ALL],
  // etcd deletes old segments, so these are the rows of a cluster that has run for a while.
  [['first WAL segment missing', 'db stale'], ALL],
  [['first WAL segment missing', '.snap missing'], DATABASE, ALL],
  [['first WAL segment missing', '.snap empty'], DATABASE, ALL],
  [['first WAL segment missing', '.snap cut short'], DATABASE, ALL],
  [['first WAL segment missing', '.snap altered', 'db stale'], EARLIER, ALL],
];
/** etcd starts on these, and serves only a part of its keys. */
const LOST_PAGES = [
  'db without its first page',
  'db without pages in the middle',
  'db without its last pages',
] as const;

const readPage = (bytes: Buffer, page: number) => bytes.subarray(page * PAGE_BYTES, (page + 1) * PAGE_BYTES);

/** Lists the pages of the earlier database that have changed since. */
async function listChangedPages({ reset }: Awaited<ReturnType<typeof cutPower>>): Promise<number[]> {
  let changed: number[] = [];
  await reset(async (member, earlier) => {
    const [old, bytes] = [await readFile(join(earlier, 'snap/db')), await readFile(join(member, 'snap/db'))];
    changed = Array.from({ length: old.length / PAGE_BYTES }, (_, page) => page).filter(
      (page) => readPage(old, page).some(Boolean) && !readPage(old, page).equals(readPage(bytes, page)),
    );
  });
  assert.ok(changed.length > 2);
  return changed;
}

const revertPage =
  (page: number): Damage =>
  async (member, earlier) => {
    const old = await readFile(join(earlier, 'snap/db'));
    await editFile(join(member, 'snap/db'), (bytes) => readPage(old, page).copy(bytes, page * PAGE_BYTES));
  };

async function recover({ node, reset }: Awaited<ReturnType<typeof cutPower>>, damages: Damage[]) {
  await reset(...damages);
  const verdict = await judge(node);
  const byItself = verdict === 'works' ? await countWrites(node) : 0;
  // Then kubelet is down instead.
  if (verdict === 'works') await reset(...damages);
  const { output, ...result } = await takeProposal(node);
  if (verdict !== 'works') assert.ok(!output.includes(LOOKS_INTACT), output);
  return { ...result, verdict, byItself, looksIntact: output.includes(LOOKS_INTACT) };
}

describe('the first proposal after a power cut', { concurrency: true }, () => {
  for (const version of ['3.5', '3.6', '3.7'] as const)
    test(`etcd ${version}`, { concurrency: 1 }, async (t) => {
      await using cut = await cutPower({ version, hasTwoSegments: true });
      for (const [names, usual, newest = usual] of ROWS)
        await t.test(`${version}: ${names.join(', and ')}`, async () => {
          const { source, writes, verdict, looksIntact } = await recover(
            cut,
            names.map((name) => DAMAGES[name]),
          );
          assert.deepEqual({ source, writes }, version === '3.7' ? newest : usual);
          assert.equal(looksIntact, verdict === 'works');
        });

      for (const name of LOST_PAGES)
        await t.test(`${version}: ${name}`, async () => {
          assert.partialDeepStrictEqual(await recover(cut, [DAMAGES[name]]), {
            ...BACKUP,
            verdict: 'works',
            looksIntact: false,
          });
        });

      for (const page of await listChangedPages(cut))
        await t.test(`${version}: the earlier page ${page}`, async (row) => {
          const result = await recover(cut, [revertPage(page)]);
          row.diagnostic(JSON.stringify(result));
          assert.ok(
            result.writes >= Math.max(WRITES.backup, result.source === 'backup' ? 0 : result.byItself),
          );
        });
    });
});
