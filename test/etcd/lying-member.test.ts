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
import { readRevision } from '../support/etcd/compaction.ts';
import { isBackupRetry } from '../support/run/failing-backup.ts';
import { BACKUP_ONLY } from '../support/run/settings.ts';
import { assertMentions } from '../support/util/mentions.ts';
import type { Code } from '../../src/codes.ts';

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

const respondWith =
  (...messages: SnapshotMessage[]): Responder =>
  (stream) => {
    begin(stream);
    stream.end(encodeFrames(...messages));
  };

/** Sends the same bytes forever, as fast as the client reads them. */
const endless =
  (first: Buffer, again: Buffer, sent = { bytes: 0 }): Responder =>
  (stream) => {
    begin(stream);
    const more = (): void => {
      while (!stream.destroyed) {
        sent.bytes += again.length;
        if (!stream.write(again)) break;
      }
    };
    stream.on('drain', more);
    stream.write(first);
    more();
  };

/** Sends the same bytes forever, one chunk per interval. */
const sendSlowly =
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
  let proxied: ProxiedCluster;

  before(async () => {
    proxied = await startProxiedCluster();
  });
  beforeEach(() => proxied.proxies.forEach((proxy) => proxy.reset()));
  after(() => proxied[Symbol.asyncDispose]());

  /** Runs the job against the faulty member. Only a new process shows its peak memory. */
  async function assertRefused(code: Code, env: Record<string, string> = {}, isCold = false) {
    const result = await runJob(proxied.env({ BACKUP_COMPRESSION: 'none', ...env }), { isCold });
    const report = assertRunEnded(result, 4, 'failed', code);
    assertSteps(report, { backup: 'failed', compact: 'skipped', defragment: 'skipped' });
    assert.deepEqual(await listFiles(proxied.store), []);
    if (isCold) assert.ok((result.peakRssBytes ?? 0) < MAX_RSS, `${result.peakRssBytes} bytes`);
    assert.equal(result.lines.some(isBackupRetry), code !== 'backup-timeout');
    return report.steps.backup.reason;
  }

  const part = database.subarray(0, 15 * 4096);
  const empty = Buffer.alloc(2 * MIB);
  const rows: [name: string, response: Responder, mention: string | number, code?: Code][] = [
    ['512 zeros with their checksum', respondWith(blob(Buffer.alloc(512)), blob(zeros.subarray(-32))), 512],
    ['2 MiB of zeros with their checksum', respondWith(blob(empty), trailer(empty)), 'bbolt'],
    [
      'less than announced',
      respondWith(blob(database, 100 * MIB - database.length), trailer(database)),
      100 * MIB,
    ],
    ['a part of the database with its checksum', respondWith(blob(part), trailer(part)), part.length],
    [
      'a terabyte announced',
      respondWith(blob(database, 2 ** 40), trailer(database)),
      2 ** 40 + database.length,
    ],
    ['nothing announced and nothing sent', respondWith(blob(Buffer.alloc(0))), 'm0'],
    ['a negative size', respondWith({ remaining_bytes: '18446744073709551615', blob: database }), 'm0'],
    // Node drops a header that is larger than what we announce to take.
    ['an error of 60 KiB', refuseWith('why '.repeat(15_000)), 'm0', 'etcd-request-failed'],
    ['endless headers', (stream) => void sendHeaders(stream), 'ENHANCE_YOUR_CALM', 'member-unreachable'],
  ];
  for (const [name, response, mention, code = 'snapshot-damaged'] of rows) {
    test(`an invalid snapshot is refused: ${name}`, async () => {
      proxied.before(SNAPSHOT, () => response);
      assertMentions(await assertRefused(code, {}, name.startsWith('endless')), mention);
    });
  }

  test('a snapshot that exceeds its announced size is cut off, and the store never gets more', async () => {
    const sent = { bytes: 0 };
    const first = encodeFrames(blob(database, MIB - database.length));
    proxied.before(SNAPSHOT, () => endless(first, encodeFrames(blob(Buffer.alloc(32_768))), sent));
    assertMentions(await assertRefused('snapshot-damaged'), MIB);
    assert.ok(sent.bytes < 2 * 16 * MIB, `${sent.bytes} bytes in two attempts`);
  });

  for (const [name, response] of Object.entries<Responder>({
    'endless messages without data': endless(
      Buffer.alloc(0),
      Buffer.concat([Buffer.alloc(5 * 3_000), encodeFrames({ version: '3.6.0'.repeat(2000) })]),
    ),
    'one byte at a time': sendSlowly(
      encodeFrames(blob(database, MIB)),
      encodeFrames(blob(Buffer.alloc(1))),
      200,
    ),
    'nothing but pings': (stream) => void sendPings(stream),
  })) {
    test(`a snapshot that does not finish times out: ${name}`, async () => {
      proxied.before(SNAPSHOT, () => response);
      await assertRefused('backup-timeout', { BACKUP_TIMEOUT: '1s' }, name.startsWith('endless'));
    });
  }

  /** Fakes only the Status on the snapshot's own connection. Other calls have the grpc-js user agent. */
  const fakeStatus = (response: Responder): void =>
    proxied.before(STATUS, (_name, _request, headers) => (headers['user-agent'] ? undefined : response));

  test('a member is refused if its status response never ends', async () => {
    fakeStatus(endless(Buffer.alloc(5), Buffer.alloc(65_536)));
    assertMentions(await assertRefused('etcd-request-failed'), 4 * 2 ** 20);
  });

  test('a member is refused if its status response is garbage', async () => {
    fakeStatus((stream) => {
      begin(stream);
      stream.end(Buffer.alloc(99, 0xff));
    });
    await assertRefused('etcd-request-failed');
  });

  test('a status that arrives byte by byte ends at ETCDCTL_COMMAND_TIMEOUT, and the backup is retried', async () => {
    fakeStatus(sendSlowly(Buffer.alloc(5), Buffer.alloc(1), 100));
    assertMentions(await assertRefused('member-unreachable', { ETCDCTL_COMMAND_TIMEOUT: '4s' }), '4 s');
  });

  test('a status that does not arrive ends at BACKUP_TIMEOUT', async () => {
    fakeStatus(() => undefined);
    await assertRefused('backup-timeout', { ETCDCTL_COMMAND_TIMEOUT: '1h', BACKUP_TIMEOUT: '1s' });
  });

  test('a snapshot is accepted if the member was defragmented after it reported its size', async () => {
    const { cluster } = proxied;
    proxied.before(SNAPSHOT, async () => {
      await cluster.etcdctl('defrag');
    });
    await cluster.etcdctl('put', 'kept', 'value'); // an empty cluster gives a warning
    await cluster.etcdctlWithInput('x'.repeat(MIB), 'put', 'large');
    await cluster.etcdctl('del', 'large');
    await cluster.etcdctl('compact', String(await readRevision(cluster)), '--physical');
    const { dbSize } = await cluster.member(0).status();
    const report = assertRunEnded(await runJob(proxied.env(BACKUP_ONLY)), 0, 'nothing-needed');
    assert.deepEqual(report.warnings, []);
    assert.ok((await readSingleBackup(proxied.store)).manifest.raw.size < dbSize);
  });
});

