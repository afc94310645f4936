import assert from 'node:assert/strict';
import { appendFile, cp, mkdir, rm, symlink, truncate, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { findServiceSettings } from '../../../src/node/service-settings.ts';
import { readReleaseSettings, readUserSettings, USER_SETTINGS } from '../../../src/node/settings.ts';
import { readIfExists } from '../../../src/util/fs.ts';
import { PLAIN, RELEASED_STORE } from '../../support/backups/released-store.ts';
import { listFields } from '../../support/contract/contract.ts';
import { runInProcess } from '../../support/process/in-process-command.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { MIB } from '../../support/util/units.ts';

// Settings and manifests that a command finds by itself are read only from regular files of limited size.

type Create = (path: string) => Promise<unknown>;

const REFUSED: Record<string, Create> = {
  'a FIFO': (path) => runProgram('mkfifo', [path]),
  'a device': (path) => symlink('/dev/zero', path),
  'a huge file': (path) => writeFile(path, '').then(() => truncate(path, 300 * MIB)),
};
const UNUSABLE = { kind: 'configuration', errorCode: 'file-unusable' };

const PLACED = 'etc/etcd-upkeep-node';
const RELEASE_FILES = {
  'run-1': JSON.stringify({ process: { args: ['--env-file=/guard.env', 'guard'] } }),
  'guard.env': '',
  [`${PLACED}/settings.json`]: JSON.stringify({ env: {}, mounts: {} }),
  [`${PLACED}/env`]: '',
};

/** Creates a node with the settings of a guard and of place.sh, and lets `create` add or replace one file. */
async function createNode(t: TestContext, file: string, create: Create) {
  const folder = await scratchFolder('node');
  t.after(() => folder[Symbol.asyncDispose]());
  const root = folder.path;
  for (const [name, text] of Object.entries({ ...RELEASE_FILES, [file]: '' })) {
    const path = join(root, name);
    await mkdir(dirname(path), { recursive: true });
    await (name === file ? create(path) : writeFile(path, text));
  }
  return { root, path: join(root, file) };
}

/** Verifies a stored backup by its path, after a change to its manifest. */
async function verifyByPath(change: Create): Promise<string[]> {
  await using store = await scratchFolder('store');
  await cp(RELEASED_STORE, store.path, { recursive: true });
  const path = join(store.path, 'prod', PLAIN);
  await change(`${path}.json`);
  const { code, stdout, stderr } = await runInProcess(['verify', path, '-o', 'json']);
  assert.equal(code, 0, stderr);
  return listFields(JSON.parse(stdout));
}

for (const [kind, create] of Object.entries(REFUSED)) {
  test(`${kind} is refused as settings of the operator, the service or the node`, async (t) => {
    const { root, path } = await createNode(t, USER_SETTINGS, create);
    await assert.rejects(readUserSettings(root, assert.fail), UNUSABLE);
    await assert.rejects(readIfExists(path), UNUSABLE);
    assert.equal((await findServiceSettings({}, path))?.failure?.errorCode, UNUSABLE.errorCode);
  });

  test(`a release's settings are skipped with a note if one of their files is ${kind}`, async (t) => {
    for (const file of Object.keys(RELEASE_FILES)) {
      const { root, path } = await createNode(t, file, create);
      const notes: string[] = [];
      const found = await readReleaseSettings(root, root, (text) => notes.push(text));
      assertMentions(notes.join(), path);
      assert.deepEqual(
        found.map(({ isGuard }) => isGuard),
        [file.startsWith(PLACED)],
        file,
      );
    }
  });

  test(`a backup whose manifest is ${kind} is verified like one without a manifest`, async () =>
    assert.deepEqual(
      await verifyByPath((path) => rm(path).then(() => create(path))),
      await verifyByPath(rm),
    ));
}

test('a node without place.sh, or with the spec of a removed container, gets no note', async (t) => {
  const { root } = await createNode(t, 'run-2', (path) => writeFile(path, ''));
  await rm(join(root, PLACED), { recursive: true });
  assert.equal((await readReleaseSettings(root, root, assert.fail)).length, 1);
});

test('a manifest of almost 1 MiB is used', async () =>
  assert.notDeepEqual(
    await verifyByPath((path) => appendFile(path, ' '.repeat(MIB - 20_000))),
    await verifyByPath(rm),
  ));

test('settings are read through a symlink', async (t) => {
  const { root, path } = await createNode(t, USER_SETTINGS, (link) => symlink('env.real', link));
  await writeFile(`${path}.real`, 'CLUSTER_NAME=prod');
  assert.deepEqual(await readUserSettings(root, assert.fail), { CLUSTER_NAME: 'prod' });
  assert.partialDeepStrictEqual(await findServiceSettings({}, path), { env: { CLUSTER_NAME: 'prod' } });
});

test('a link to /dev/null is an empty file of settings', async (t) => {
  const { root, path } = await createNode(t, USER_SETTINGS, (link) => symlink('/dev/null', link));
  assert.deepEqual(await readUserSettings(root, assert.fail), {});
  assert.equal(await readIfExists(path), '');
  const empty = await findServiceSettings({}, join(root, 'guard.env'));
  assert.deepEqual(await findServiceSettings({}, path), { ...empty, path });
});

test('the service has no settings if its file is missing or a directory', async (t) => {
  const { path } = await createNode(t, 'directory', mkdir);
  for (const one of [path, join(path, 'missing')])
    assert.equal(await findServiceSettings({}, one), undefined);
});
