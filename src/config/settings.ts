import { type Diagnostic, withCode } from '../errors.ts';
import { findRecipientProblem, isPostQuantum } from './age.ts';
import { createLoader, type Environment, type EnvironmentReader } from './environment.ts';
import { readEtcd, readEtcdAccess } from './etcd.ts';
import { findAzureCloud, readAzureAccess, withOwnAuthority } from './stores/azure-access.ts';
import { type CopyVariables, isForCopy, readForCopy } from './stores/copy-environment.ts';
import { readGcsAccess } from './stores/gcs-access.ts';
import { readS3Access } from './stores/s3-access.ts';
import { isAws, isSameS3Server, readCopyS3Access } from './stores/s3-copy.ts';
import { formatLocation, type StoreConfig } from './stores/store.ts';
import { refuseUnsupportedCopyCredentials } from './stores/unsupported-credentials.ts';
import type { AzureAccess } from './stores/azure-store.ts';

// The settings of commands that do not need etcd. They read no other variable: a missing client certificate, for example,
// must not keep anyone from a backup.

export type StoreSettings = ReturnType<typeof readStoreSettings>;

const readStoreSettings = (env: EnvironmentReader) => ({
  store: readStore(env),
  /** Undefined: the only cluster in the store. */
  clusterName: env.read('CLUSTER_NAME'),
  /** Undefined: any cluster whose backups are in the directory. */
  clusterId: env.read('CLUSTER_ID'),
  /**
   * Reads which store is the second one; undefined if there is none. What is wrong with it must not keep anyone from the
   * first one, so its problems are thrown here.
   * @throws ConfigurationError
   */
  copy: (): CopyStore | undefined => loadCopyStore(env.environment),
});

export const loadStoreSettings = createLoader(readStoreSettings);

/** The settings of the check for a loss of data, for commands other than a run. */
export const loadLossSettings = createLoader((env) => ({
  threshold: env.read('BACKUP_LOSS_THRESHOLD'),
  ignoresApplications: !env.read('BACKUP_LOSS_APPLICATIONS'),
  node: readStoreNode(env, readStore(env)),
}));

/** A name that is safe in a command that an operator pastes. */
export const PLAIN_NAME = /^\w[\w.-]{0,252}$/;

/** Reads the name of this node if the store may be on its disk, so that other nodes cannot see the backups. */
export function readStoreNode({ read }: EnvironmentReader, store: StoreConfig): string | undefined {
  const node = read('NODE_NAME') ?? '';
  return store.kind === 'file' && PLAIN_NAME.test(node) ? node : undefined;
}

/** Reads the name of this node if the store is known to be on its disk. */
export const loadDiskNode = createLoader(({ read }) => read('NODE_BACKUP_DIR') && read('NODE_NAME'));

export const isInKubernetes = (environment: Environment): boolean =>
  Boolean(environment['KUBERNETES_SERVICE_HOST']);

export const loadEtcd = createLoader(readEtcd);

const loadCopyStore = createLoader((env) => {
  const copy = readCopyStore(env, readStore(env));
  return copy && { ...copy, warnings: env.warnings };
});

/** The settings for reading the content of backups. */
export type RecoverySettings = ReturnType<typeof loadRecoverySettings>;

export const loadRecoverySettings = createLoader((env) => ({
  ...readStoreSettings(env),
  /** Secret keys of age. Without one only backups that are not encrypted can be read. */
  identities: env.read('BACKUP_AGE_IDENTITY_FILE') ?? [],
  checkStructure: env.read('BACKUP_CHECK_STRUCTURE'),
}));

/** The settings for storing a backup outside a run. */
export type WriteSettings = ReturnType<typeof loadWriteSettings>;

export const loadWriteSettings = createLoader((env) => ({
  ...readStoreSettings(env),
  compression: env.read('BACKUP_COMPRESSION'),
  recipients: readRecipients(env),
  files: env.read('BACKUP_FILES') ?? [],
  timeoutMs: env.read('BACKUP_TIMEOUT'),
  objectPrefix: env.read('OBJECT_PREFIX'),
}));

/** The settings of the pod of a scratch API server. */
export type PodSettings = ReturnType<typeof loadPodSettings>;

