import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, beforeEach, describe, test } from 'node:test';
import { TRAILER_BYTES } from '../../src/backup/verify.ts';
import { VALUE_DAMAGES } from '../support/bolt/damage/content.ts';
import { damagePointer, getNth } from '../support/bolt/damage/parts.ts';
import { appendChecksum } from '../support/bolt/file.ts';
import { type Tree, parseTree } from '../support/bolt/tree.ts';
import type { Responder } from '../support/proxies/call-proxy.ts';
import { runEtcdctl } from '../support/etcd/etcdctl.ts';
import { fill } from '../support/etcd/fill.ts';
import { type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { encodeFrames } from '../support/etcd/snapshot-frames.ts';
import { listFiles, readSingleBackup } from '../support/backups/stored-backup.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';

/** The chunk size that etcd uses. */
const PIECE_BYTES = 32_768;
const SNAPSHOT = 'Maintenance/Snapshot';
const VALUE = 'the value that is the same everywhere';
const ROTTEN = 'the value that is the s_me everywhere';

/** A corruption that a member applies to its database before it computes the checksum and sends it. */
type Lie = (tree: Tree) => void;

const twice = damagePointer('', 'twice', (_, { elements }) => getNth(elements, 0).child ?? 0);

const LIES: [name: string, lie: Lie, told: RegExp][] = [
  [
    'leads twice to one page',
    (tree) => void twice.damage(tree),
    /is damaged \(page \d+, bucket key: the tree leads to it twice\)/,
  ],
  [
    'holds an invalid value',
    (tree) => void getNth(VALUE_DAMAGES, 0).damage(tree),
    /is damaged \(page \d+, bucket key: a value is not a KeyValue\)/,
  ],
  [
    'holds another value',
    // Old pages have it too.
    ({ file }) => {
      for (let at = file.indexOf(VALUE); at >= 0; at = file.indexOf(VALUE, at)) file.write(ROTTEN, at);
    },
    /has different data than the members reported \(the hash of all keys at revision \d+ is \d+ instead of \d+\)/,
  ],
];

describe('a damaged snapshot with a valid checksum', () => {
  let place: ProxiedCluster;

  before(async () => {
    place = await startProxiedCluster({ size: 3 });
    await fill(place.cluster, { keys: 400, valueBytes: 1000, overwrites: 2 });
    await place.cluster.etcdctl('put', '/registry/marker', VALUE);
  });
  beforeEach(() => place.proxies.forEach((proxy) => proxy.reset()));
  after(() => place[Symbol.asyncDispose]());

  /** The snapshot response of that member, with the corruption applied. */
  async function liedBy(name: string, lie: Lie): Promise<Responder> {
    await using folder = await scratchFolder('snapshot');
    const path = join(folder.path, 'snapshot.db');
    const member = place.cluster.members.find((it) => it.name === name) ?? assert.fail(name);
    await runEtcdctl([member.clientUrl], {}, ['snapshot', 'save', path]);
    const file = (await readFile(path)).subarray(0, -TRAILER_BYTES);
    lie(parseTree(file));
    return answering(file);
  }

  /** Makes every requested member send a corrupt snapshot, or only the first one. Returns their names. */
  function beLiedTo(lie: Lie, byAll = false): string[] {
    const asked: string[] = [];
    place.before(SNAPSHOT, async (name) => {
      asked.push(name);
      return byAll || asked.length === 1 ? liedBy(name, lie) : undefined;
    });
    return asked;
  }

  /** Runs the job into a store of its own. */
  async function run(env: Record<string, string>) {
    const folder = await scratchFolder('store');
    const result = await runJob(place.env({ ...env, BACKUP_STORE: `file://${folder.path}` }));
    return { result, folder };
  }

  for (const [name, lie, told] of LIES) {
    test(`another member is backed up, with a warning, if the snapshot ${name}`, async () => {
      const asked = beLiedTo(lie);
      const { result, folder } = await run(BACKUP_ONLY);
      await using store = folder;
      const report = assertRunEnded(result, 0, 'nothing-needed');
      assert.equal(asked.length, 2);
      assert.match(report.warnings.join(), told);
      assert.match(report.warnings.join(), new RegExp(`of ${asked[0]} .* retried from ${asked[1]} `));
      const { manifest } = await readSingleBackup(store.path);
      assert.equal(manifest.member.name, asked[1]);
      assert.ok(manifest.usage && manifest.hashKV);
    });

    test(`without a better member, the backup fails and nothing is changed if the snapshot ${name}`, async () => {
      const asked = beLiedTo(lie, true);
      const { result, folder } = await run({});
      await using store = folder;
      const report = assertRunEnded(result, 4, 'failed');
      assertSteps(report, { backup: ['failed', told], compact: 'skipped', defragment: 'skipped' });
      assert.match(report.steps.backup.reason, /remove it from the cluster and add it again, empty/);
      assert.match(report.steps.backup.reason, /Nothing was changed/);
      assert.equal(new Set(asked).size, 2);
      assert.deepEqual(await listFiles(store.path), []);
    });
  }
});

/** Sends a snapshot as etcd does: in chunks, with the checksum last. */
const answering =
  (file: Buffer): Responder =>
  (stream) => {
    stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    for (let at = 0; at < file.length; at += PIECE_BYTES) {
      const piece = file.subarray(at, at + PIECE_BYTES);
      stream.write(encodeFrames({ remaining_bytes: file.length - at - piece.length, blob: piece }));
    }
    stream.end(encodeFrames({ remaining_bytes: 0, blob: appendChecksum(file).subarray(-TRAILER_BYTES) }));
  };
