import { access, constants } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { CommandContext } from '../cli/output.ts';
import type { Code } from '../codes.ts';
import { type Config, readConfigWithProblems } from '../config/config.ts';
import { createEnvironmentReader, type Environment, type EnvironmentReader } from '../config/environment.ts';
import { readStore } from '../config/settings.ts';
import { readSinks } from '../config/sinks.ts';
import { readForCopy } from '../config/stores/copy-environment.ts';
import { EXIT, Failure, formatError } from '../errors.ts';
import { notify } from '../sinks/notify.ts';
import { openStore } from '../storage/open.ts';
import { waitForAll, withTimeout } from '../util/async.ts';
import { pluralize } from '../util/format.ts';
import { readCatalog } from '../backup/catalog.ts';
import { MissingKey } from '../backup/codec.ts';
import { createEncoding } from '../backup/publish.ts';
import { findLatest, readManifest } from '../backup/validate.ts';
import { withStoreLimit } from '../run/preview.ts';
import { isStoreError, type Store } from '../storage/store.ts';
import { assessBackups, type BackupTarget, formatNewest } from './backups.ts';
import { checkEtcd, checkOwnCertificates, type EtcdResult } from './etcd.ts';
import {
  attempt,
  failed,
  failedWith,
  findExitCode,
  type Finding,
  passed,
  skipped,
  warned,
} from './finding.ts';
import { checkStore, type StoreTarget } from './store.ts';

const INVALID = 'its configuration is not valid';

/** Tests everything that a run needs. After a problem it continues with all tests that do not depend on it. */
export async function checkSetup(
  context: Pick<CommandContext, 'env' | 'redactor' | 'signal'>,
  { sendsNotification }: { sendsNotification: boolean },
): Promise<{ findings: Finding[]; exitCode: number }> {
  const { env, signal } = context;
  // A run warns about the key, which this command needs.
  const { config, problems } = readConfigWithProblems({ ...env, BACKUP_AGE_IDENTITY_FILE: undefined });
  // An invalid variable is read as its default, which can name another etcd or store. No request must go there.
  const isInvalid = (prefix: string): boolean => problems.some(({ variable }) => variable.startsWith(prefix));
  const canRead = (read: (reader: EnvironmentReader) => unknown): boolean => {
    const reader = createEnvironmentReader(env);
    read(reader);
    return reader.problems.length === 0;
  };

  const certificates = checkOwnCertificates(config);
  const isStoreValid = canRead(readStore);
  // The plan of a compaction can read the store.
  const compaction = { ...config.compaction, enabled: config.compaction.enabled && isStoreValid };
  using stack = new DisposableStack();
  const etcd: EtcdResult = isInvalid('ETCDCTL_')
    ? { findings: [skipped('etcd', INVALID)] }
    : await checkEtcd({ ...config, compaction }, stack, signal);
  const { client, cluster, clusterId } = etcd;
  const clusterName = isInvalid('CLUSTER_NAME') ? undefined : (config.clusterName ?? clusterId);
  const shared = { config, cluster, clusterName, signal };

  const first = checkFirstStore(shared, isStoreValid);
  const isCopyValid = !isInvalid('BACKUP_COPY_') && canRead((reader) => readForCopy(reader, readStore));
  const second = checkSecondStore(shared, isCopyValid);
  // After a signal, each store still has to remove its probe.
  await waitForAll([first, second]);
  const isListed = (await first).some(({ name, status }) => name === 'store list' && status === 'ok');
  const trusted = isCopyValid ? config : { ...config, backup: { ...config.backup, copy: undefined } };
  const target = isListed && client && cluster && { config: trusted, env, client, cluster, signal };
  const findings = [
    ...problems.map(({ variable, message }) =>
      failed('configuration', 'config-invalid', `${variable} ${message}`, EXIT.configuration),
    ),
    ...(problems.length === 0 ? [passed('configuration', 'valid')] : []),
    ...certificates.otherWarnings.map(({ code, message }) => warned('configuration', code, message)),
    ...certificates.findings,
    ...etcd.findings,
    ...(await first),
    ...(await second),
    ...(target ? await checkBackups(target) : []),
    ...(await checkEncryption(config)),
    ...(await checkFiles(config, signal)),
  ];

  const source =
    isListed && clusterName !== undefined
      ? { store: await openStore(config.backup.store, clusterName, signal), cluster: clusterName, clusterId }
      : undefined;
  const extra = await checkAgeKey(env, config, source);
  signal.throwIfAborted();
  if (sendsNotification) extra.push(await checkNotification(clusterName, context));
  signal.throwIfAborted();
  // A run needs neither the key nor the webhook, so they decide only if a run would succeed.
  return {
    findings: [...findings, ...extra],
    exitCode: findExitCode(findings) ?? findExitCode(extra) ?? EXIT.ok,
  };
}

