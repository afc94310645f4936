import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readFlagVariables } from '../cli/flags.ts';
import { findNearMiss } from '../config/near-misses.ts';
import { isForCopy } from '../config/stores/copy-environment.ts';
import { getSecrecy, isKnown } from '../config/variables.ts';
import { AGE_KEY, findNodeStore, NODE_STORE } from '../repository/node-directory.ts';
import { STORE_UNMOUNTED } from '../repository/unmounted.ts';
import { escapeControls } from '../util/format.ts';
import { omitSinks } from './service-settings.ts';
import {
  parseVariables,
  readReleaseSettings,
  readUserSettings,
  type ReleaseSettings,
  USER_SETTINGS,
} from './settings.ts';

type Variables = Record<string, string>;

/** What a command that the node script started runs with. */
export interface NodeEnvironment {
  env: Variables;
  args: string[];
  cwd: string;
  /** Lines for standard error. They contain no value of a variable except paths. */
  notes: string[];
}

const KUBEADM_TLS = {
  ETCDCTL_CACERT: '/etc/kubernetes/pki/etcd/ca.crt',
  ETCDCTL_CERT: '/etc/kubernetes/pki/etcd/healthcheck-client.crt',
  ETCDCTL_KEY: '/etc/kubernetes/pki/etcd/healthcheck-client.key',
};

const KUBEADM_DATA_DIR = '/var/lib/etcd';

/** Directories that the node script does not mount at their own path, because the image needs its own. */
const IMAGE_DIRECTORY =
  /^((?:--[\w-]+=)?(?:file:\/\/)?)(?=\/(?:app|bin|dev\/shm|lib|lib64|run|sbin|usr)(?:\/|$))/;
/** kubelet removes these volumes when their pod ends: Secrets, ConfigMaps, tokens and PVCs. */
const POD_VOLUME = /\/pods\/[^/]+\/volume(s|-subpaths)\//;
/** Replaces an unmounted store if the usual substitute is the second store. Kubespray's cleanup does not match this name. */
const SPARE_STORE = '/var/backups/upkeep-spare';
/**
 * Variables that are not inherited: they describe one pod or one manual Job. With DRY_RUN, the repair of a full
 * database would succeed without doing anything.
 */
const PER_RUN =
  /^(HOME|ACTIVE_DEADLINE_SECONDS|TERMINATION_LOG|DRY_RUN|LOG_FORMAT|BACKUP_(HOLD|ENABLED|SKIP_CONFIRMED))$/;
/** The variables of one credential. Two sources are never mixed within a group. */
const CREDENTIALS = ['', 'BACKUP_COPY_'].flatMap((prefix) =>
  [
    'AWS_(ACCESS_KEY_ID|SECRET_ACCESS_KEY|SESSION_TOKEN|ROLE_ARN|WEB_IDENTITY_|PROFILE|CONTAINER_)',
    'AZURE_(STORAGE_(KEY|SAS_TOKEN|CONNECTION_STRING)|CLIENT_|TENANT_ID|FEDERATED_)',
    'ETCDCTL_(USER|PASSWORD)',
  ].map((names) => new RegExp(`^${prefix}${names}`)),
);

/**
 * Combines the settings for a command that the node script started. Each source overrides the one before: kubeadm's defaults,
 * the release, /var/restore/env, exported variables. The command applies its flags later.
 * @param state the directory that the script filled
 * @param root where the node's files are mounted
 */
