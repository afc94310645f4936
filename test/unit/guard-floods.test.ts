import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { test, type TestContext } from 'node:test';
import { formatBackupName } from '../../src/backup/catalog.ts';
import { readLastRescue } from '../../src/guard/observe/assess.ts';
import { decide } from '../../src/guard/decide/decide.ts';
import { createState, recordCheck } from '../../src/guard/decide/state.ts';
import { decideAssessed, fakeCheck, probeFake } from '../support/etcd/fake-check.ts';
import { toGuardPolicy } from '../../src/guard/decide/rescue.ts';
import { computeWindow } from '../../src/run/plan/compact.ts';
import { decideMembers } from '../../src/run/plan/defragment.ts';
import { SEED } from '../runner/seed.ts';
import { CLUSTER, putBackup } from '../support/backups/sample-manifest.ts';
import { fakeCluster, fakeMember, loadPolicy } from '../support/etcd/cluster-status.ts';
import { createEmptyStore } from '../support/stores/small-store.ts';
import { createRandom } from '../support/util/random.ts';
import { MIB } from '../support/util/units.ts';

// The guard's decisions and its store during a write loop. Only the database is a model, with sizes in percent of the quota.

const PERCENT = 20 * MIB;
const REVISIONS_PER_PERCENT = 1000;
const CHECKS = 12;
const START = Date.UTC(2026, 0, 1);

interface Flood {
  threshold: number;
  /** Between two checks. */
  growth: number;
  window: number;
  live?: number;
  pauseMinutes?: number;
  maxPause?: string;
  /** `guard --every 30s` instead of a Job every ten minutes. */
  isLoop?: boolean;
  /** How much smaller the file of the member that is backed up is. */
  skew?: number;
}

function modelCluster(file: number, inUse: number) {
  const status = { dbSize: file * PERCENT, dbSizeInUse: inUse * PERCENT };
  return fakeCluster(['a', 'b', 'c'].map((name) => fakeMember(name, { status })));
}

/** Returns the runs, and whether the file became full before the last check. */
async function simulate(t: TestContext, flood: Flood) {
  const { threshold, growth, window, live = 0, pauseMinutes = 30, maxPause = '0', isLoop, skew = 0 } = flood;
  await using place = await createEmptyStore();
  const config = toGuardPolicy(
    loadPolicy({
      BACKUP_STORE: dirname(place.folder),
      CLUSTER_NAME: CLUSTER.name,
      QUOTA_BYTES: String(100 * PERCENT),
      GUARD_QUOTA_USAGE: String(threshold / 100),
      GUARD_MIN_PAUSE: `${pauseMinutes}m`,
      COMPACTION_RETENTION: String(window * REVISIONS_PER_PERCENT),
      DEFRAG_MAX_PAUSE: maxPause,
    }),
  );
  const { minPauseMs } = config.guard;
  const runs: { file: number; minute: number }[] = [];
  let [file, inUse, now] = [live, live, START];
  let state = createState('loop');

  async function check() {
    const cluster = modelCluster(file, inUse);
    const circumstances = { config, now, date: new Date(now), isLoopConfirmed: false };
    const situation = probeFake(cluster, { ...circumstances, state: isLoop ? state : createState('once') });
    const { fullest } = situation.seen;
    if (decide(situation).name !== 'observe' || !fullest) return 'quiet';
    const since = new Date(now - minPauseMs);
    const { lastRescue } = await readLastRescue(config, CLUSTER.id, since, fullest, t.signal);
    const kept = Math.min(inUse, live + computeWindow(cluster, config).window / REVISIONS_PER_PERCENT);
    const estimate = { bytes: (file - kept) * PERCENT, includesHistory: true, basis: 'the model' };
    if (decideAssessed(situation, { cluster, estimate, lastRescue }).name !== 'run') return 'assessed';

    runs.push({ file, minute: (now - START) / 60_000 });
    const at = new Date(now);
    await putBackup(place.store, formatBackupName({ at, revision: runs.length, compression: 'zstd' }), {
      rescue: true,
      finishedAt: at.toISOString(),
      raw: { size: (file - skew) * PERCENT, sha256: 'a'.repeat(64) },
    });
    inUse = kept;
    if (decideMembers(modelCluster(file, inUse), config).every(({ decision }) => decision.do)) file = inUse;
    return 'run';
  }

  for (let count = 0; count < CHECKS; count += 1) {
    now += isLoop ? 30_000 : 600_000;
    inUse += growth;
    file = Math.max(file, inUse);
    if (file >= 100) break;
    state = recordCheck(state, fakeCheck(file / 100, { kind: await check() }), config.guard, now);
  }
  return { runs, isFull: file >= 100 };
}

for (const isLoop of [false, true])
  test(`${isLoop ? 'in a loop' : 'in Jobs'}, a lower threshold never keeps the guard from running before the file is full, and the pause otherwise holds`, async (t) => {
    const random = createRandom(SEED);
    const filled: Flood[] = [];
    for (let count = 0; count < 60; count += 1) {
      const flood = {
        threshold: 20 + random.below(60),
        growth: 1 + random.below(19),
        window: 1 + random.below(100),
        live: random.below(40),
        pauseMinutes: random.pick([5, 30, 60, 360]),
        maxPause: random.pick(['0', '7s']),
        isLoop,
      };
      const { runs, isFull } = await simulate(t, flood);
      if (isFull && (runs.at(-1)?.file ?? 0) < 80) filled.push(flood);
      for (const [index, { file, minute }] of runs.entries()) {
        const previous = runs[index - 1];
        if (previous && minute - previous.minute < flood.pauseMinutes)
          assert.ok(file >= (previous.file < 80 ? 80 : 90), JSON.stringify({ flood, runs }));
      }
    }
    assert.equal(filled.length, 0, `for example ${JSON.stringify(filled[0])}`);
  });

for (const [what, flood] of Object.entries({
  'a lower threshold': { threshold: 50 },
  'the default threshold, also if the backup is of a smaller file': { threshold: 80, skew: 10 },
}))
  test(`live data between 80 and 90 % gets one run per pause with ${what}`, async (t) => {
    const { runs } = await simulate(t, { ...flood, live: 81, growth: 2, window: 0 });
    assert.deepEqual(
      runs.map(({ minute }) => minute),
      [10, 40, 70, 100],
    );
  });

test('with a lower threshold, backups of a smaller file cause at most one more run per pause', async (t) => {
  const { runs } = await simulate(t, {
    threshold: 50,
    skew: 10,
    live: 78,
    growth: 2,
    window: 0,
    pauseMinutes: 60,
  });
  assert.deepEqual(
    runs.map(({ minute }) => minute),
    [10, 20, 70, 80],
  );
});
