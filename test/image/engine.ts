import { mkdir, rename, statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { installMissing } from '../support/tools/debian.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { plainEnv, getProxyEnv, runProgram } from '../support/process/run-program.ts';

/** Images, containers and all that the tools remember; removing it costs a few minutes at the next run. */
export const CACHE = join(REPOSITORY, '.cache/containers');
export const TEMP_DIRECTORY = join(CACHE, 'tmp');

const SETTINGS = {
  CONTAINERS_CONF: join(CACHE, 'containers.conf'),
  CONTAINERS_STORAGE_CONF: join(CACHE, 'storage.conf'),
  TMPDIR: TEMP_DIRECTORY,
};

/** Each package and what tells that it is there; they have the same names in Debian and Ubuntu. */
const PACKAGES = {
  buildah: '/usr/bin/buildah',
  podman: '/usr/bin/podman',
  runc: '/usr/sbin/runc',
  debootstrap: '/usr/sbin/debootstrap',
  'debian-archive-keyring': '/usr/share/keyrings/debian-archive-keyring.gpg',
};
const OVERLAYFS_MAGIC = 0x794c7630;

/** Installs what is missing and keeps the tools' storage inside of the repository's cache. */
export async function prepareEngine(): Promise<void> {
  if (process.getuid?.() !== 0) {
    throw new Error('the image test builds and runs containers without an engine: run it as root, on Linux');
  }
  await installMissing('the image test', PACKAGES);
  await mkdir(TEMP_DIRECTORY, { recursive: true });
  await replaceFile(SETTINGS.CONTAINERS_STORAGE_CONF, await storageConf());
  await replaceFile(SETTINGS.CONTAINERS_CONF, containersConf());
}

/** At no time half written: another test process may read it. */
export async function replaceFile(path: string, content: string): Promise<void> {
  const own = `${path}.${process.pid}`;
  await writeFile(own, content);
  await rename(own, path);
}

export type Engine = 'podman' | 'buildah';

/**
 * The command line of an engine. In a mount namespace of its own: whatever it leaves mounted, also when it is killed,
 * goes away with it, and the cache can always be removed.
 */
export function buildEngineCommand(engine: Engine, args: string[]): [file: string, args: string[]] {
  return ['unshare', ['--mount', engine, ...args]];
}

/** Runs an engine to its end and returns its stdout. */
export function runEngine(engine: Engine, args: string[], timeoutMs = 60_000): Promise<string> {
  return runProgram(...buildEngineCommand(engine, args), { env: getEngineEnv(), timeoutMs });
}

/** The settings above, and the way to the world where it leads through a proxy: builds install packages. */
export function getEngineEnv(): Record<string, string> {
  return plainEnv({ ...getProxyEnv(), ...SETTINGS });
}

/** Overlays share what images have in common, but cannot lie on one another; `vfs` copies everything and always works. */
export async function selectStorageDriver(): Promise<'vfs' | 'overlay'> {
  const { type } = await statfs(CACHE);
  return type === OVERLAYFS_MAGIC ? 'vfs' : 'overlay';
}

async function storageConf(): Promise<string> {
  return `[storage]
driver = "${await selectStorageDriver()}"
graphroot = "${join(CACHE, 'storage')}"
runroot = "${join(CACHE, 'run')}"
`;
}

/**
 * runc, because crun refuses older cgroup layouts. No `static_dir` and `volume_path`: podman does not hand them on to
 * the process that cleans a container up, which then looks in the wrong place and costs 20 s.
 */
function containersConf(): string {
  return `[containers]
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
log_driver = "none"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "none"
lock_type = "file"
tmp_dir = "${join(CACHE, 'libpod')}"
[network]
network_config_dir = "${join(CACHE, 'networks')}"
`;
}
