import assert from 'node:assert/strict';
import { connect, type ServerHttp2Stream } from 'node:http2';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { fill } from '../support/etcd/fill.ts';
import { encodeFrame } from '../support/etcd/snapshot-frames.ts';
import { runJson } from '../support/process/run-command.ts';
import type { Responder } from '../support/proxies/call-proxy.ts';
import { startProxiedCluster } from '../support/proxies/proxied-cluster.ts';
import { MIB } from '../support/util/units.ts';

// A snapshot for the comparison of members may take a minute, or as long as it needs at 10 MiB/s.

const STATUS = 'Maintenance/Status';
const SNAPSHOT = 'Maintenance/Snapshot';
const [DB_SIZE_FIELD, DB_SIZE_IN_USE_FIELD] = [3, 9];
/** Twice this exceeds a minute, but once does not: a stream that is silent for a minute fails at any size. */
const DELAY_MS = 33_000;

function encodeInteger(field: number, value: number): Buffer {
  const bytes = [field << 3];
  let rest = value;
  for (; rest > 127; rest >>>= 7) bytes.push((rest & 127) | 128);
  return Buffer.from([...bytes, rest]);
}

/** Returns the gRPC frames with which the member responds to an empty request. */
function callMember(clientUrl: string, method: string): Promise<Buffer> {
  const session = connect(clientUrl);
  const headers = {
    ':method': 'POST',
    ':path': `/etcdserverpb.${method}`,
    'content-type': 'application/grpc',
  };
  return buffer(session.request(headers).end(Buffer.alloc(5))).finally(() => session.close());
}

function beginResponse(stream: ServerHttp2Stream): void {
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
}

/** Responds with the member's real status, but another size. In protobuf, the last value of a field counts. */
async function reportSize(clientUrl: string, bytes: number): Promise<Responder> {
  const frame = await callMember(clientUrl, STATUS);
  const sizes = [DB_SIZE_FIELD, DB_SIZE_IN_USE_FIELD].map((field) => encodeInteger(field, bytes));
  return (stream) => {
    beginResponse(stream);
    stream.end(encodeFrame(Buffer.concat([frame.subarray(5), ...sizes])));
  };
}

/** Responds with the member's real snapshot, in two late parts. */
async function sendSlowly(clientUrl: string): Promise<Responder> {
  const frames = await callMember(clientUrl, SNAPSHOT);
  return (stream) => {
    beginResponse(stream);
    setTimeout(() => stream.destroyed || stream.write(frames.subarray(0, -1)), DELAY_MS);
    setTimeout(() => stream.destroyed || stream.end(frames.subarray(-1)), 2 * DELAY_MS);
  };
}

/** Runs `status` on members that report this size, of which one sends its snapshot slowly. */
async function compareSlowly(bytes: number) {
  await using proxied = await startProxiedCluster({ size: 3 });
  await fill(proxied.cluster, { keys: 100, valueBytes: 1500 });
  for (const [index, proxy] of proxied.proxies.entries())
    proxy.before(STATUS, () => reportSize(proxied.cluster.member(index).clientUrl, bytes));
  const slow = proxied.cluster.member(0);
  proxied.proxy(slow.id).before(SNAPSHOT, () => sendSlowly(slow.clientUrl));
  const { compared, warningCodes } = await runJson(['status'], proxied.env());
  return { method: compared?.method, isTooSlow: warningCodes.includes('members-not-compared') };
}

test('a snapshot that takes over a minute is too slow for 100 MiB, but not for 1 GiB', async () => {
  assert.deepEqual(await Promise.all([compareSlowly(100 * MIB), compareSlowly(1024 * MIB)]), [
    { method: undefined, isTooSlow: true },
    { method: 'snapshots', isTooSlow: false },
  ]);
});