export const loadPodSettings = createLoader(({ read, report }) => {
  const kubeconfig = read('KUBECONFIG') ?? '';
  if (kubeconfig === '')
    report('KUBECONFIG', 'is not set; it should be the kubeconfig that the apiserver command wrote');
  const name = read('POD_NAME');
  return {
    kubeconfig,
    /** Undefined outside Kubernetes. */
    pod: name === undefined ? undefined : { name, namespace: read('POD_NAMESPACE') },
  };
});

export const loadIdentities = createLoader((env) => env.read('BACKUP_AGE_IDENTITY_FILE') ?? []);
export const loadEtcdAccess = createLoader(readEtcdAccess);

/** Reads the public keys of age that backups are encrypted for, each once. Without one backups are not encrypted. */
export function readRecipients({ read, report }: EnvironmentReader): string[] {
  const recipients = read('BACKUP_AGE_RECIPIENTS') ?? [];
  for (const [index, recipient] of recipients.entries()) {
    const problem = findRecipientProblem(recipient);
    if (problem !== undefined)
      report('BACKUP_AGE_RECIPIENTS', `has an item, number ${index + 1}, that ${problem}`);
  }

  // age refuses this, too.
  const valid = recipients.filter((recipient) => findRecipientProblem(recipient) === undefined);
  if (valid.some(isPostQuantum) && !valid.every(isPostQuantum))
    report(
      'BACKUP_AGE_RECIPIENTS',
      'mixes post-quantum keys (age1pq1...) with classic ones, which would cancel their protection; use keys of one type ' +
        '(age-keygen -pq creates a post-quantum key, and age-keygen -pq=false a classic one)',
    );
  return [...new Set(recipients)];
}

/** Reads the store, and how to reach it. */
export function readStore(env: EnvironmentReader): StoreConfig {
  const store = env.read('BACKUP_STORE');
  // The access is read for a wrong URL, too, so that all problems are reported at once.
  const scheme = /^([a-z0-9]+):/i.exec(env.getRaw('BACKUP_STORE') ?? '')?.[1]?.toLowerCase();
  if (scheme === 's3') {
    const access = readS3Access(env);
    return store.kind === 's3' ? { ...store, access } : store;
  }
  if (scheme === 'gs') {
    const access = readGcsAccess(env);
    return store.kind === 'gcs' ? { ...store, access } : store;
  }
  if (scheme === 'azblob') {
    const access = readAzureAccess(env);
    return store.kind === 'azure' ? { ...store, access } : store;
  }
  return store;
}

/** The second store. */
export interface CopyStore {
  readonly config: StoreConfig;
  /** Puts the names of the copy's own variables into a message of the store. */
  readonly withCopyNames: (message: string) => string;
  /** Settings of the two stores that are allowed, but are probably mistakes. */
  readonly warnings: readonly Diagnostic[];
}

/**
 * Returns undefined without a second store. An empty BACKUP_COPY_STORE turns the copy off. If it is missing, nothing else may be
 * set for the copy, because a user would rely on it.
 */
export function readCopyStore(env: EnvironmentReader, first: StoreConfig): CopyStore | undefined {
  if (env.getRaw('BACKUP_COPY_STORE') === undefined) {
    const stray = env.names.find(isForCopy);
    if (stray !== undefined && env.environment['BACKUP_COPY_STORE'] === undefined)
      env.report(
        'BACKUP_COPY_STORE',
        `is not set, but ${stray} is; set the store for the copy, or set it to an empty value to turn the copy off`,
      );
    return undefined;
  }
  const second = readForCopy(env, (copy, variables): CopyStore => {
    const config = withOwnAccess(readStore(copy), first, copy, variables);
    // An invalid URL is read as the default store, which the other one may be.
    const areValid = [...env.problems, ...copy.problems].every(
      ({ variable }) => variable !== 'BACKUP_STORE' && variable !== 'BACKUP_COPY_STORE',
    );
    const isSameServer = getServer(config) === getServer(first);
    if (areValid && isSameServer && formatLocation(config, '') === formatLocation(first, ''))
      copy.report(
        'BACKUP_STORE',
        'is the same location as the first store; the copy should be in a different one',
      );
    const warnings = findCopyWarnings(first, config, variables).map((one) =>
      withCode('config-suspicious', one),
    );
    return { config, withCopyNames: variables.withCopyNames, warnings };
  });
  if (second.config.kind !== 'file') refuseUnsupportedCopyCredentials(env, second.config.kind);
  for (const warning of second.warnings) env.warn(warning);
  return second;
}

