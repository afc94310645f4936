import assert from 'node:assert/strict';
import { mkdir, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { sha256 } from '../../support/util/chunks.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { mountRecorded, listRecordedStates, WITH_FUSE } from '../../support/stores/mount-refusing.ts';
import { runJob } from '../../support/process/run-job.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

/**
 * Lists the manifests whose data file exists, and fails if one is incomplete. A data file without a manifest is no backup
 * yet, and a manifest without data is none any more.
 */
async function backupsIn(folder: string): Promise<string[]> {
  const names: string[] = await readdir(folder).catch(() => []);
  const manifests = names.filter(
    (name) => name.endsWith('.json') && names.includes(name.replace(/\.json$/, '')),
  );
  for (const name of manifests) {
    const manifest = JSON.parse(await readFile(join(folder, name), 'utf8'));
    const data = await readFile(join(folder, manifest.name));
    assert.equal(sha256(data).toString('hex'), manifest.stored.sha256, name);
  }
  return manifests;
}

test('after a power failure each backup is intact, and there is always one', WITH_FUSE, async () => {
  await using cluster = await startCluster();
  await using scratch = await scratchFolder('power');
  const at = (name: string) => join(scratch.path, name);
  const [folder, mounted, states] = [at('disk'), at('mounted'), at('states')];
  await mkdir(folder);
  {
    await using _ = await mountRecorded(folder, mounted, states);
    const env = {
      ...cluster.env,
      BACKUP_STORE: `file://${mounted}`,
      CLUSTER_NAME: 'power',
      BACKUP_KEEP_LAST: '1',
    };
    for (const value of ['one', 'two']) {
      await cluster.etcdctl('put', 'key', value);
      const { code, stdout } = await runJob(env);
      assert.equal(code, 0, stdout);
    }
  }
  const found = [];
  for (const state of await listRecordedStates(states))
    found.push(await backupsIn(join(state, 'power')).catch((error) => assert.fail(`${state}: ${error}`)));
  const first = found.findIndex((names) => names.length > 0);
  assert.ok(first > 3, `${found.length} states`);
  for (const [index, names] of found.entries())
    assert.ok(index < first || names.length > 0, `state ${index + 1}`);
  assert.equal(new Set(found.flat()).size, 2, 'the first backup was replaced by the second');
  assert.equal(found.at(-1)?.length, 1);
});