export async function loadNodeEnvironment(
  state: string,
  args: readonly string[],
  root: string,
  inheritsSinks = false,
): Promise<NodeEnvironment> {
  const readState = (name: string): string => readFileSync(join(state, name), 'utf8');
  const toContainerPath = (path: string): string => path.replace(IMAGE_DIRECTORY, `$1${root}`);
  const existsOnNode = (path: string): boolean => existsSync(join(root, path));
  const notes: string[] = [];
  const own = overrideVariables(
    await readUserSettings(root, (text) => notes.push(text)),
    selectSettings(parseVariables(readState('environ').split('\0'))),
  );
  const chosen = { ...own, ...readFlagVariables(args) };
  const releases = refreshCredentials(
    selectRelease(
      await readReleaseSettings(state, root, (text) => notes.push(text)),
      chosen['CLUSTER_NAME'],
      notes,
    ),
  );
  const inherited = inheritSettings(releases, existsOnNode, (name, path) => {
    if (!(name in chosen) && name !== 'BACKUP_STORE')
      notes.push(`${name} is ignored: ${path} was a volume of the pod. Set it in ${USER_SETTINGS}`);
  });
  const [release] = releases;
  const origin = release?.origin ?? 'no release (kubeadm defaults; new backups are not encrypted or pruned)';
  const also = existsOnNode(USER_SETTINGS) ? ` and ${USER_SETTINGS}` : '';
  notes.unshift(`image ${readState('image').trim()}, settings from ${origin}${also}`);
  const usesKubeadmTls =
    (release === undefined || (release.env['ETCDCTL_CACERT'] && !inherited['ETCDCTL_CACERT'])) &&
    !chosen['ETCDCTL_ENDPOINTS']?.startsWith('http:') &&
    Object.values(KUBEADM_TLS).every(existsOnNode);
  const defaults = {
    BACKUP_STORE: findNodeStore(root),
    ...(usesKubeadmTls && KUBEADM_TLS),
    // The default retention could delete backups that the release keeps.
    ...(release === undefined && { BACKUP_KEEP_LAST: '0' }),
    ...(release === undefined &&
      existsOnNode(KUBEADM_DATA_DIR) && { ETCD_DEFAULT_DATA_DIR: KUBEADM_DATA_DIR }),
    ...(existsOnNode(AGE_KEY) && { BACKUP_AGE_IDENTITY_FILE: AGE_KEY }),
  };
  const combined = overrideVariables(
    { ...defaults, ...(inheritsSinks ? inherited : omitSinks(inherited)) },
    own,
  );
  // It is the directory of the release's store, which messages must not name for another store.
  if (chosen['BACKUP_STORE']) delete combined['NODE_BACKUP_DIR'];
  const isUnmounted = !own['BACKUP_STORE'] && hasUnmountedStore(releases);
  if (isUnmounted && areStoresEqual(combined)) combined['BACKUP_STORE'] = SPARE_STORE;
  if (isUnmounted && !chosen['BACKUP_STORE']) {
    combined[STORE_UNMOUNTED] = 'true';
    const store = combined['BACKUP_STORE'];
    const substitute = store?.startsWith('/') ? store : 'the previous store';
    notes.push(
      `the volume with the release's backups is mounted only for its pods, so a new backup would go to ${substitute}`,
    );
  }
  const env = Object.entries(combined).map(([name, value]) => [
    name,
    isPath(name) ? toContainerPath(value) : value,
  ]);
  return {
    env: Object.fromEntries(env),
    args: args.map(toContainerPath),
    cwd: toContainerPath(readState('cwd').replace(/\n$/, '') || '/'),
    notes: notes.map(escapeControls),
  };
}

/** Selects this program's variables. Near misses and names with a known prefix are kept, so that a typo is reported. */
const selectSettings = (env: ReleaseSettings['env']): Variables =>
  Object.fromEntries(
    Object.entries(env).flatMap(([name, value = '']) =>
      isKnown(name) ||
      isForCopy(name) ||
      findNearMiss(name, value) ||
      /^(ETCDCTL|BACKUP|COMPACTION|DEFRAG|AWS|NODE_EXTRA|SSL_CERT)_/.test(name)
        ? [[name, value]]
        : [],
    ),
  );

const isPath = (name: string): boolean =>
  ['file', 'store'].includes(getSecrecy(name)) ||
  /^(ETCD_(DEFAULT_)?DATA_DIR|METRICS_TEXTFILE|NODE_EXTRA_CA_CERTS|SSL_CERT_(FILE|DIR))$/.test(name);

function overrideVariables(base: Variables, overrides: Variables): Variables {
  return { ...omitCredentials(base, Object.keys(overrides)), ...overrides };
}

/** Removes each credential to which one of the names belongs. */
function omitCredentials(env: Variables, names: readonly string[]): Variables {
  const groups = CREDENTIALS.filter((group) => names.some((name) => group.test(name)));
  return Object.fromEntries(
    Object.entries(env).filter(([name]) => !groups.some((group) => group.test(name))),
  );
}

/** Selects the release by CLUSTER_NAME. Releases can share a node, and a guess could select the wrong cluster. */
function selectRelease(
  all: ReleaseSettings[],
  wanted: string | undefined,
  notes: string[],
): ReleaseSettings[] {
  const names = [...new Set(all.map(({ env }) => env['CLUSTER_NAME'] ?? ''))];
  if (names.length <= 1) return all;
  const selected = all.filter(({ env }) => (env['CLUSTER_NAME'] ?? '') === wanted);
  if (selected.length === 0)
    notes.push(
      `this node has settings of several clusters. Set CLUSTER_NAME to one of ${JSON.stringify(names)}`,
    );
  return selected;
}

/** Identifies a bucket. All directories count as the same store, because they need no credentials. */
const describeStore = ({
  BACKUP_STORE: store = '',
  AWS_ENDPOINT_URL,
  AWS_ENDPOINT_URL_S3,
}: Variables): string =>
  [store.startsWith('file:') ? '' : store, AWS_ENDPOINT_URL, AWS_ENDPOINT_URL_S3].join();

