import { test } from 'node:test';
import { CHART } from '../support/kubernetes/chart.ts';
import { observeChart } from '../support/contract/chart.ts';
import { assertStillOffered, readContract } from '../support/contract/contract.ts';
import { observeKubernetes } from '../support/contract/kubernetes.ts';
import { getJobScript } from '../support/process/run-job.ts';

const { chart, kubernetes, valuesFiles } = readContract();

test('the released values files give the same objects, alerts and variables', async () =>
  assertStillOffered(chart, await observeChart(CHART, valuesFiles)));

test('commands with a kube-apiserver have the released exit codes, JSON fields and metrics', async () =>
  assertStillOffered(kubernetes, await observeKubernetes(getJobScript())));
