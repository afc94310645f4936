import { randomBytes } from 'node:crypto';
import { lstat, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type CatalogEntry, formatBackupExtension, isComplete, readCatalog } from '../backup/catalog.ts';
import { formatProgram } from '../backup/loss/advice.ts';
import { adviseOnInheritance, keepsAll } from '../backup/retention.ts';
import { countUnencrypted, findEncryptionWarning, findPreviousBackup } from '../backup/unencrypted.ts';
import type { Config, KeepPolicy } from '../config/config.ts';
import type { StoreConfig } from '../config/stores/store.ts';
import { EXIT, Failure, getErrorCode, ignoreStoreFailure } from '../errors.ts';
import type { ClusterStatus } from '../etcd/types.ts';
import { findStoreRisk } from '../repository/node-directory.ts';
import { rankBackupSources } from '../run/plan/backup.ts';
import { previewRetention, withStoreLimit } from '../run/preview.ts';
import { checkReserve, findReserves } from '../run/space/reserve.ts';
import { findSpaceWarning, predictShortage } from '../run/space/warn.ts';
import { openStore } from '../storage/open.ts';
import {
  invisibleFileError,
  isStoreError,
  READ_BACK_WAIT,
  RetainedError,
  type Store,
} from '../storage/store.ts';
import { HOUR_MS, poll } from '../util/async.ts';
import { formatBytes, pluralize } from '../util/format.ts';
import { attempt, failed, failedWith, type Finding, passed, skipped, warned } from './finding.ts';

/** One of the two stores, and what is known of the cluster. */
export interface StoreTarget {
  /** The first word of its lines. */
  label: 'store' | 'copy';
  store: StoreConfig;
  keep: KeepPolicy;
  timeoutMs: number;
  /** Undefined if neither CLUSTER_NAME nor etcd gives it. */
  clusterName: string | undefined;
  cluster: ClusterStatus | undefined;
  config: Config;
  signal: AbortSignal;
}

/** A probe's name has its creation time. With the leading dot, no listing takes it for a backup or a cluster. */
const PROBE_NAME = /^\.etcd-upkeep-check-(\d+)-[0-9a-f]{8}(?:\.db(?:\.zst)?(?:\.age)?)?$/;
const PROBE_TEXT = 'Written by etcd-upkeep check. You can delete this file.\n';

/** It ends like a backup, because the rules of a proxy or a CDN can depend on the file extension. */
const createProbeName = ({ backup }: Config): string =>
  `.etcd-upkeep-check-${new Date().getTime()}-${randomBytes(4).toString('hex')}` +
  formatBackupExtension(backup.compression, backup.recipients.length > 0);

/** Stands for the cluster's directory in a file store if neither CLUSTER_NAME nor etcd names it. */
const UNKNOWN_CLUSTER = '<cluster>';

/** Never aborted: the probe is also removed after Ctrl-C. */
const NO_SIGNAL = new AbortController().signal;

/** A run survives a failed copy, but a setup without its copy is not complete. */
const toFinding = ({ label }: StoreTarget, test: string, error: Failure): Finding =>
  failedWith(`${label} ${test}`, error, label === 'store' ? EXIT.backupFailed : EXIT.partial);