type Shared = Pick<StoreTarget, 'config' | 'cluster' | 'clusterName' | 'signal'>;

async function checkFirstStore(shared: Shared, isValid: boolean): Promise<Finding[]> {
  const { enabled, store, keep, timeoutMs } = shared.config.backup;
  if (!enabled) return [skipped('store', 'BACKUP_ENABLED is false')];
  if (!isValid || !canLocate(store, shared)) return [skipped('store', INVALID)];
  return checkStore({ ...shared, label: 'store', store, keep, timeoutMs });
}

async function checkSecondStore(shared: Shared, isValid: boolean): Promise<Finding[]> {
  const { enabled, copy } = shared.config.backup;
  if (!enabled || copy === undefined) return [];
  const { config: store, keep, timeoutMs, withCopyNames } = copy;
  if (!isValid || !canLocate(store, shared)) return [skipped('copy', INVALID)];
  const findings = await checkStore({ ...shared, label: 'copy', store, keep, timeoutMs });
  return findings.map((finding) => ({ ...finding, message: withCopyNames(finding.message) }));
}

/** A run would succeed, and take a new backup, so these are only warnings. */
async function checkBackups(target: BackupTarget): Promise<Finding[]> {
  const { newest, problems } = await assessBackups(target, target.config.backup.timeoutMs);
  if (problems.length > 0) return problems.map(({ code, message }) => warned('backups', code, message));
  return [
    passed(
      'backups',
      `the newest is from ${formatNewest(newest)}${'time' in newest ? '; verify tests whether it is intact' : ''}`,
    ),
  ];
}

/** A bucket's policy can depend on the cluster's prefix. A directory can be tested without the cluster's name. */
const canLocate = ({ kind }: Config['backup']['store'], { clusterName }: Shared): boolean =>
  kind === 'file' || clusterName !== undefined;

/** Creates the keys of a backup, as a run does. There is a row only if that fails. */
async function checkEncryption({ backup: { enabled, compression, recipients } }: Config): Promise<Finding[]> {
  const result = enabled && (await attempt(createEncoding(compression, recipients)));
  return result instanceof Failure ? [failedWith('encryption', result)] : [];
}

const FILE_TIMEOUT_MS = 30_000;
const MAX_NAMED = 10;

/** Tests the local paths that a run reads and writes. As in a run, a fault there is a warning. */
function checkFiles({ backup, sinks: { textfile } }: Config, signal: AbortSignal): Promise<Finding[]> {
  const test = (name: string, code: Code, work: () => Promise<string>): Promise<Finding> =>
    withTimeout(
      FILE_TIMEOUT_MS,
      () => new Error(`no response within ${FILE_TIMEOUT_MS / 1000} s`),
      work,
      signal,
    ).then(
      (message) => passed(name, message),
      (error: unknown) => {
        signal.throwIfAborted();
        return warned(name, code, `${formatError(error)}. Check the path, and this user's permissions`);
      },
    );
  return Promise.all([
    ...(backup.files.length > 0
      ? [test('BACKUP_FILES', 'backup-files-missing', () => readFiles(backup.files))]
      : []),
    ...(textfile === undefined
      ? []
      : [test('METRICS_TEXTFILE', 'sink-failed', () => checkDirectory(dirname(textfile)))]),
  ]);
}

async function readFiles(paths: readonly string[]): Promise<string> {
  const { collectFiles } = await import('../backup/files.ts');
  const { files, skipped: omitted } = await collectFiles(paths);
  if (omitted.length > 0) throw new Error(`a backup would omit ${omitted.slice(0, MAX_NAMED).join(', ')}`);
  return `read ${pluralize(files.filter(({ content }) => content).length, 'file')}`;
}

async function checkDirectory(directory: string): Promise<string> {
  await access(directory, constants.W_OK | constants.X_OK);
  return `${directory} is writable`;
}

