import { test } from 'node:test';
import { CHART } from '../support/kubernetes/chart.ts';
import { observeChart } from '../support/contract/chart.ts';
import { assertStillOffered, RELEASES, readContract } from '../support/contract/contract.ts';
import { observeKubernetes } from '../support/contract/kubernetes.ts';
import { getJobScript } from '../support/process/run-job.ts';

for (const commit of RELEASES) {
  const { chart: released, valuesFiles } = readContract(commit);
  // The default is auto, because a transfer makes writes fail. The upgrade notes of 0.4.0 say so.
  const chart = released.filter((fact) => fact !== 'DEFRAG_MOVE_LEADER=true');

  test(`the values files of ${commit} give the same objects, alerts and variables`, async () => {
    // The default retention changed, as the upgrade notes of 0.2.0 say.
    const unchanged = chart.filter((fact) => !fact.startsWith('BACKUP_KEEP_'));
    assertStillOffered(unchanged, await observeChart(CHART, valuesFiles));
  });
}

test('commands with a kube-apiserver have the released exit codes, JSON fields and metrics', async (t) => {
  const facts = await observeKubernetes(getJobScript());
  for (const commit of RELEASES)
    await t.test(`the Kubernetes commands keep the contract of ${commit}`, () =>
      assertStillOffered(readContract(commit).kubernetes, facts),
    );
});