/** Tests list, write, read and delete with a small probe, then the free space and the retention. */
export async function checkStore(target: StoreTarget): Promise<Finding[]> {
  const { label, clusterName, timeoutMs, signal } = target;
  const name = createProbeName(target.config);
  const store = await openStore(target.store, clusterName ?? UNKNOWN_CLUSTER, signal);
  const entries = await attempt(withStoreLimit(timeoutMs, store, readCatalog));
  // Only permissions differ between requests. Any other fault would repeat, and so would its timeout.
  if (entries instanceof Failure && !isStoreError(entries, 'access'))
    return [toFinding(target, 'list', entries), skipped(label, 'write, read and delete were not tested')];

  const findings = [describeListing(target, store, entries)];
  if (!(entries instanceof Failure)) findings.push(...checkEncryption(target, entries));
  const hostPath = label === 'store' ? target.config.backup.hostPath : undefined;
  const risk = await findStoreRisk(target.store, hostPath, target.config.etcd.tls?.cert);
  if (risk !== undefined) findings.push(warned(`${label} location`, risk.code, risk.message));
  const place = await attempt(withStoreLimit(timeoutMs, store, () => findProbePlace(target, store, name)));
  if (place instanceof Failure) return [...findings, toFinding(target, 'write', place)];
  const probeStore = await openStore(place.config, place.directory, NO_SIGNAL);
  try {
    const probe = { ...target, name, place, probeStore, canList: !(entries instanceof Failure) };
    const results = [...(await runProbe(probe)), ...(await checkFreeSpace(probe))];
    const toRealPath = (message: string): string => message.replaceAll(probeStore.location, place.shownAs);
    findings.push(...results.map((finding) => ({ ...finding, message: toRealPath(finding.message) })));
  } finally {
    if (place.directory === name) await attempt(removeDirectory(probeStore, timeoutMs));
  }
  return entries instanceof Failure ? findings : [...findings, ...(await checkRetention(target, store))];
}

function checkEncryption({ label, config }: StoreTarget, entries: readonly CatalogEntry[]): Finding[] {
  const row = `${label} encryption`;
  const warning = findEncryptionWarning(config.backup, findPreviousBackup(entries));
  if (warning !== undefined) return [warned(row, warning.code, warning.message)];
  const count = countUnencrypted(entries, config.backup);
  if (count === 0) return [];
  const { node, hostPath } = config.backup;
  const where = label === 'store' && node && hostPath ? ` on the node ${node}` : '';
  const flag = label === 'copy' ? ' --store copy' : '';
  return [
    warned(
      row,
      'config-suspicious',
      `it still has ${pluralize(count, 'unencrypted backup')}${where}. If you cannot wait for the rules to delete them, ` +
        `take an encrypted backup, and run ${formatProgram(config)} delete NAME${flag} for each name without .age`,
    ),
  ];
}

function describeListing(target: StoreTarget, store: Store, entries: CatalogEntry[] | Failure): Finding {
  if (entries instanceof Failure) return toFinding(target, 'list', entries);
  const row = `${target.label} list`;
  if (target.clusterName === undefined) return skipped(row, "the cluster's name is unknown");
  const { node, hostPath } = target.config.backup;
  const isOnNode = target.label === 'store' && node !== undefined && hostPath !== undefined;
  const onNode = isOnNode ? `, which is ${join(hostPath, target.clusterName)} on the node ${node}` : '';
  return passed(
    row,
    `${pluralize(entries.filter(isComplete).length, 'backup')} in ${store.location}${onNode}`,
  );
}

/** Where the probe is written, and the path that messages show for it. */
interface Place {
  config: StoreConfig;
  directory: string;
  shownAs: string;
}

/**
 * The probe goes into the cluster's directory. If a file store does not have that yet, the probe gets its own directory beside
 * the first missing one. That needs the same permission, and removing it cannot disturb a first run.
 */
async function findProbePlace(target: StoreTarget, store: Store, name: string): Promise<Place> {
  const { store: config, clusterName = UNKNOWN_CLUSTER } = target;
  if (config.kind !== 'file' || !(await isMissing(store.location)))
    return { config, directory: clusterName, shownAs: store.location };
  let missing = store.location;
  while (await isMissing(dirname(missing))) missing = dirname(missing);
  return { config: { ...config, directory: dirname(missing) }, directory: name, shownAs: missing };
}

const isMissing = (path: string): Promise<boolean> =>
  lstat(path).then(
    () => false,
    (error: unknown) => getErrorCode(error) === 'ENOENT',
  );

/** It fails if the directory could not be created, or if the probe stays. Both are reported already. */
const removeDirectory = (store: Store, timeoutMs: number): Promise<void> =>
  withStoreLimit(timeoutMs, store, ({ location }) => rmdir(location).catch(() => undefined));

interface Probe extends StoreTarget {
  name: string;
  place: Place;
  /** Its calls are not aborted by a signal. */
  probeStore: Store;
  canList: boolean;
}

