import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { createServer } from 'node:http2';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { readSnapshotChunks } from '../../../../src/etcd/snapshot/chunks.ts';
import { loadConfig } from '../../../../src/config/config.ts';
import { GrpcSession } from '../../../../src/etcd/grpc/session.ts';
import { encodeMessage, encodeFrame } from '../../../support/etcd/snapshot-frames.ts';
import { MIB } from '../../../support/util/units.ts';

/** The size of etcd's blobs. */
const BLOB_BYTES = 32 * 1024;

/** A server that responds to every call with `bytes` as a snapshot. */
async function serve(bytes: Buffer): Promise<AsyncDisposable & { session: GrpcSession }> {
  const server = createServer();
  server.on('stream', (stream) => {
    stream.respond({ ':status': 200 }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    for (let at = 0; at < bytes.length; at += BLOB_BYTES) {
      const blob = bytes.subarray(at, at + BLOB_BYTES);
      stream.write(encodeFrame(encodeMessage({ remaining_bytes: bytes.length - at - blob.length, blob })));
    }
    stream.end();
  });
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening));
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  const endpoint = `http://127.0.0.1:${address.port}`;
  const { etcd: settings } = loadConfig({ ETCDCTL_ENDPOINTS: endpoint });
  const session = await GrpcSession.connect({ endpoint, settings, signal: new AbortController().signal });
  return {
    session,
    [Symbol.asyncDispose]: async () => {
      session.close();
      await new Promise((closed) => server.close(closed));
    },
  };
}

for (const size of [1, MIB - 1, MIB, MIB + 1, 9 * MIB, 9 * MIB + 12_345]) {
  test(`readSnapshotChunks yields ${size} bytes unchanged, and a chunk is valid until two more are requested`, async () => {
    const bytes = randomBytes(size);
    await using server = await serve(bytes);
    const seen: Buffer[] = [];
    let before: { chunk: Buffer; copy: Buffer } | undefined;
    for await (const { announced, chunk } of readSnapshotChunks(server.session)) {
      await sleep(5); // more data can arrive meanwhile
      assert.equal(announced, size);
      if (before !== undefined)
        assert.ok(before.chunk.equals(before.copy), `chunk ${seen.length - 1} has changed`);
      before = { chunk, copy: Buffer.from(chunk) };
      seen.push(before.copy);
    }
    assert.ok(Buffer.concat(seen).equals(bytes));
    assert.ok(seen.slice(0, -1).every(({ length }) => length === MIB));
    assert.equal(seen.length, Math.ceil(size / MIB));
  });
}

test('readSnapshotChunks ends the call when the caller stops iterating', async (t) => {
  await using server = await serve(randomBytes(9 * MIB));
  const startCall = t.mock.method(server.session, 'startCall');
  for await (const _ of readSnapshotChunks(server.session)) break;
  assert.ok(startCall.mock.calls[0]?.result?.stream.destroyed);
});
