import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, before, beforeEach, describe, test } from 'node:test';
import type { PendingFile } from '../../../src/storage/store.ts';
import { NAME, isStoreError } from '../../support/stores/file-store.ts';
import { openGcs } from './setup.ts';
import { type PartHandler, type SessionServer, startSessionServer } from './session-server.ts';
import { MIB } from '../../support/util/units.ts';

const PATH = `etcd/prod/${NAME}`;
const KEPT = 3 * 2 ** 18;

describe('a resumable upload', () => {
  let server: SessionServer;

  before(async () => {
    server = await startSessionServer();
  });
  beforeEach(() => {
    server.objects.clear();
  });
  after(() => server[Symbol.asyncDispose]());

  async function written(onPart: PartHandler): Promise<{ pending: PendingFile; content: Buffer }> {
    server.onPart = onPart;
    const content = randomBytes(20 * MIB);
    const pending = await openGcs(server.url).create(NAME);
    await pending.write(content);
    return { pending, content };
  }

  const recovers: Record<string, PartHandler> = {
    'only a piece of a part was kept': ({ count }) =>
      count === 1 ? { kept: KEPT, answer: 'tells' } : undefined,
    'nothing of the first part was kept': ({ count }) =>
      count === 0 ? { kept: 0, answer: 'is lost' } : undefined,
    'a part was cut off': ({ count }) => (count === 1 ? { kept: KEPT, answer: 'is lost' } : undefined),
    'the answer to a part was lost': ({ count }) =>
      count === 0 ? { kept: 8 * MIB, answer: 'is lost' } : undefined,
    'the last answer was lost': ({ isLast }) => (isLast ? { kept: 8 * MIB, answer: 'is lost' } : undefined),
    'the last part was cut off twice': ({ isLast, count }) =>
      isLast && count < 4 ? { kept: KEPT, answer: 'is lost' } : undefined,
  };
  for (const [fault, onPart] of Object.entries(recovers)) {
    test(`a resumable upload continues at the service's offset when ${fault}`, async () => {
      const { pending, content } = await written(onPart);
      await pending.flush();
      assert.ok(server.objects.get(PATH)?.equals(content));
      await pending.discard();
      assert.equal(server.objects.size, 0);
    });
  }

  test('a resumable upload fails when the session is gone', async () => {
    const { pending } = await written(({ isLast }) => (isLast ? 'gone' : undefined));
    await assert.rejects(pending.flush(), isStoreError('not-found', /unfinished upload/));
    await pending.discard();
    assert.equal(server.open(), 0);
  });

  test('a resumable upload fails when the service keeps nothing of it', async () => {
    const { pending } = await written(({ isLast }) => (isLast ? { kept: 0, answer: 'tells' } : undefined));
    await assert.rejects(pending.flush(), isStoreError('not-a-store', /it does not store the data/));
    await pending.discard();
    assert.equal(server.open(), 0);
  });

  test('a resumable upload leaves what another program put there meanwhile', async () => {
    const { pending } = await written(({ isLast }) => (isLast ? 'taken' : undefined));
    await assert.rejects(pending.flush(), isStoreError('taken'));
    await pending.discard();
    await assert.rejects(openGcs(server.url).writeText(NAME, 'text'), isStoreError('taken'));
  });

  test('a resumable upload is cancelled when it is discarded', async () => {
    const { pending } = await written(() => undefined);
    assert.equal(server.open(), 1);
    await pending.discard();
    assert.equal(server.open(), 0);
  });
});
