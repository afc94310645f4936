import assert from 'node:assert/strict';
import { copyFile, cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { formatBackupName, parseBackupName } from '../../../src/backup/catalog.ts';
import type { Manifest } from '../../../src/backup/manifest.ts';
import { type BackedUpCluster, startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { fill } from '../../support/etcd/fill.ts';
import {
  assertCommandEnded,
  assertCommandRefused,
  runJson,
  runCommand,
} from '../../support/process/run-command.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

const MINUTE = 60_000;
const OTHER = 'deadbeefcafe0123';

let backedUp: BackedUpCluster;
let name: string;

before(async () => {
  backedUp = await startBackedUpCluster();
  await fill(backedUp.cluster, { keys: 20, valueBytes: 1000 });
  name = await backedUp.backUp();
});

after(() => backedUp[Symbol.asyncDispose]());

interface Place extends AsyncDisposable {
  env: Record<string, string>;
  folder: string;
  /** A copy of the backup under the name of another moment, with a manifest that agrees with it but for `changes`. */
  copy(at: number, changes?: (manifest: Manifest) => object): Promise<string>;
}

/** A store of its own, with the one backup of the cluster. */
async function ownStore(): Promise<Place> {
  const scratch = await scratchFolder('store');
  const folder = join(scratch.path, 'prod');
  await cp(backedUp.folder, folder, { recursive: true });
  const manifest = JSON.parse(await readFile(join(folder, `${name}.json`), 'utf8'));
  return {
    env: { BACKUP_STORE: `file://${scratch.path}` },
    folder,
    async copy(at, changes = () => ({})) {
      const copied = formatBackupName({ at: new Date(at), revision: manifest.revision, compression: 'zstd' });
      const agreeing = { ...manifest, name: copied, startedAt: new Date(at).toISOString() };
      await copyFile(join(folder, name), join(folder, copied));
      await writeFile(join(folder, `${copied}.json`), JSON.stringify({ ...agreeing, ...changes(agreeing) }));
      return copied;
    },
    [Symbol.asyncDispose]: scratch[Symbol.asyncDispose],
  };
}

const ofOther = ({ cluster }: Manifest): object => ({ cluster: { ...cluster, id: OTHER } });
const madeAt = (): number => parseBackupName(name)?.at.getTime() ?? assert.fail();

/** What `latest` stands for to each command, and what is said with it. */
async function latest(env: Record<string, string>): Promise<{ name: string; stderr: string }> {
  const { stdout, stderr } = assertCommandEnded(await runCommand(['verify', '-o', 'json'], env), 0);
  await using out = await scratchFolder('out');
  const fetched = await runJson(['fetch', 'latest', join(out.path, 'db')], env);
  assert.equal(fetched.manifest.name, JSON.parse(stdout).backups[0].name, 'both take the same');
  return { name: fetched.manifest.name, stderr };
}

describe('latest', () => {
  test('latest skips a backup that was copied under a newer name', async () => {
    await using place = await ownStore();
    const at = new Date(madeAt() + MINUTE);
    const copied = await place.copy(madeAt() + MINUTE, () => ({
      startedAt: new Date(madeAt()).toISOString(),
    }));
    const taken = await latest(place.env);
    assert.equal(taken.name, name);
    assert.match(taken.stderr, new RegExp(`ignored ${copied}, .*: its name says time `));
    const { backups } = await runJson(['list'], place.env);
    assert.deepEqual([backups[0].name, backups[0].complete], [copied, false]);
    assert.equal(backups[0].time, at.toISOString());
    await assertCommandRefused(
      ['fetch', copied, join(place.folder, 'never.db')],
      place.env,
      4,
      /it was renamed/,
    );
  });

  test('latest skips a backup dated 2099, and says so', async () => {
    await using place = await ownStore();
    const future = await place.copy(Date.UTC(2099, 0, 1));
    const taken = await latest(place.env);
    assert.equal(taken.name, name);
    assert.match(taken.stderr, new RegExp(`ignored ${future}, .*: it is dated in the future`));
    const { stdout } = assertCommandEnded(await runCommand(['list'], place.env), 0);
    assert.match(stdout, new RegExp(`^${future} +it is dated in the future`, 'm'));
  });

  test("latest of a recreated cluster is the new cluster's backup, with a note that names both IDs", async () => {
    await using place = await ownStore();
    await place.copy(madeAt() - 2 * MINUTE, ofOther);
    const old = await place.copy(madeAt() - MINUTE, ofOther);
    const taken = await latest(place.env);
    assert.equal(taken.name, name);
    assert.match(taken.stderr, new RegExp(`restored or recreated.*before ${OTHER} \\(newest: ${old}\\)`));
  });

  test('latest exits with 2 if two clusters share a name, until CLUSTER_ID selects one', async () => {
    await using place = await ownStore();
    const older = await place.copy(madeAt() - MINUTE, ofOther);
    const oldest = await place.copy(madeAt() - 2 * MINUTE);
    const { backups } = await runJson(['list'], place.env);
    assert.deepEqual(
      backups.map((backup: { clusterId: string }) => backup.clusterId === OTHER),
      [false, true, false],
    );
    const own: string = backups[0].clusterId;
    await using out = await scratchFolder('out');
    const words = new RegExp(
      `2 clusters with the same name: ${own} \\(newest: ${name}\\), ${OTHER} \\(newest: ${older}\\)`,
    );
    for (const args of [['verify'], ['fetch', 'latest', join(out.path, 'db')]])
      await assertCommandRefused(args, place.env, 2, words, /CLUSTER_ID/);
    assert.deepEqual(await readdir(out.path), []);

    assert.equal((await latest({ ...place.env, CLUSTER_ID: own })).name, name);
    const other = await latest({ ...place.env, CLUSTER_ID: OTHER.toUpperCase() });
    assert.equal(other.name, older);
    assert.match(
      other.stderr,
      new RegExp(`ignored ${name}, .*: it is a backup of the cluster prod \\(${own}\\)`),
    );
    const all = await runJson(['verify', 'all'], { ...place.env, CLUSTER_ID: own });
    assert.deepEqual(
      all.backups.map((backup: { name: string }) => backup.name),
      [name, oldest],
    );
    await assertCommandRefused(
      ['verify'],
      { ...place.env, CLUSTER_ID: 'prod' },
      2,
      /CLUSTER_ID is "prod"; it should be an ID/,
    );
    await assertCommandRefused(
      ['verify'],
      { ...place.env, CLUSTER_ID: 'abc' },
      4,
      /no complete backup of the cluster ID abc/,
    );
  });
});