/** Returns the normalized endpoint, because two servers can have a bucket of the same name. */
const getServer = (store: StoreConfig): string | undefined =>
  store.kind === 'file' ? undefined : store.access?.endpoint?.replace(/\/+$/, '').toLowerCase();

function withOwnAccess(
  store: StoreConfig,
  first: StoreConfig,
  copy: EnvironmentReader,
  variables: CopyVariables,
): StoreConfig {
  if (store.kind === 's3' && store.access !== undefined) {
    const firstAccess = first.kind === 's3' ? first.access : undefined;
    return { ...store, access: readCopyS3Access(copy, variables, store.access, firstAccess) };
  }
  if (store.kind === 'azure' && first.kind === 'azure' && store.access && first.access)
    return { ...store, access: withOwnAuthority(copy, variables, store.access, first.access) };
  return store;
}

/** Reads OBJECT_PREFIX, and whether it is set. It reads no variable of a store, which a FILE does not need. */
export const loadObjectPrefix = createLoader(({ getRaw, read }) => ({
  objectPrefix: read('OBJECT_PREFIX'),
  isSet: getRaw('OBJECT_PREFIX') !== undefined,
}));

/** Finds what is allowed for two stores, but is probably a mistake. */
function findCopyWarnings(first: StoreConfig, copy: StoreConfig, { hasOwn }: CopyVariables): string[] {
  const warnings: string[] = [];
  const shared = findSharedServer(first, copy);
  if (shared !== undefined) {
    warnings.push(
      `both stores are ${shared}, so one outage can affect both the backups and their copies. Put BACKUP_COPY_STORE elsewhere`,
    );
  }
  if (first.kind === 's3' && copy.kind === 's3' && copy.access?.own?.credentials === undefined) {
    const [from, to] = [first.access?.endpoint, copy.access?.endpoint];
    if (!isSameS3Server(from, to))
      warnings.push(
        describeInherited(
          from,
          to,
          'BACKUP_COPY_AWS_ACCESS_KEY_ID, BACKUP_COPY_AWS_PROFILE or BACKUP_COPY_AWS_ROLE_ARN',
        ),
      );
  }
  if (first.kind === 'azure' && copy.kind === 'azure' && first.access && copy.access)
    warnings.push(...findAzureWarnings(first.access, copy.access, hasOwn));
  return warnings;
}

function findSharedServer(first: StoreConfig, copy: StoreConfig): string | undefined {
  if (first.kind === 'file' || copy.kind === 'file' || first.kind !== copy.kind) return undefined;
  const [one, other] = [first.access?.endpoint, copy.access?.endpoint];
  if (first.kind === 'azure')
    return one === other ? `in the storage account at ${formatHost(one)}` : undefined;
  if (!isSameS3Server(one, other)) return undefined;
  if (first.kind === 's3' && !isAws(one)) return `on the server ${formatHost(one)}`;
  return first.bucket === copy.bucket ? `in the bucket ${first.bucket}` : undefined;
}

function findAzureWarnings(first: AzureAccess, copy: AzureAccess, hasOwn: CopyVariables['hasOwn']): string[] {
  const { credentials } = copy;
  if (credentials.kind === 'key' || credentials.kind === 'sas') return [];
  if (findAzureCloud(first.endpoint) === findAzureCloud(copy.endpoint)) return [];
  if (hasOwn('AZURE_CLIENT_ID')) return [];
  return [
    describeInherited(
      first.endpoint,
      copy.endpoint,
      'BACKUP_COPY_AZURE_CLIENT_ID or BACKUP_COPY_AZURE_STORAGE_KEY',
    ),
  ];
}

const describeInherited = (from: string | undefined, to: string | undefined, variables: string): string =>
  `the second store at ${formatHost(to)} inherits the credentials of the first store at ${formatHost(from)}. ` +
  `Give it its own: set ${variables}`;

const formatHost = (endpoint: string | undefined): string => URL.parse(endpoint ?? '')?.host ?? 'AWS';
