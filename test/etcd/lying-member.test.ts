import assert from 'node:assert/strict';
import type { ServerHttp2Stream } from 'node:http2';
import { after, before, beforeEach, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { buildBoltFile, appendChecksum } from '../support/bolt/file.ts';
import type { Responder } from '../support/proxies/call-proxy.ts';
import { type ProxiedCluster, startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { assertRunEnded, assertSteps } from '../support/run/assertions.ts';
import { runJob } from '../support/process/run-job.ts';
import { encodeFrames, type SnapshotMessage } from '../support/etcd/snapshot-frames.ts';
import { listFiles, readSingleBackup } from '../support/backups/stored-backup.ts';
import { MIB } from '../support/util/units.ts';

/** The memory that a run of a small cluster needs, plus a margin. Unbounded responses would take gigabytes. */
const MAX_RSS = 220 * MIB;
const SNAPSHOT = 'Maintenance/Snapshot';
const STATUS = 'Maintenance/Status';
const OK = { 'grpc-status': '0' };

/** Begins a gRPC response. */
function begin(stream: ServerHttp2Stream, trailers: Record<string, string> = OK): void {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers(trailers));
  stream.on('error', () => undefined); // the client disconnects
}

const answering =
  (...messages: SnapshotMessage[]): Responder =>
  (stream) => {
    begin(stream);
    stream.end(encodeFrames(...messages));
  };

/** Sends the same bytes forever, as fast as the client reads them. */
const endless =
  (first: Buffer, again: Buffer, told = { bytes: 0 }): Responder =>
  (stream) => {
    begin(stream);
    const more = (): void => {
      while (!stream.destroyed) {
        told.bytes += again.length;
        if (!stream.write(again)) break;
      }
    };
    stream.on('drain', more);
    stream.write(first);
    more();
  };

/** Sends the same bytes forever, one chunk per interval. */
const dripping =
  (first: Buffer, again: Buffer, ms: number): Responder =>
  async (stream) => {
    begin(stream);
    stream.write(first);
    while (!stream.destroyed) {
      await sleep(ms);
      if (!stream.destroyed) stream.write(again);
    }
  };

const zeros = appendChecksum(Buffer.alloc(512));
/** A database as large as that of an empty etcd 3.6, with a valid checksum. */
const database = buildBoltFile({ pages: 16, pageBytes: 4096 });
const blob = (bytes: Buffer, remaining = 0): SnapshotMessage => ({ remaining_bytes: remaining, blob: bytes });
const trailer = (file: Buffer): SnapshotMessage => blob(appendChecksum(file).subarray(-32));

describe('a member that sends invalid responses', () => {
  let place: ProxiedCluster;

  before(async () => {
    place = await startProxiedCluster();
  });
  beforeEach(() => place.proxies.forEach((proxy) => proxy.reset()));
  after(() => place[Symbol.asyncDispose]());

  /** Runs the job against a single faulty member. Returns the reported reason and the duration of the backup. */
  async function refused(env: Record<string, string> = {}) {
    const result = await runJob(place.env({ BACKUP_COMPRESSION: 'none', ...env }), { timeoutMs: 60_000 });
    const report = assertRunEnded(result, 4, 'failed');
    assertSteps(report, {
      backup: ['failed', /Nothing was changed/],
      compact: 'skipped',
      defragment: 'skipped',
    });
    assert.deepEqual(await listFiles(place.store), []);
    assert.ok((result.peakRssBytes ?? 0) < MAX_RSS, `${result.peakRssBytes} bytes`);
    const { reason, durationMs } = report.steps.backup;
    return { reason, durationMs };
  }

  const rows: [name: string, lie: Responder, why: RegExp][] = [
    [
      'zeros that fit their checksum',
      answering(blob(Buffer.alloc(512)), blob(zeros.subarray(-32))),
      /announced a snapshot of 512 bytes, but reported a database of \d+/,
    ],
    [
      'as many zeros as it has, that fit their checksum',
      answering(blob(Buffer.alloc(2 * MIB)), trailer(Buffer.alloc(2 * MIB))),
      /not an etcd database: a meta page does not begin with bbolt's magic number/,
    ],
    [
      '100 MiB announced and less sent',
      answering(blob(database, 100 * MIB - database.length), trailer(database)),
      /ends after 65536 of the 104857600 bytes that the member announced/,
    ],
    [
      'a part of the database that fits its checksum',
      answering(blob(database.subarray(0, 15 * 4096)), trailer(database.subarray(0, 15 * 4096))),
      /incomplete \(it has 61440 bytes, and its database says 65536\)/,
    ],
    [
      'more announced than the member ever had',
      answering(blob(database, 2 ** 40), trailer(database)),
      /announced a snapshot of 1099511693312 bytes, but reported/,
    ],
    ['nothing announced and nothing sent', answering(blob(Buffer.alloc(0))), /ended before its first byte/],
    [
      'a number of bytes that is below zero',
      answering({ remaining_bytes: '18446744073709551615', blob: database }, trailer(database)),
      /bytes are announced in the snapshot stream/,
    ],
    // Node drops a header that is larger than what we announce to take.
    ['an error in 60 KiB of words', refusing('why '.repeat(15_000)), /failed: no reason given/],
    ['headers before the answer without end', (stream) => void informing(stream), /ENHANCE_YOUR_CALM/],
  ];
  for (const [name, lie, why] of rows) {
    test(`an invalid snapshot is refused: ${name}`, async () => {
      place.before(SNAPSHOT, () => lie);
      const { reason } = await refused();
      assert.match(reason, why);
      assert.equal(reason.match(/second attempt, from/g)?.length, 1, 'it was asked twice');
    });
  }

  test('a snapshot that exceeds its announced size is cut off, and the store never gets more', async () => {
    const told = { bytes: 0 };
    const first = encodeFrames(blob(database, MIB - database.length));
    place.before(SNAPSHOT, () => endless(first, encodeFrames(blob(Buffer.alloc(32_768))), told));
    const { reason } = await refused();
    assert.match(reason, /is longer than the 1048576 bytes that the member announced/);
    assert.ok(told.bytes < 2 * 16 * MIB, `${told.bytes} bytes in two tries`);
  });

  const slow: [name: string, lie: Responder][] = [
    ['empty messages for ever', endless(Buffer.alloc(0), Buffer.alloc(5 * 3_000))],
    ['another field for ever', endless(Buffer.alloc(0), encodeFrames({ version: '3.6.0'.repeat(20) }))],
    [
      'one byte at a time',
      dripping(encodeFrames(blob(database, MIB)), encodeFrames(blob(Buffer.alloc(1))), 200),
    ],
    ['nothing but pings', (stream) => void pinging(stream)],
  ];
  for (const [name, lie] of slow) {
    test(`a snapshot that does not finish times out: ${name}`, async () => {
      place.before(SNAPSHOT, () => lie);
      const { reason, durationMs } = await refused({ BACKUP_TIMEOUT: '3s' });
      assert.match(reason, /longer than BACKUP_TIMEOUT \(3 s\)/);
      assert.ok(durationMs >= 3_000 && durationMs < 20_000, `${durationMs} ms`);
    });
  }

  /** Fakes only the Status on the snapshot's own connection. Other calls have the grpc-js user agent. */
  const lieAboutStatus = (lie: Responder): void =>
    place.before(STATUS, (_name, _request, headers) =>
      headers['user-agent'] === undefined ? lie : undefined,
    );

  test('a member is refused if its status response never ends', async () => {
    lieAboutStatus(endless(Buffer.alloc(5), Buffer.alloc(65_536)));
    const { reason } = await refused();
    assert.match(reason, /its status has more than 65536 bytes/);
  });

  test('a member is refused if its status response is garbage', async () => {
    lieAboutStatus((stream) => {
      begin(stream);
      stream.end(Buffer.alloc(99, 0xff));
    });
    assert.match((await refused()).reason, /its status cannot be read/);
  });

  for (const [name, lie] of [
    ['does not come', () => undefined],
    ['comes in drops', dripping(Buffer.alloc(5), Buffer.alloc(1), 100)],
  ] satisfies [string, Responder][]) {
    test(`a member times out within ETCDCTL_COMMAND_TIMEOUT if its status ${name}`, async () => {
      lieAboutStatus(lie);
      const { reason, durationMs } = await refused({ ETCDCTL_COMMAND_TIMEOUT: '1s' });
      assert.match(reason, /no status within 1 s.*second attempt, .*no status within 1 s/);
      assert.ok(durationMs < 20_000, `${durationMs} ms`);
    });

    test(`a member times out within BACKUP_TIMEOUT if its status ${name}`, async () => {
      lieAboutStatus(lie);
      const { reason, durationMs } = await refused({ ETCDCTL_COMMAND_TIMEOUT: '40s', BACKUP_TIMEOUT: '2s' });
      assert.match(reason, /longer than BACKUP_TIMEOUT \(2 s\)/);
      assert.ok(durationMs < 20_000, `${durationMs} ms`);
    });
  }

  test('a snapshot is accepted if the member was defragmented after it reported its size', async () => {
    let defragmented = false;
    await place.cluster.etcdctl('compact', '1').catch(() => undefined); // there may be nothing to compact yet
    place.before(SNAPSHOT, async () => {
      defragmented = true;
      await place.cluster.etcdctl('defrag');
    });
    const { cluster } = place;
    await cluster.etcdctl('put', 'kept', 'value'); // an empty cluster gives a warning
    await cluster.etcdctlWithInput('x'.repeat(MIB), 'put', 'large');
    await cluster.etcdctl('del', 'large');
    const { revision } = await cluster.member(0).status();
    await cluster.etcdctl('compact', String(revision), '--physical');
    const told = (await cluster.member(0).status()).dbSize;
    const result = await runJob(place.env({ COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false' }));
    const report = assertRunEnded(result, 0, 'nothing-needed');
    assert.ok(defragmented);
    assert.deepEqual(report.warnings, []);
    const { manifest } = await readSingleBackup(place.store);
    assert.ok(manifest.raw.size < told, `${manifest.raw.size} of ${told} bytes`);
  });
});

function refusing(words: string): Responder {
  return (stream) => {
    begin(stream, { 'grpc-status': '2', 'grpc-message': words });
    stream.end();
  };
}

async function pinging(stream: ServerHttp2Stream): Promise<void> {
  begin(stream);
  while (!stream.destroyed) {
    stream.session?.ping(() => undefined);
    await sleep(1);
  }
}

async function informing(stream: ServerHttp2Stream): Promise<void> {
  stream.on('error', () => undefined);
  while (!stream.destroyed) {
    stream.additionalHeaders({ ':status': 103, 'x-more': 'x'.repeat(10_000) });
    await new Promise(setImmediate);
  }
}

test('if one of three members sends an invalid database, the next one is backed up, with a warning', async () => {
  await using place = await startProxiedCluster({ size: 3 });
  const asked: string[] = [];
  place.before(SNAPSHOT, (name) => {
    asked.push(name);
    return asked.length === 1
      ? answering(blob(Buffer.alloc(2 * MIB)), trailer(Buffer.alloc(2 * MIB)))
      : undefined;
  });
  const result = await runJob(place.env({ COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false' }));
  const report = assertRunEnded(result, 0, 'nothing-needed');
  assert.equal(asked.length, 2);
  assert.match(
    report.warnings.join(),
    new RegExp(`of ${asked[0]} .* not an etcd database.* from ${asked[1]} `),
  );
  assert.equal((await readSingleBackup(place.store)).manifest.member.name, asked[1]);
});

test('a secret that a member echoes is not in the manifest, which others can read', async () => {
  await using place = await startProxiedCluster({ size: 3 });
  const secret = 'kf83-hq02-zz71';
  place.before(STATUS, (name) =>
    name === 'm2' ? { code: 14, message: `no such user with ${secret}` } : undefined,
  );
  const env = place.env({ AWS_SECRET_ACCESS_KEY: secret, ETCDCTL_COMMAND_TIMEOUT: '3s' });
  assertRunEnded(await runJob(env), 5, 'partial');
  const { problems } = (await readSingleBackup(place.store)).manifest;
  assert.match(problems.join(), /m2 .*no such user with \*\*\*/);
});
