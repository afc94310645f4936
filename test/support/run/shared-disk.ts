import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { parseBackupName } from '../../../src/backup/catalog.ts';
import type { Report } from '../../../src/run/report.ts';
import { listBackups } from '../backups/dated-store.ts';
import { startCluster } from '../etcd/cluster.ts';
import { fill } from '../etcd/fill.ts';
import { waitForStableSize } from '../etcd/stable-size.ts';
import { shiftClock } from '../process/fake-clock.ts';
import { runJob } from '../process/run-job.ts';
import { createExt4Disk } from '../stores/ext4-disk.ts';
import { DAY_MS, HOUR_MS, MIB } from '../util/units.ts';
import { createPod } from './node-disk.ts';
import { getReport } from './report.ts';
import { startWebhook } from './webhook.ts';

const GIB = 1024 * MIB;
/** The database, and a backup of it. */
export const SIZE = 4.2e6;
export const DATA = { keys: 200, valueBytes: 20_000 };

type Env = Record<string, string>;

/** A node with a disk of 40 GiB, and the default rules. */
export async function createNode(t: TestContext, settings: Env = {}, { hasEtcd = false, size = 1 } = {}) {
  const stack = new AsyncDisposableStack();
  const disk = stack.use(await createExt4Disk(40 * GIB));
  const quotaBytes = 32 * MIB;
  const cluster = stack.use(await startCluster({ size, quotaBytes, ...(hasEtcd && { dataDir: disk.path }) }));
  const chat = stack.use(await startWebhook());
  await fill(cluster, DATA);
  await waitForStableSize(cluster);
  // With a shifted clock, a guessed directory would look like an old copy.
  const own = hasEtcd && { ETCD_DATA_DIR: cluster.member(0).dataDir };
  const env: Env = { ...(await createPod(cluster, disk)), ...chat.env, ...own, ...settings };
  const reports: Report[] = [];
  const began = Date.now();
  // The first night is a Monday, so that the weekly rule always keeps the same backups.
  const monday = (Math.floor(Date.now() / (7 * DAY_MS)) + 1) * 7 * DAY_MS + 4 * DAY_MS + 2.5 * HOUR_MS;
  let now = monday - DAY_MS;
  const wait = (hours: number): void => void (now += hours * HOUR_MS);
  const today = async (): Promise<Env> => ({ ...env, ...(await shiftClock((now - began) / DAY_MS)) });
  const list = async () =>
    (await listBackups({ path: String(env.BACKUP_STORE), async [Symbol.asyncDispose]() {} })).toSorted();
  /** In days, the oldest first. */
  const listAges = async (): Promise<number[]> =>
    (await list()).map(
      (name) => Math.floor(now / DAY_MS) - Math.floor(Number(parseBackupName(name)?.at) / DAY_MS),
    );

  /** Runs a command at the current date. */
  async function run(more: Env = {}, command = 'run'): Promise<Report> {
    const report = getReport(await runJob({ ...(await today()), ...more }, { args: [command] }));
    reports.push(report);
    return report;
  }
  async function passNights(count: number, before?: () => Promise<unknown>): Promise<void> {
    for (let night = 0; night < count; night += 1) {
      wait(24);
      await before?.();
      await run();
    }
    const exits = reports.map(({ exitCode }) => exitCode).join('');
    const above = ((await disk.readFree()) - 0.15 * disk.size) / MIB;
    t.diagnostic(
      `exit codes ${exits}, ages ${(await listAges()).join()}, ${above.toFixed(1)} MiB above 15 %`,
    );
    assert.match(exits, /^0+$/);
  }
  /** Leaves this share of the disk free, and room for so many backups. */
  const leave = (share: number, backups = 0) => disk.leaveFree(share * disk.size + MIB + backups * SIZE);
  const isAbove = async (share: number) => (await disk.readFree()) >= share * disk.size;
  return Object.assign(stack, {
    disk,
    cluster,
    chat,
    env,
    reports,
    today,
    list,
    listAges,
    wait,
    getTime: () => now,
    run,
    passNights,
    leave,
    isAbove,
  });
}