function refuseWith(words: string): Responder {
  return (stream) => {
    begin(stream, { 'grpc-status': '2', 'grpc-message': words });
    stream.end();
  };
}

async function sendPings(stream: ServerHttp2Stream): Promise<void> {
  begin(stream);
  while (!stream.destroyed) {
    stream.session?.ping(() => undefined);
    await sleep(10);
  }
}

async function sendHeaders(stream: ServerHttp2Stream): Promise<void> {
  stream.on('error', () => undefined);
  while (!stream.destroyed) {
    stream.additionalHeaders({ ':status': 103, 'x-more': 'x'.repeat(10_000) });
    await new Promise(setImmediate);
  }
}

test('a secret that a member echoes is not in the manifest, which others can read', async () => {
  await using proxied = await startProxiedCluster({ size: 3 });
  const secret = 'kf83-hq02-zz71';
  proxied.before(STATUS, (name) =>
    name === 'm2' ? { code: 14, message: `no such user with ${secret}` } : undefined,
  );
  const env = proxied.env({ AWS_SECRET_ACCESS_KEY: secret });
  assertRunEnded(await runJob(env), 5, 'partial');
  const { problems } = (await readSingleBackup(proxied.store)).manifest;
  assert.match(problems.join(), /m2 .*no such user with \*\*\*/);
});
