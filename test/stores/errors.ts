import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { formatDiagnostic, toDiagnostic } from '../../src/errors.ts';
import type { StoreErrorCode } from '../../src/storage/store.ts';
import { isStoreError } from '../support/stores/file-store.ts';

/** Replaces what differs between runs or machines. */
export const normalize = (text: string): string =>
  text
    .replaceAll(/(?:\/[\w.-]+)*\/etcd-upkeep-([a-z0-9-]+)-[A-Za-z0-9]{6}\b/g, '/$1')
    .replaceAll(/etcd-upkeep-[0-9a-f]{16}/g, 'etcd-upkeep-RANDOM')
    .replaceAll(/\d{8}T\d{6}Z/g, 'TIME')
    .replaceAll(/(127\.0\.0\.1|\.test):\d+/g, '$1:PORT')
    // Node's own text for a network or TLS error depends on its version, and on when the connection broke.
    .replaceAll(/\((?!AWS_)(?:[A-Z_]{5,}|TimeoutError), .*\)\. /gs, '(NETWORK ERROR). ');

/** Asserts the code of a store's error, and the data in its message. Returns the message for a snapshot. */
export async function explainFailure(
  work: Promise<unknown>,
  code: StoreErrorCode,
  ...data: string[]
): Promise<string> {
  const error = await work.then(
    () => assert.fail(`expected the error ${code}`),
    (reason: unknown) => reason,
  );
  isStoreError(code, ...data)(error);
  return normalize(formatDiagnostic(toDiagnostic(error)));
}

/** Like `explainFailure`, and compares the message with its snapshot. */
export async function assertExplained(
  t: TestContext,
  ...args: Parameters<typeof explainFailure>
): Promise<void> {
  t.assert.snapshot(await explainFailure(...args));
}

/** Asserts that a store refuses to remove a file until that time, or without an end. */
export async function assertRetained(t: TestContext, removal: Promise<void>, until?: string): Promise<void> {
  await assertExplained(t, removal, 'retained');
  await assert.rejects(removal, { until: until && new Date(until) });
}