/** Runs requests that a signal aborts. */
const request = <T>({ probeStore, timeoutMs, signal }: Probe, work: (store: Store) => Promise<T>) =>
  attempt(withStoreLimit(timeoutMs, probeStore.withSignal(signal), work));

async function runProbe(probe: Probe): Promise<Finding[]> {
  const { label, name, probeStore, timeoutMs } = probe;
  const findings: Finding[] = [];
  let isWritten = false;
  let removal: Failure | void;
  try {
    const written = await writeProbe(probe);
    if (written instanceof Failure) {
      findings.push(toFinding(probe, 'write', written), skipped(`${label} read`, 'nothing was written'));
    } else {
      isWritten = true;
      findings.push(passed(`${label} write`, 'wrote a probe'), await readProbe(probe));
    }
  } finally {
    // A bucket checks the permission even if there is no such object.
    removal = await attempt(withStoreLimit(timeoutMs, probeStore, (store) => purge(store, name)));
  }
  if (!isWritten && (probe.store.kind === 'file' || !probe.canList))
    return [...findings, skipped(`${label} delete`, 'nothing was written')];
  if (removal instanceof Failure) return [...findings, await explainFailedRemoval(probe, removal, isWritten)];
  await request(probe, removeOldProbes);
  return [...findings, passed(`${label} delete`, isWritten ? 'deleted the probe' : 'allowed')];
}

const purge = (store: Store, name: string): Promise<void> => store.purge?.(name) ?? store.remove(name);

async function writeProbe(probe: Probe): Promise<Failure | void> {
  const { name, place, canList } = probe;
  const { config, directory } = place;
  // As a run does. In a bucket it lists first, and also tests the permissions for large uploads and for an object lock.
  const prepared = (canList || config.kind === 'file') && (await request(probe, (store) => store.prepare()));
  if (prepared instanceof Failure) return prepared;
  const write = (store: Store): Promise<void> => writeUnread(store, name);
  if (config.kind !== 's3' || config.objectLock === undefined) return request(probe, write);
  // A locked probe could not be removed for as long as a backup. But a bucket policy may require the lock.
  const { objectLock: _, ...unlocked } = config;
  const probeStore = await openStore(unlocked, directory, NO_SIGNAL);
  const written = await request({ ...probe, probeStore }, write);
  return isStoreError(written, 'access') ? request(probe, write) : written;
}

/** Unlike `Store.writeText`, it does not read the file back: that is a test of its own. */
async function writeUnread(store: Store, name: string): Promise<void> {
  const pending = await store.create(name);
  try {
    await pending.write(Buffer.from(PROBE_TEXT));
    await pending.publish();
  } catch (error) {
    await Promise.allSettled([pending.discard()]);
    throw error;
  }
}

async function readProbe(probe: Probe): Promise<Finding> {
  const text = await request(probe, async (store) => {
    for await (const _ of poll({ ...READ_BACK_WAIT, signal: probe.signal })) {
      const found = await store.readText(probe.name);
      if (found !== undefined) return found;
    }
    throw invisibleFileError(`${store.location}/${probe.name}`);
  });
  if (text === PROBE_TEXT) return passed(`${probe.label} read`, 'read the probe back');
  const damage = `${probe.probeStore.location} did not return what was written. Check its disk, or the server and its proxies`;
  return toFinding(
    probe,
    'read',
    text instanceof Failure ? text : new Failure('backup', 'store-damages-data', damage),
  );
}

