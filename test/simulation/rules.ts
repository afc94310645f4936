export const RULES = {
  kept: 'the last backup from before a loss is not deleted until it is released',
  alarm: 'the alarm names that backup, or the run says that it cannot know',
  restore: 'the default of restore is that backup, and never an old one because of a cleanup',
  quiet: 'a cluster that lost nothing raises no alarm',
  compaction: 'a loss postpones compaction once, unless the previous run has waited',
  hold: "an operator's hold ends only when the operator ends it",
  space:
    'a tight disk costs a run at most one backup, in exchange for its own, and only if the rules delete none',
  end: 'after the advised releases, the alarms end',
};
export type Rule = keyof typeof RULES;

/** The limits that docs/data-loss.md summarizes, each with the percentage of the fixed histories that it may excuse. */
export const LIMITS = {
  outnumbered: [6.5, 'so many objects were created before the next backup that half as many existed again'],
  outgrown: [0.6, 'a wiped etcd had half of its objects again at the first backup, and no sign of the wipe'],
  untraced: [
    3.5,
    'data was lost after a restore or an undo, and nothing showed which backup the cluster had',
  ],
  tooManyHolds: [1.5, 'a loss was neither the oldest, one of the two newest, nor the largest'],
  sharedName: [7, 'a backup of a clone with the same name was taken for one of the cluster'],
  disowned: [
    1.5,
    'after a restore by hand, a run did not repeat an earlier alarm, although its backup stayed held',
  ],
  wipedTwice: [0.05, 'after two restores by hand and two wipes, a node kept the backup without an alarm'],
  unaware: [1.5, 'restore ran without etcd, on a node that had no run since the loss'],
  gap: [0.3, 'the backups that showed a gradual decline were lost with their disk'],
  forgotten: [0.4, 'a hold was lost with its disk before the second store accepted it'],
  unseen: [0.3, 'only the second store had the backup, and it was down, or the run was a rescue'],
  unreported: [0.6, 'a run was killed before it told the other nodes about its backup'],
  erased: [2.5, 'etcd was wiped or restored again before the node with the backup learned of the loss'],
} as const;
export type Limit = keyof typeof LIMITS;
