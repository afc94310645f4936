import assert from 'node:assert/strict';
import { test } from 'node:test';
import { examineAndDecide } from '../support/etcd/fake-check.ts';
import { CLUSTERS } from '../support/ordinary/clusters.ts';
import { connectToModel } from '../support/ordinary/connection.ts';
import { FILL_EVENTS, judge, playFill } from '../support/ordinary/events.ts';
import { EVENT_BYTES, toGuardFacts } from '../support/ordinary/facts.ts';
import { MIB } from '../support/util/units.ts';

// Every way to fill every ordinary cluster. test/etcd/guard/ordinary-clusters.long.test.ts repeats some on real etcd.

const now = new Date();
const onError = (error: unknown) => assert.fail(String(error));

for (const [name, cluster] of Object.entries(CLUSTERS))
  for (const [title, event] of Object.entries(FILL_EVENTS))
    test(`${name}: the guard is right about ${title}`, async () => {
      const mistakes: string[] = [];
      for (const phase of [0, 2, 4]) {
        const { etcd, needed } = playFill(cluster, event, EVENT_BYTES, phase);
        const { gain, ...facts } = toGuardFacts(etcd);
        const { connection, cost } = connectToModel(etcd);
        // With backups on node disks, the guard's node may have none.
        for (const past of [facts.past, undefined]) {
          const { cause, reason } = await examineAndDecide({ ...facts, past, connection, now, onError });
          const mistake = judge(needed, cause, gain);
          // Only a backup shows the size of deleted keys, so the guard takes one.
          const needsBackup = !past && !cause && (cluster.isPlain || needed === 'no order');
          if (mistake && !needsBackup)
            mistakes.push(
              `minute ${phase}, ${past?.name ?? 'no backup'}: ${mistake}: ${reason}; ${cause?.filledBy}`,
            );
        }
        assert.ok(cost.maxLoadedBytes < 80 * MIB);
      }
      assert.deepEqual(mistakes, []);
    });
