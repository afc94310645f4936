/** A small change of the source that can harm data, and that a test must therefore find. */
export interface Fault {
  name: string;
  file: string;
  /** Occurs exactly once in `file`. It contains no message text, so that a rewording does not affect it. */
  find: string;
  replace: string;
  /** The test files that could find the fault, cheapest first. Long tests are skipped, as in `.ci/run`. */
  tests: readonly string[];
}

// The faults were chosen from the source alone. If one survives, add a test instead of replacing the fault.
export const FAULTS: readonly Fault[] = [
  // The gate
  {
    name: 'gate-skips-lock-check',
    file: 'src/run/gate.ts',
    find: 'await lock.ensure();',
    replace: '',
    tests: ['test/core/lock.test.ts'],
  },
  {
    name: 'gate-opens-without-confirmation',
    file: 'src/run/gate.ts',
    find: ' && backup.skipConfirmed',
    replace: '',
    tests: ['test/unit/run/permit.test.ts'],
  },
  {
    name: 'gate-ignores-relapse',
    file: 'src/etcd/cluster/recheck.ts',
    find: '(allowedSince ?? now) : undefined',
    replace: '(allowedSince ?? now) : allowedSince',
    tests: ['test/core/defragment-three-members.test.ts'],
  },
  {
    name: 'deletion-matches-prefix',
    file: 'src/etcd/cluster/changes.ts',
    find: 'request_delete_range: { key }',
    replace: 'request_delete_range: { key, range_end: Buffer.concat([key, Buffer.from([0xff])]) }',
    tests: ['test/core/guard.test.ts'],
  },

  // The comparison of the members
  {
    name: 'comparison-accepts-different-digests',
    file: 'src/etcd/cluster/consistency.ts',
    find: ' && distinct.size === 1',
    replace: '',
    tests: ['test/core/comparison.test.ts'],
  },
  {
    name: 'comparison-ignores-missing-digest',
    file: 'src/etcd/cluster/consistency.ts',
    find: 'known.length === hashes.length && ',
    replace: '',
    tests: ['test/etcd/comparison.test.ts'],
  },
  {
    name: 'comparison-hashes-damaged-member',
    file: 'src/etcd/cluster/consistency.ts',
    find: 'damaged?.[id] === undefined',
    replace: 'id',
    tests: ['test/etcd/comparison.test.ts'],
  },
  {
    name: 'comparison-trusts-old-hashes',
    file: 'src/etcd/cluster/agreement.ts',
    find: '> MAX_COMPACTION_AGE_MS',
    replace: '> Infinity',
    tests: ['test/etcd/comparison.test.ts'],
  },
  {
    name: 'comparison-trusts-any-compaction',
    file: 'src/etcd/cluster/agreement.ts',
    find: ' || !(await isCompactedTo(connection, key.value))',
    replace: '',
    tests: ['test/etcd/comparison.test.ts'],
  },
  {
    name: 'comparison-misses-role-lock',
    file: 'src/etcd/lock/lock.ts',
    find: 'list(LOCK_ROLE_PREFIX)).length > 0',
    replace: 'list(PAUSE_ROLE_PREFIX)).length > 0',
    tests: ['test/etcd/comparison.test.ts'],
  },
  {
    name: 'gate-accepts-old-hashes',
    file: 'src/run/gate.ts',
    find: '!isCurrent(run.cluster.hashes)',
    replace: 'false',
    tests: ['test/etcd/comparison.test.ts'],
  },
  {
    name: 'backup-publishes-outvoted-source',
    file: 'src/run/steps/backup/compare.ts',
    find: 'throw new OutvotedSource(member)',
    replace: 'return',
    tests: ['test/core/comparison.test.ts'],
  },

  // Verification
  {
    name: 'backup-ignores-checksum',
    file: 'src/backup/verify.ts',
    find: '!hash.copy().digest().equals(tail)',
    replace: 'false',
    tests: ['test/unit/backup/verify.test.ts'],
  },
  {
    name: 'read-back-ignores-decoded-snapshot',
    file: 'src/backup/verify.ts',
    find: 'decoded.end(), snapshot',
    replace: 'snapshot, snapshot',
    tests: ['test/unit/backup/stored.test.ts'],
  },
  {
    name: 'backup-accepts-short-snapshot',
    file: 'src/backup/write.ts',
    find: 'raw.size !== announcedBytes',
    replace: 'raw.size > announcedBytes',
    tests: ['test/unit/backup/stored.test.ts'],
  },
  {
    name: 'backup-ignores-different-hash',
    file: 'src/run/steps/backup/compare.ts',
    find: "result?.kind !== 'differs'",
    replace: 'true',
    tests: ['test/unit/run/backup-checks.test.ts'],
  },

  // Retention
  {
    name: 'prune-skips-manifest-check',
    file: 'src/backup/prune.ts',
    find: '(await filterScheduled(search, next))',
    replace: 'next',
    tests: ['test/unit/backup/holds.test.ts', 'test/unit/backup/prune.test.ts'],
  },
  {
    name: 'prune-deletes-oldest-rescue',
    file: 'src/backup/retention.ts',
    find: '.slice(NEWEST_RESCUES, -1)',
    replace: '.slice(NEWEST_RESCUES)',
    tests: ['test/unit/backup/retention-model.test.ts'],
  },
  {
    name: 'prune-ignores-single-doubt',
    file: 'src/run/plan/backup.ts',
    find: 'doubts.length > 0',
    replace: 'doubts.length > 1',
    tests: ['test/unit/run/plan/backup.test.ts'],
  },

  // Holds and loss detection
  {
    name: 'loss-ignores-lower-revision',
    file: 'src/backup/loss/compare.ts',
    find: 'current.revision < previous.revision',
    replace: 'false',
    tests: ['test/unit/backup/loss.test.ts'],
  },
  {
    name: 'loss-counts-routine-objects',
    file: 'src/util/routine-resources.ts',
    find: 'ROUTINE_RESOURCES.includes(resource) ||\n  ALWAYS_LISTED',
    replace: 'ALWAYS_LISTED',
    tests: ['test/unit/backup/loss.test.ts'],
  },
  {
    name: 'loss-ignores-restored-backup',
    file: 'src/backup/loss/detect.ts',
    find: 'restored ?? choosePrevious(',
    replace: 'choosePrevious(',
    tests: ['test/unit/backup/loss-simulation.test.ts'],
  },
  {
    name: 'loss-ignores-newer-backup-of-node',
    file: 'src/backup/loss/detect.ts',
    find: 'around && areRelated(last, next)',
    replace: 'false && around',
    tests: ['test/unit/backup/loss-simulation.test.ts'],
  },
  {
    name: 'loss-forgets-possible-loss',
    file: 'src/backup/loss/detect.ts',
    find: '!isLossPossible(knowledge, last, next)',
    replace: 'true',
    tests: ['test/unit/backup/loss-simulation.test.ts'],
  },
  {
    name: 'loss-passes-over-other-id',
    file: 'src/backup/loss/decide.ts',
    find: '[checkLastBackups, checkOtherIds]',
    replace: '[checkLastBackups]',
    tests: ['test/unit/backup/loss-other-ids.test.ts'],
  },
  {
    name: 'loss-reports-alarm-of-clone',
    file: 'src/backup/loss/decide.ts',
    find: 'ids.includes(raisedBy)',
    replace: 'true',
    tests: ['test/unit/backup/loss-other-ids.test.ts'],
  },
  {
    name: 'loss-opens-by-hold-of-clone',
    file: 'src/backup/loss/decide.ts',
    find: "loss.state === 'possible' ? loss :",
    replace: 'false ? loss :',
    tests: ['test/unit/backup/loss-other-ids.test.ts'],
  },
  {
    name: 'loss-takes-over-on-each-node',
    file: 'src/backup/loss/decide.ts',
    find: 'first.backups : listKnownBackups(knowledge)',
    replace: 'first.backups : [...first.backups, ...store.backups]',
    tests: ['test/unit/backup/loss-other-ids.test.ts'],
  },
  {
    name: 'loss-compares-with-stale-clone',
    file: 'src/backup/loss/other-ids.ts',
    find: 'isOlder(last.name, next.baseline ?? last.name)',
    replace: 'false',
    tests: ['test/unit/backup/loss-other-ids.test.ts'],
  },
  {
    name: 'loss-ends-by-earlier-release',
    file: 'src/backup/loss/decide.ts',
    find: ' || noticedAt === current?.startedAt) return false;\n  return (store.releasedUpTo.get(backup) ?? Infinity) >= Date.parse(noticedAt);',
    replace: ') return false;\n  return true;',
    tests: ['test/unit/backup/loss-simulation.test.ts'],
  },
  {
    name: 'loss-ends-largest-hold',
    file: 'src/backup/loss/limits.ts',
    find: 'largest.includes(index)',
    replace: 'false',
    tests: ['test/unit/backup/loss-simulation.test.ts'],
  },
  {
    name: 'keep-ignores-backup-on-other-node',
    file: 'src/backup/keep.ts',
    find: '[...substitutes, ...possible, ...expiring]',
    replace: '[...possible, ...expiring]',
    tests: ['test/unit/backup/loss-simulation.test.ts'],
  },
  {
    name: 'keep-ignores-restored-backup',
    file: 'src/backup/keep.ts',
    find: 'forRestore.includes(backup.name)',
    replace: 'false',
    tests: ['test/unit/backup/loss-simulation.test.ts'],
  },
  {
    name: 'prune-ignores-failed-loss-check',
    file: 'src/run/steps/prune.ts',
    find: 'manifest.uncompared',
    replace: 'false',
    tests: ['test/unit/backup/retention-model.test.ts'],
  },
  {
    name: 'compaction-ignores-suspected-loss',
    file: 'src/run/steps/compact.ts',
    find: 'losses?.compactionWaits',
    replace: 'false',
    tests: ['test/core/data-loss.test.ts'],
  },

  // The second copy
  {
    name: 'copy-accepts-damaged-source',
    file: 'src/backup/copy.ts',
    find: 'digest, stored,',
    replace: 'digest, digest,',
    tests: ['test/unit/backup/retention-model.test.ts'],
  },
  {
    name: 'copy-prunes-despite-doubts',
    file: 'src/run/steps/copy.ts',
    find: '!mayDelete',
    replace: 'false',
    tests: ['test/unit/backup/retention-model.test.ts'],
  },

  // The lock
  {
    name: 'lock-accepts-other-holder',
    file: 'src/etcd/lock/lock.ts',
    find: 'found.leaseId === this.leaseId && ',
    replace: '',
    tests: ['test/core/lock.test.ts'],
  },
  {
    name: 'role-lock-allows-two-holders',
    file: 'src/etcd/lock/role-lock.ts',
    find: 'listOthers()).length > 0',
    replace: 'listOthers()).length > 1',
    tests: ['test/core/lock.test.ts'],
  },

  // The compaction target
  {
    name: 'compaction-passes-backup',
    file: 'src/run/steps/compact.ts',
    find: 'Math.min(revision, guarantee.manifest.revision)',
    replace: 'revision',
    tests: ['test/core/compaction.test.ts'],
  },
  {
    name: 'window-shrinks-without-backup',
    file: 'src/run/plan/compact.ts',
    find: ' && backup.enabled',
    replace: '',
    tests: ['test/unit/run/plan/compaction.test.ts'],
  },

  // The order of defragmentation and disarm
  {
    name: 'defragment-starts-with-leader',
    file: 'src/run/steps/defragment.ts',
    find: 'member.id !== leaderId',
    replace: 'member.id === leaderId',
    tests: ['test/core/defragment-three-members.test.ts'],
  },
  {
    name: 'defragment-skips-wait',
    file: 'src/run/steps/defragment.ts',
    find: 'await gate.waitUntilSafe({ steadyMs: waitMs,',
    replace: 'await gate.waitUntilSafe({ steadyMs: 0,',
    tests: ['test/core/defragment-three-members.test.ts'],
  },
  {
    name: 'disarm-ignores-full-member',
    file: 'src/run/steps/disarm.ts',
    find: 'fullest.usage >= MAX_USAGE',
    replace: 'fullest.usage >= Infinity',
    tests: ['test/core/nospace.test.ts', 'test/etcd/nospace.test.ts'],
  },

  // The restore's checks
  {
    name: 'restore-ignores-healthy-peers',
    file: 'src/restore/plan/diagnosis.ts',
    find: 'if (healthyCluster === undefined) return',
    replace: 'if (true) return',
    tests: ['test/unit/restore/plan.test.ts'],
  },
  {
    name: 'restore-accepts-other-cluster',
    file: 'src/restore/plan/backup.ts',
    find: ' && !hasLostData(facts)',
    replace: ' && hasLostData(facts)',
    tests: ['test/unit/restore/plan.test.ts'],
  },
  {
    name: 'restore-accepts-wrong-encryption-key',
    file: 'src/restore/plan/encryption-keys.ts',
    find: 'canDecrypt(secret, one) !== false',
    replace: 'true',
    tests: ['test/unit/restore/plan.test.ts'],
  },
  {
    name: 'restore-ignores-newer-peer',
    file: 'src/restore/plan/diagnosis.ts',
    find: 'best.revision > estimateRevision(own)',
    replace: 'false',
    tests: ['test/unit/restore/plan.test.ts'],
  },
  {
    name: 'join-stops-healthy-member',
    file: 'src/restore/plan/join.ts',
    find: 'waitsForRestore: isHealthy',
    replace: 'waitsForRestore: false',
    tests: ['test/unit/restore/plan.test.ts'],
  },
  {
    name: 'restore-ignores-other-quorum',
    file: 'src/restore/plan/phases.ts',
    find: ' || hasQuorum(cluster)',
    replace: '',
    tests: ['test/unit/restore/plan.test.ts'],
  },
  {
    name: 'restore-accepts-low-revision',
    file: 'src/restore/plan/phases.ts',
    find: 'revision < lowest',
    replace: 'false',
    tests: ['test/unit/restore/plan.test.ts'],
  },
];
