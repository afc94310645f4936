import { matchesGlob } from 'node:path';

/** Tests that `--short` leaves out to save time. Run them yourself if you change what they test. */
export const LONG_TESTS = [
  'test/**/*.long.test.ts',
  'test/etcd/restore/{several,killed,killed-cluster,full-disk,versions,released,random,verify,from-member}.test.ts',
  'test/etcd/guard/{expendable,filling-up,stays-full,two-guards,window}.test.ts',
  'test/etcd/{endurance,last-good-backup,lost-backups,member-dies-inside,planted,raised-quota,repeat}.test.ts',
  'test/etcd/{defragment-growth,defragment-pause,nospace-growth,time-window,bolt/repack}.test.ts',
  'test/etcd/commands/{completion,history-page}.test.ts',
  'test/matrix/{failed-calls,long-histories}.test.ts',
  'test/image/git-install.test.ts',
  'test/e2e/node-script{,-podman}.test.ts',
  'test/{etcd,chart}/contract.test.ts',
  'test/etcd/support/**',
  'test/stores/{azure,gcs}/run.test.ts',
  'test/stores/copy/silent.test.ts',
  'test/chart/{drift,nulls,upgrades,names,installers,first-job,claim,bounds,apiserver,move,dead-node}.test.ts',
  'test/chart/{schema,installed,earlier-releases,undo-setting}.test.ts',
  'test/chart/commands/{apiserver-calls,drill-*}.test.ts',
  'test/chart/support/**',
  'test/e2e/{restore,restore-external,restore-keys,restore-several}.test.ts',
  'test/e2e/{browse,compose,disruption,external,lifecycle,node,recover-one-object}.test.ts',
];

/** Other tests that take much longer than the rest of their tier. `.cache/test-times.json` shows them. */
export const SLOW_TESTS = [
  'test/{e2e,matrix,random}/**',
  'test/image/image.test.ts',
  'test/etcd/restore/**',
  'test/etcd/{comparison,defragment-three-members,data-loss}.test.ts',
  'test/stores/{copy/run,run/s3,run/s3-faults,s3/refused}.test.ts',
  'test/core/{comparison,nospace}.test.ts',
];

export const isLong = (file: string): boolean => LONG_TESTS.some((pattern) => matchesGlob(file, pattern));

/** Slow files start first, so that none of them runs alone at the end. */
export const isSlow = (file: string): boolean =>
  isLong(file) || SLOW_TESTS.some((pattern) => matchesGlob(file, pattern));
