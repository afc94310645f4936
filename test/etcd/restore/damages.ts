import assert from 'node:assert/strict';
import {
  copyFile,
  cp,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  symlink,
  truncate,
  writeFile,
} from 'node:fs/promises';
import { join } from 'node:path';
import { openDatabase } from '../../../src/bolt/database.ts';
import { BRANCH_PAGE } from '../../../src/bolt/file/layout.ts';
import { dropKeyPages } from '../../support/etcd/lost-data.ts';

/** What a power cut can do to the directory `member`. `earlier` is an older copy of it. */
export type Damage = (member: string, earlier: string) => Promise<unknown>;

export const PAGE_BYTES = 4096;
export const PREFIX = '/registry/configmaps/writes/';

export async function listFiles(member: string, suffix: '.wal' | '.snap'): Promise<string[]> {
  const directory = join(member, suffix.slice(1));
  const names = (await readdir(directory)).filter((name) => name.endsWith(suffix));
  return names.toSorted().map((name) => join(directory, name));
}

export async function editFile(path: string, edit: (bytes: Buffer) => unknown): Promise<void> {
  const bytes = await readFile(path);
  edit(bytes);
  await writeFile(path, bytes);
}

const flip = (bytes: Buffer, at: number) => bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
const db = (member: string): string => join(member, 'snap/db');
const findWal = async (member: string, position = -1) =>
  (await listFiles(member, '.wal')).at(position) ?? assert.fail();
const halve = async (path: string) => truncate(path, Math.floor((await stat(path)).size / 2));

const eachSnap =
  (harm: (path: string) => Promise<unknown>): Damage =>
  async (member) => {
    for (const path of await listFiles(member, '.snap')) await harm(path);
  };

const replaceChild =
  (position: number, choose: (bytes: Buffer, root: number) => bigint): Damage =>
  async (member) => {
    await using database = await openDatabase(db(member));
    const root = database.locateBucket('key') ?? assert.fail();
    await editFile(db(member), (bytes) => {
      assert.equal(bytes.readUInt16LE(root + 8), BRANCH_PAGE);
      const count = bytes.readUInt16LE(root + 10);
      bytes.writeBigUInt64LE(choose(bytes, root), root + 24 + 16 * ((count + position) % count));
    });
  };

/** Rewrites the root page of the keys without some of its children, as an older version of it would be. */
const dropChildren =
  (keep: (position: number, count: number) => boolean): Damage =>
  (member) =>
    dropKeyPages(db(member), keep);

export const DAMAGES = {
  'db missing': (member) => rm(db(member)),
  'db empty': (member) => truncate(db(member)),
  'db cut short': (member) => truncate(db(member), 8 * PAGE_BYTES),
  'db stale': (member, earlier) => copyFile(db(earlier), db(member)),
  'db with a page referenced twice': replaceChild(1, (bytes, root) => bytes.readBigUInt64LE(root + 24)),
  'db with a cycle': replaceChild(-1, (bytes, root) => bytes.readBigUInt64LE(root)),
  'db without pages in the middle': dropChildren((position, count) => position < 2 || position > count / 2),
  'db without its first page': dropChildren((position) => position > 0),
  'db without its last pages': dropChildren((position) => position < 2),
  'db with an altered meta page': (member) => editFile(db(member), (bytes) => flip(bytes, 40)),
  async 'db received, but not installed'(member, earlier) {
    const newest = (await listFiles(member, '.snap')).at(-1) ?? assert.fail();
    await rename(db(member), `${newest.replace(/\w{16}-(?=\w{16}\.snap$)/, '')}.db`);
    await copyFile(db(earlier), db(member));
  },

  'WAL missing': (member) => rm(join(member, 'wal'), { recursive: true }),
  'WAL empty': async (member) => truncate(await findWal(member)),
  async 'WAL cut short'(member) {
    const path = await findWal(member);
    await truncate(path, (await readFile(path)).indexOf(`${PREFIX}250`));
  },
  'WAL stale': async (member, earlier) => copyFile(await findWal(earlier), await findWal(member)),
  'WAL altered': async (member) =>
    editFile(await findWal(member), (bytes) => flip(bytes, bytes.lastIndexOf('/registry/'))),
  'WAL with a torn last record': async (member) =>
    editFile(await findWal(member), (bytes) => {
      let end = 0;
      while (bytes.readUInt32LE(end) > 0) end += 8 + Math.ceil(bytes.readUInt32LE(end) / 8) * 8;
      bytes.writeUInt32LE(2048, end);
      bytes.fill(8, end + 8, end + 100);
    }),
  'WAL with an empty next segment': (member) =>
    writeFile(join(member, 'wal/0000000000000002-0000000000001000.wal'), ''),
  async 'WAL unreadable'(member) {
    await rm(join(member, 'wal'), { recursive: true });
    await symlink('wal', join(member, 'wal'));
  },
  'first WAL segment missing': async (member) => rm(await findWal(member, 0)),
  'first WAL segment cut short': async (member) => halve(await findWal(member, 0)),
  'first WAL segment altered': async (member) =>
    editFile(await findWal(member, 0), (bytes) => flip(bytes, bytes.indexOf(PREFIX))),

  '.snap missing': eachSnap(rm),
  '.snap empty': eachSnap(truncate),
  '.snap cut short': eachSnap(halve),
  '.snap altered': eachSnap((path) => editFile(path, (bytes) => flip(bytes, 20))),
  async '.snap stale'(member, earlier) {
    await eachSnap(rm)(member, earlier);
    await cp(join(earlier, 'snap'), join(member, 'snap'), { recursive: true, force: false });
  },
} satisfies Record<string, Damage>;