/** Takes the credentials from a newer guard with the same store: a key may have been rotated since the node's last run. */
function refreshCredentials(releases: ReleaseSettings[]): ReleaseSettings[] {
  const [first, ...others] = releases;
  const guard = others.find(({ isGuard }) => isGuard);
  if (first === undefined || guard === undefined || guard.time <= first.time) return releases;

  const [old, fresh] = [selectSettings(first.env), selectSettings(guard.env)];
  if (describeStore(old) !== describeStore(fresh)) return releases;
  // A token file disappears with the guard's pod.
  const lasting = omitCredentials(fresh, Object.keys(fresh).filter(isPath));
  const credentials = Object.entries(lasting).filter(([name]) =>
    CREDENTIALS.some((group) => group.test(name)),
  );
  if (credentials.every(([name, value]) => value === old[name])) return releases;

  const env = overrideVariables(old, Object.fromEntries(credentials));
  return [{ ...first, env, origin: `${first.origin}, with the credentials of ${guard.origin}` }, ...others];
}

/** Returns the first release's variables, with the pod's paths replaced by the node's. */
function inheritSettings(
  releases: readonly ReleaseSettings[],
  existsOnNode: (path: string) => boolean,
  onMissing: (name: string, path: string) => void,
): Variables {
  const env: Variables = {};
  const missing: string[] = [];
  for (const [name, value] of Object.entries(selectSettings(releases[0]?.env ?? {}))) {
    if (PER_RUN.test(name)) continue;
    const path = toPath(value);
    if (!isPath(name) || !path.startsWith('/')) {
      env[name] = value;
      continue;
    }
    // If the volume is gone, place.sh or the static pod may have a copy of its files.
    // A store is never a pod's volume: if that pod ends, a backup goes to the empty mount point.
    const isStore = getSecrecy(name) === 'store';
    const onNode = releases
      .map(({ mounts }) => resolveMount(mounts, path))
      .find((source) => isLasting(source) || (!isStore && source !== undefined && existsOnNode(source)));
    if (onNode !== undefined) env[name] = onNode;
    else {
      missing.push(name);
      onMissing(name, path);
    }
  }
  // An empty value turns the copy off. Its other settings stay, in case the operator mounts and names the store.
  if (missing.includes('BACKUP_COPY_STORE')) env['BACKUP_COPY_STORE'] = '';
  return omitCredentials(env, missing);
}

/**
 * Whether the store is on a volume that only the release's pods mount. A newer guard also counts, because the release may have
 * moved to a PVC since.
 */
function hasUnmountedStore(releases: readonly ReleaseSettings[]): boolean {
  // place.sh knows no PVC, but a container has the path of one that is a directory of the node. NODE_BACKUP_DIR marks
  // backup.hostPath, which the static pod and earlier runs can mount at the same path.
  const findVolume = (path: string): string | undefined => {
    const container = releases.find(({ mounts }) => resolveMount(mounts, path));
    const source = resolveMount(container?.mounts ?? {}, path);
    return container?.env['NODE_BACKUP_DIR'] || source === NODE_STORE ? undefined : source;
  };
  return selectCurrent(releases).some((release) => {
    const { env, mounts } = release;
    const path = toPath(env['BACKUP_STORE'] ?? '');
    const source = resolveMount(mounts, path) ?? findVolume(path);
    if (source?.includes('/volume-subpaths/')) return !isSubPathPlaced(release, path, releases);
    const hasStore = source !== undefined || env['BACKUP_ENABLED'] !== 'false';
    return hasStore && path.startsWith('/') && !isLasting(source);
  });
}

/** The settings in use, and those of newer guards. */
const selectCurrent = (releases: readonly ReleaseSettings[]): ReleaseSettings[] =>
  releases.filter(({ time }) => time >= (releases[0]?.time ?? 0));

const locateStore = ({ env, mounts, subPaths }: ReleaseSettings): string | undefined =>
  resolveMount({ ...mounts, ...subPaths }, toPath(env['BACKUP_STORE'] ?? ''));

/**
 * Whether place.sh has recorded the directory that a container mounts as a subPath. Until then, the store counts as a PVC, as
 * one with a subPathExpr always does. The store may have moved since. A move can go unnoticed if the node has had no run
 * since, or if it is that of the second store.
 */
function isSubPathPlaced(
  { subPaths }: ReleaseSettings,
  path: string,
  releases: readonly ReleaseSettings[],
): boolean {
  const used = releases.find((one) => isLasting(resolveMount(one.mounts, path)));
  if (!used?.isPlaced || !subPaths) return false;
  return selectCurrent(releases).every(
    (one) => one.isStaticPod || locateStore(one) === resolveMount(used.mounts, path),
  );
}

const toPath = (value: string): string =>
  value.startsWith('file:///') && URL.canParse(value) ? fileURLToPath(value) : value;

const areStoresEqual = ({ BACKUP_STORE: first = '', BACKUP_COPY_STORE: copy = '' }: Variables): boolean =>
  resolve('/', toPath(first)) === resolve('/', toPath(copy));

const isLasting = (source: string | undefined): boolean => source !== undefined && !POD_VOLUME.test(source);

function resolveMount(mounts: Variables, path: string): string | undefined {
  const [mount] = Object.entries(mounts)
    .filter(([target]) => `${path}/`.startsWith(join(target, '/')))
    .toSorted(([a], [b]) => b.length - a.length);
  return mount && join(mount[1], path.slice(mount[0].length));
}
