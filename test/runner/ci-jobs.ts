import { matchesGlob } from 'node:path';

/**
 * The parts of a tier that GitHub runs as jobs of their own, named TIER-PART. The first match counts. Each job, with the first
 * build of its tools, should take at most half of its timeout on two cores.
 */
export const PARTS = {
  'etcd-restore': 'test/etcd/restore/**',
  'e2e-k3s': 'test/e2e/k3s*',
  'e2e-kubeadm': 'test/e2e/kubeadm.long.test.ts',
  'e2e-kubeadm-burst': 'test/e2e/kubeadm-{burst,stay}*',
  'e2e-kubeadm-flood': 'test/e2e/kubeadm-flood*',
  'e2e-kubeadm-outages': 'test/e2e/kubeadm-{advice,pause,power-cut}*',
  'e2e-kubeadm-stores': 'test/e2e/kubeadm-*',
  'e2e-operations': 'test/e2e/{advice,full-database,plugin,troubleshooting}*',
  'e2e-restore': 'test/e2e/{restore,node-script}*',
};

/** The job that runs a test file. The job with the tier's name runs all that no part has taken. */
export const findCiJob = (file: string): string | undefined =>
  Object.entries(PARTS).find(([, pattern]) => matchesGlob(file, pattern))?.[0] ?? file.split('/')[1];