/** A run only fails if its retention rules delete from the first store, and a lock of the bucket is not the reason. */
async function explainFailedRemoval(probe: Probe, error: Failure, isWritten: boolean): Promise<Finding> {
  const { label, keep, name } = probe;
  const row = `${label} delete`;
  const stays = isWritten ? `. The probe ${name} remains` : '';
  if (error instanceof RetainedError)
    return passed(row, `the store locks new files; a run deletes backups after their lock expires${stays}`);
  if (!isStoreError(error, 'access'))
    return failed(row, error.errorCode, `${error.message}${stays}`, EXIT.partial);
  if (keepsAll({ keep })) return passed(row, `not allowed, and not needed: all backups are kept${stays}`);
  // A bucket does not always show its lock. But a lock cannot apply to an object that does not exist.
  const mayBeLocked = isWritten && probe.store.kind !== 'file';
  if (
    mayBeLocked &&
    !((await request(probe, (store) => purge(store, createProbeName(probe.config)))) instanceof Failure)
  )
    return warned(
      row,
      'backup-protected',
      `allowed, but new files seem to be locked. Keep backups for longer than that lock${stays}`,
    );
  const advice =
    label === 'store'
      ? `${adviseOnInheritance(probe.config.backup)}set only BACKUP_KEEP_LAST=0`
      : 'set only BACKUP_COPY_KEEP_LAST=0';
  const message = `${error.message}. To keep all backups instead, ${advice}${stays}`;
  return label === 'store'
    ? failed(row, error.errorCode, message, EXIT.partial)
    : warned(row, error.errorCode, message);
}

/** Removes the probes of earlier checks that were killed, or that the store had locked. */
async function removeOldProbes(store: Store): Promise<void> {
  const before = new Date().getTime() - HOUR_MS;
  for (const { name } of await store.list((file) => Number(PROBE_NAME.exec(file)?.[1]) < before))
    await purge(store, name);
}

/** Applies the rules of a run to the database that it would back up. A bucket has no limit. */
async function checkFreeSpace(probe: Probe): Promise<Finding[]> {
  const { label, cluster, config, place } = probe;
  const row = `${label} space`;
  const bytes = cluster && rankBackupSources(cluster)[0]?.member.status?.dbSize;
  const result = await request(probe, async (store) => {
    const free = await store.readFreeBytes();
    if (free === undefined) return [];
    if (cluster === undefined || bytes === undefined)
      return [skipped(row, `${formatBytes(free)} free; the size of the database is unknown`)];

    // The store's directory may not exist yet.
    const settings = { ...config, backup: { ...config.backup, store: place.config } };
    const first = label === 'store' ? { store, config: settings, cluster } : undefined;
    if (first === undefined) {
      const sizes = { snapshotBytes: bytes, isUrgent: false };
      const { hard, soft = hard } = await findReserves({ cluster, config }, place.config, sizes);
      await checkReserve(store, soft, bytes);
    }
    const shortage = first && (await predictShortage(first).catch(ignoreStoreFailure));
    if (shortage) throw new Failure('backup', 'store-full', shortage);

    const warning = first && (await findSpaceWarning(first).catch(ignoreStoreFailure));
    if (warning) return [warned(row, warning.code, warning.message)];
    return [passed(row, `${formatBytes(free)} free for a database of ${formatBytes(bytes)}`)];
  });
  if (!(result instanceof Failure)) return result;
  // A copy needs only the compressed size, which is not known yet.
  return [
    label === 'store' ? toFinding(probe, 'space', result) : warned(row, result.errorCode, result.message),
  ];
}

/** Reads the manifests that a run's retention reads, and reports the files that it would ignore. */
async function checkRetention(target: StoreTarget, store: Store): Promise<Finding[]> {
  const { label, cluster, config, keep, timeoutMs } = target;
  if (cluster === undefined || keepsAll({ keep })) return [];
  const row = `${label} retention`;
  const found = await attempt(
    withStoreLimit(timeoutMs, store, (limited) => previewRetention(limited, { config, cluster, keep })),
  );
  // A run has more time for a large store.
  if (isStoreError(found, 'unreachable'))
    return [warned(row, 'store-unreachable', 'not tested: the store responded too slowly')];
  if (found instanceof Failure) return [failedWith(row, found, EXIT.partial)];
  const odd = [
    ...found.ignored,
    ...found.future.map((name) => ({ name, reason: 'it is dated in the future' })),
  ];
  const [first] = odd;
  if (first === undefined) return [];
  return [
    warned(
      row,
      'store-file-unexpected',
      `ignores ${pluralize(odd.length, 'file')}, for example ${first.name}: ${first.reason}`,
    ),
  ];
}
