import { readCatalog } from '../backup/catalog.ts';
import { MissingKey } from '../backup/codec.ts';
import { findLatest, readManifest } from '../backup/validate.ts';
import type { Config } from '../config/config.ts';
import { createEnvironmentReader, type Environment } from '../config/environment.ts';
import { EXIT, Failure } from '../errors.ts';
import { withStoreLimit } from '../run/preview.ts';
import { isStoreError, type Store } from '../storage/store.ts';
import { attempt, failed, failedWith, type Finding, passed, skipped, warned } from './finding.ts';

const ROW = 'age key';

/** The first store, if it could be listed. */
interface Source {
  store: Store;
  cluster: string;
  clusterId: string | undefined;
}

/** Tests that BACKUP_AGE_IDENTITY_FILE opens the newest backup, and that it will open the next one. */
export async function checkAgeKey(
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
      error instanceof MissingKey ? 'configuration' : 'backup',
      error.errorCode,
      `${name}: ${error.message}`,
    );
  }
  return passed(ROW, `decrypts ${name}`);
}