/** Sends a test message to NOTIFY_WEBHOOK_URL, whatever NOTIFY_ON and DRY_RUN are. */
async function checkNotification(
  cluster: string | undefined,
  context: Pick<CommandContext, 'env' | 'redactor' | 'signal'>,
): Promise<Finding> {
  const row = 'notification';
  const reader = createEnvironmentReader(context.env);
  const sinks = readSinks(reader);
  // With an invalid proxy, the message would be sent directly.
  if (reader.problems.some(({ variable }) => /^NOTIFY_WEBHOOK_URL$|_PROXY$/i.test(variable)))
    return skipped(row, INVALID);
  if (sinks.webhook === undefined)
    return failed(
      row,
      'config-invalid',
      'no test message was sent: NOTIFY_WEBHOOK_URL is not set. Set it, or omit --notify',
      EXIT.configuration,
    );
  const summary = 'This is a test message: notifications work.';
  const report = { summary, exitCode: EXIT.ok, cluster };
  const message = { command: 'check', cluster, summary, isProblem: true, report };
  const [problem] = await notify(message, sinks, context);
  return problem === undefined
    ? passed(row, 'the webhook accepted a test message; check that the chat shows it')
    : failed(row, problem.code, problem.message, EXIT.configuration);
}

const ROW = 'age key';

/** The first store, if it could be listed. */
interface Source {
  store: Store;
  cluster: string;
  clusterId: string | undefined;
}

/** Tests that BACKUP_AGE_IDENTITY_FILE opens the newest backup, and that it will open the next one. */
async function checkAgeKey(
  environment: Environment,
  { backup: { recipients, timeoutMs } }: Config,
  source: Source | undefined,
): Promise<Finding[]> {
  const env = createEnvironmentReader(environment);
  const identities = env.read('BACKUP_AGE_IDENTITY_FILE');
  const [problem] = env.problems;
  if (problem)
    return [failed(ROW, 'config-invalid', `${problem.variable} ${problem.message}`, EXIT.configuration)];
  if (identities === undefined)
    return recipients.length > 0 ? [skipped(ROW, 'to test it, set BACKUP_AGE_IDENTITY_FILE')] : [];

  const opened =
    source &&
    (await attempt(
      withStoreLimit(timeoutMs, source.store, (store) => openNewest({ ...source, store }, identities)),
    ));
  if (opened instanceof Failure)
    return [
      isStoreError(opened, 'archived')
        ? warned(ROW, opened.errorCode, opened.message)
        : failedWith(ROW, opened),
    ];
  const newest = opened ?? skipped(ROW, 'the store could not be listed');
  if (recipients.length === 0)
    return [
      newest,
      warned(ROW, 'config-suspicious', 'BACKUP_AGE_RECIPIENTS is not set, so new backups are not encrypted'),
    ];
  const { identityToRecipient } = await import('age-encryption');
  const own = await Promise.all(identities.map((identity) => identityToRecipient(identity)));
  if (own.some((recipient) => recipients.includes(recipient)))
    return [newest.status === 'skipped' ? passed(ROW, `matches a recipient; ${newest.message}`) : newest];
  const mismatch = `it cannot decrypt new backups: add its public key ${own[0]} to BACKUP_AGE_RECIPIENTS, or use another key`;
  // During a key rotation, the old key still opens the newest backup.
  return newest.status === 'ok'
    ? [newest, warned(ROW, 'backup-key-missing', mismatch)]
    : [failed(ROW, 'backup-key-missing', mismatch, EXIT.configuration)];
}

/** Decrypts only the beginning of the newest backup. `verify` reads all of it. */
async function openNewest(repository: Source, identities: readonly string[]): Promise<Finding> {
  const { store, cluster } = repository;
  const [entries, now] = [await readCatalog(store), new Date().getTime()];
  // As for `latest`, a backup from before the cluster was recreated counts, unless two clusters share the directory.
  const ofAnyId = await findLatest({ store, cluster }, entries, now);
  const latest = ofAnyId.kind === 'several-clusters' ? await findLatest(repository, entries, now) : ofAnyId;
  if (latest.kind !== 'found') return skipped(ROW, 'there is no complete backup yet');
  const { name, encryption } = await readManifest({ store, cluster }, latest.entry);
  if (encryption.recipients.length === 0) return skipped(ROW, `the newest backup, ${name}, is not encrypted`);
  const { decryptWith } = await import('../backup/age.ts');
  try {
    for await (const _ of decryptWith(identities, encryption.recipients)(store.read(name))) break;
  } catch (error) {
    if (!(error instanceof Failure) || error.kind === 'interrupted' || isStoreError(error, 'archived'))
      throw error;
    throw new Failure(
      error instanceof MissingKey ? 'configuration' : error.kind,
      error.errorCode,
      `${name}: ${error.message}`,
    );
  }
  return passed(ROW, `fits ${name}; verify tests whether that backup is intact`);
}
