/** Settings with which a run only takes a backup. */
export const BACKUP_ONLY = { COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false' };

/** Settings with which a run that continues after a failed backup compacts and defragments, so that a test sees it. */
export const LOW_THRESHOLDS = {
  COMPACTION_RETENTION: '1',
  DEFRAG_WAIT: '0s',
  DEFRAG_MIN_DB_SIZE: '1Mi',
  DEFRAG_MIN_FRAGMENTATION: '0.05',
};
