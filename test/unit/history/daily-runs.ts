import { type HistoryRun, toHistoryRuns } from '../../../src/history/runs.ts';
import { fakeManifest, type ManifestChanges } from '../../support/backups/fake-manifests.ts';
import { DAY_MS } from '../../support/util/units.ts';

export const NOW = Date.UTC(2026, 10, 22, 8);

/** Creates one run a day until yesterday, with 1000 revisions each. Single runs can be changed by their index. */
export const fakeDailyRuns = (
  count: number,
  changes: Record<number, Partial<ManifestChanges>> = {},
): HistoryRun[] =>
  toHistoryRuns(
    Array.from({ length: count }, (_, run) =>
      fakeManifest({ at: NOW - (count - run) * DAY_MS, revision: 1000 * (run + 1), ...changes[run] }),
    ),
    NOW,
  );
