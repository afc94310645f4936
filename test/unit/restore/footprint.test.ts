import assert from 'node:assert/strict';
import { mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { describeJoinPlan } from '../../../src/restore/plan/text.ts';
import { recordNode } from '../../support/restore/footprint.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { fakeDiagnosis, fakeTarget } from './facts.ts';

test('the shared check accepts what a plan announces, and reports everything else', async () => {
  await using scratch = await scratchFolder('footprint');
  const locate = (name: string): string => join(scratch.path, 'var/lib/etcd', name);
  await mkdir(locate('member'), { recursive: true });
  for (const name of ['changed', 'deleted']) await writeFile(locate(name), 'old');
  let present = ['workload'];
  const list = async () => present;
  const check = await recordNode({
    root: scratch.path,
    directories: ['/'],
    ignored: [],
    listMounts: list,
    listBystanders: list,
  });
  const plan = describeJoinPlan(fakeTarget(), fakeDiagnosis());

  await rename(locate('member'), locate('member-before-restore-1'));
  await check(plan);
  await assert.rejects(check(''));

  for (const name of ['member-before-restore-1', 'deleted']) await rm(locate(name), { recursive: true });
  await writeFile(locate('changed'), 'new');
  present = [];
  await assert.rejects(check(plan), {
    actual: [
      'lost the data in /var/lib/etcd/member',
      'wrote /var/lib/etcd/changed',
      'removed /var/lib/etcd/deleted',
      'unmounted workload',
      'stopped workload',
    ],
  });
});
