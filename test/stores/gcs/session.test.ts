import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { beforeEach, test } from 'node:test';
import type { PendingFile } from '../../../src/storage/store.ts';
import { isStoreError, NAME } from '../../support/stores/file-store.ts';
import { MIB } from '../../support/util/units.ts';
import { assertExplained } from '../errors.ts';
import { share } from '../fixtures.ts';
import { type PartHandler, startSessionServer } from './session-server.ts';
import { openGcs } from './setup.ts';

const PATH = `etcd/prod/${NAME}`;
const KEPT = 3 * 2 ** 18;
const CONTENT = randomBytes(20 * MIB);

const server = share(await startSessionServer());
beforeEach(() => server.objects.clear());

async function startUpload(onPart: PartHandler): Promise<PendingFile> {
  server.onPart = onPart;
  const pending = await openGcs(server.url).create(NAME);
  await pending.write(CONTENT);
  return pending;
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
    const pending = await startUpload(onPart);
    await pending.flush();
    assert.ok(server.objects.get(PATH)?.equals(CONTENT));
    await pending.discard();
    assert.equal(server.objects.size, 0);
  });
}

test('a resumable upload fails when the session is gone', async (t) => {
  const pending = await startUpload(({ isLast }) => (isLast ? 'gone' : undefined));
  await assertExplained(t, pending.flush(), 'not-found');
  await pending.discard();
  assert.equal(server.open(), 0);
});

test('a resumable upload fails when the service keeps nothing of it', async (t) => {
  const pending = await startUpload(({ isLast }) => (isLast ? { kept: 0, answer: 'tells' } : undefined));
  await assertExplained(t, pending.flush(), 'not-a-store');
  await pending.discard();
  assert.equal(server.open(), 0);
});

test('a resumable upload leaves what another program put there meanwhile', async () => {
  const pending = await startUpload(({ isLast }) => (isLast ? 'taken' : undefined));
  await assert.rejects(pending.flush(), isStoreError('taken'));
  await pending.discard();
  await assert.rejects(openGcs(server.url).writeText(NAME, 'text'), isStoreError('taken'));
});

test('a resumable upload is cancelled when it is discarded', async () => {
  const pending = await startUpload(() => undefined);
  assert.equal(server.open(), 1);
  await pending.discard();
  assert.equal(server.open(), 0);
});
