import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import {
  compactedTooFarError,
  findIncomparableError,
  restoredBetweenError,
  tooManyKeysError,
} from '../../../src/commands/diff.ts';
import { toExitCode } from '../../../src/errors.ts';
import { buildManifest } from '../../support/backups/sample-manifest.ts';

const NIGHT = '2026-11-21T02:17:00.000Z';
const NEXT = '2026-11-22T02:17:00.000Z';

/** Creates the manifest of a backup of one cluster. */
const createManifest = (startedAt: string, revision: number, raftTerm = 3, id = '5cb4cc4d2c7d2c3a') =>
  buildManifest({ name: `${revision}.db`, startedAt, revision, raftTerm, cluster: { name: 'prod', id } });

describe('the comparison of manifests in diff', () => {
  const first = createManifest(NIGHT, 1000);

  test('diff accepts backups of one cluster, even if nothing was written or the clock went back', () => {
    for (const newer of [
      createManifest(NEXT, 2000),
      createManifest(NEXT, 1000, 4),
      createManifest('2026-11-20T02:17:00.000Z', 900_000),
    ])
      assert.equal(findIncomparableError(first, newer), undefined);
  });

  const refused: [what: string, pair: Parameters<typeof findIncomparableError>, words: RegExp][] = [
    [
      'the wrong order',
      [createManifest(NEXT, 2000), first],
      /1000\.db is older than 2000\.db.* diff 1000\.db 2000\.db$/,
    ],
    [
      'a revision that fell',
      [first, createManifest(NEXT, 999)],
      /not have the same history: the revision fell from 1000 to 999/,
    ],
    [
      'a term that fell',
      [first, createManifest(NEXT, 2000, 2)],
      /not have the same history: the raft term fell from 3 to 2/,
    ],
    [
      'a revision that was lifted',
      [first, createManifest(NEXT, 10 ** 12)],
      /restored with a raised revision/,
    ],
    [
      'another cluster',
      [createManifest(NEXT, 2000, 3, '0123456789abcdef'), first],
      /not have the same history: the cluster's ID changed from 0123456789abcdef to 5cb4cc4d2c7d2c3a/,
    ],
  ];
  for (const [what, pair, words] of refused)
    test(`diff refuses ${what}`, () => {
      const failure = findIncomparableError(...pair) ?? assert.fail('it is not');
      assert.match(failure.message, words);
      assert.equal(toExitCode(failure), 2);
    });
});

test('diff exits with 2 if other backups must be named, and with 4 if the comparison is impossible', () => {
  const [older, newer] = [createManifest(NIGHT, 1000), createManifest(NEXT, 2000)];
  assert.equal(toExitCode(restoredBetweenError(older, newer, 900)), 2);
  assert.equal(toExitCode(compactedTooFarError(older, 1001)), 4);
  assert.equal(toExitCode(tooManyKeysError()), 4);
});
