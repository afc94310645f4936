import { toHoldName, toReleaseName } from '../../src/backup/catalog.ts';
import type { Random } from '../support/util/random.ts';
import { assertCommandEnded, runCommand } from '../support/process/run-command.ts';
import { getReport } from '../support/run/report.ts';
import type { EndedRun } from './ended-run.ts';
import { CLUSTER } from './shape.ts';
import type { Testbed } from './testbed.ts';
import { readStoredBackups, type StoredBackup } from './stored-backups.ts';

// Checks what holds, rescue backups and the second store must keep and must delete.

const MAX_RESCUES = 3;

const isHeld = ({ released }: Testbed, { manifest }: StoredBackup): boolean =>
  manifest.hold !== undefined && !released.has(manifest.name);

/** Releases some of the held backups, as an operator would between two runs. */
export async function releaseRandomHolds(testbed: Testbed, random: Random): Promise<void> {
  for (const { manifest } of testbed.stored.filter(
    (backup) => isHeld(testbed, backup) && random.next() < 0.4,
  )) {
    const env = { ...testbed.storage.env, CLUSTER_NAME: CLUSTER };
    assertCommandEnded(await runCommand(['release', manifest.name], env), 0);
    testbed.released.add(manifest.name);
  }
}

/** @param before what the first store had before the run */
export async function checkRetention(
  testbed: Testbed,
  run: EndedRun,
  before: readonly StoredBackup[],
): Promise<string[]> {
  const created = testbed.stored.filter((backup) => !before.includes(backup));
  const onlyRescues = created.every(({ manifest }) => manifest.rescue);
  const gone = before.filter((backup) => !testbed.stored.includes(backup));
  // Deleting the ballast of a full cluster is a suspected loss, which holds a rescue backup.
  const files = await testbed.storage.list();
  const rescues = testbed.stored.filter(
    ({ manifest }) => manifest.rescue && !files.has(toHoldName(manifest.name)),
  );
  const report = run.result.report && getReport(run.result);
  const wasPruned = run.others.length === 0 && report?.steps.prune.status === 'done';
  return [
    ...gone
      .filter((backup) => isHeld(testbed, backup))
      .map(({ manifest }) => `the held ${manifest.name} is gone`),
    ...gone
      .filter(({ manifest }) => onlyRescues && !manifest.rescue)
      .map(({ manifest }) => `a rescue deleted the scheduled ${manifest.name}`),
    ...(wasPruned && run.injected.length === 0 && rescues.length > MAX_RESCUES
      ? [`${rescues.length} rescue backups are kept`]
      : []),
    ...(await checkCopies(testbed, run)),
  ];
}

async function checkCopies(testbed: Testbed, run: EndedRun): Promise<string[]> {
  const { second, ledger, released } = testbed;
  if (second === undefined) return [];
  const before = second.stored;
  second.stored = await readStoredBackups(second.storage, ledger, second.backups);
  const files = await second.storage.list();
  const faults = [
    ...second.stored.flatMap(({ manifest, faults: found }) =>
      found.map((one) => `copy ${manifest.name}: ${one}`),
    ),
    ...before
      .filter((backup) => isHeld(testbed, backup) && !files.has(backup.manifest.name))
      .map(({ manifest }) => `the held copy ${manifest.name} is gone`),
  ];
  const { backup, copy, exitCode } = run.result.report ? getReport(run.result) : {};
  if (copy?.status === 'done' && run.others.length === 0 && !files.has(backup?.name ?? ''))
    faults.push(`the report says that ${backup?.name} was copied, and it is not in the second store`);
  const isQuiet = run.injected.every(({ begun }) => !begun) && run.settings.incident === undefined;
  if (!isQuiet || run.wasBusy || exitCode !== 0) return faults;
  if (copy?.status !== 'done' || copy.missing !== 0) faults.push(`without a fault: ${JSON.stringify(copy)}`);
  for (const { manifest } of testbed.stored.filter((one) => isHeld(testbed, one)))
    if (!files.has(manifest.name)) faults.push(`the held ${manifest.name} was not copied`);
  for (const name of released)
    if (files.has(name) && !files.has(toReleaseName(name))) faults.push(`the copy of ${name} is still held`);
  return faults;
}
