import { appendFile, copyFile, mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { NODE } from '../image/base.ts';
import type { Command } from '../support/process/component.ts';
import { getProxyEnv, PREPARE_TIMEOUT_MS, runProgram } from '../support/process/run-program.ts';
import { HOSTS } from './registry.ts';

// A Debian root file system that stands in for GitHub's runner.

export const UID = '1001';
export const HOME = '/home/runner';
/** The directory that the rehearsal and all its machines share. */
export const SHARED = '/opt/shared';
const TOOLS = `${SHARED}/tools`;
const BUNDLE = '/etc/ssl/certs/ca-certificates.crt';

/**
 * Only software that https://github.com/actions/runner-images lists for ubuntu-24.04, and Debian's base system. Node needs
 * libatomic1, which the runner gets with gcc.
 */
const PACKAGES =
  'ca-certificates,curl,git,iproute2,jq,libatomic1,openssl,procps,python3,sudo,systemd,time,tzdata,xz-utils,zstd';
const CONDA_PACKAGES = ['conda', 'cosign', 'docker-buildx', 'docker-cli', 'kubernetes-helm'];

/** The way to the package registries, if it leads through a proxy. */
const NETWORK_ENV = { ...getProxyEnv(), NODE_EXTRA_CA_CERTS: BUNDLE, REQUESTS_CA_BUNDLE: BUNDLE };

export const MACHINE_ENV = {
  ...NETWORK_ENV,
  HOME,
  USER: 'runner',
  PATH: `${SHARED}/bin:${TOOLS}/bin:${TOOLS}/go/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin`,
};

const step = (...[file, ...args]: Command) => runProgram(file, args, { timeoutMs: PREPARE_TIMEOUT_MS });

/** Creates the root file system that each job gets a copy of. It trusts `ca`, and what this machine trusts. */
export async function createTemplate(root: string, ca: string): Promise<void> {
  await step(
    'unshare',
    '--mount',
    'debootstrap',
    '--variant=minbase',
    `--include=${PACKAGES}`,
    'bookworm',
    root,
  );
  const trusted = await Promise.all([ca, BUNDLE].map((path) => readFile(path, 'utf8')));
  await writeFile(join(root, 'usr/local/share/ca-certificates/rehearsal.crt'), trusted.join('\n'));
  await appendFile(join(root, 'etc/hosts'), `127.0.0.1 localhost\n${HOSTS}`);
  const sudoers = `runner ALL=(ALL) NOPASSWD: ALL\nDefaults !fqdn, env_keep += "${Object.keys(NETWORK_ENV).join(' ')}"\n`;
  await writeFile(join(root, 'etc/sudoers.d/runner'), sudoers, { mode: 0o440 });
  const script = `update-ca-certificates; useradd --uid ${UID} --create-home runner; chmod 750 ${HOME}`;
  await step('chroot', root, 'sh', '-ec', script);
}

/** Installs the programs that the runner has, or that an action installs, into the shared directory. */
export async function installTools(root: string, shared: string): Promise<void> {
  const tools = join(shared, 'tools');
  await mkdir(join(tools, 'bin'), { recursive: true });
  await copyFile(NODE, join(tools, 'bin/node'));
  await step('npm', 'install', '--global', `--prefix=${tools}`, '--no-audit', 'npm@11');
  await step('cp', '-rL', (await step('go', 'env', 'GOROOT')).trim(), join(tools, 'go'));
  await step('sh', '-ec', 'cp "$(command -v micromamba)" "$0"', tools);
  // In the machine, because conda's programs contain their own path.
  const script = `cd ${TOOLS}
    ./micromamba create --yes --quiet --root-prefix /tmp/mamba --prefix ${TOOLS}/conda --override-channels \\
      --channel conda-forge ${CONDA_PACKAGES.join(' ')}
    rm -r micromamba /tmp/mamba
    for name in conda cosign docker helm; do ln -s ../conda/bin/$name bin/; done
    mkdir -p /usr/local/lib/docker/cli-plugins
    ln -s ${TOOLS}/conda/bin/docker-buildx /usr/local/lib/docker/cli-plugins/`;
  const [file, ...args] = enter(root, { [SHARED]: shared }, ['sh', '-ec', script]);
  await runProgram(file, args, { env: { ...MACHINE_ENV, HOME: '/root' }, timeoutMs: PREPARE_TIMEOUT_MS });
}

/** Not chroot: the tests enter mount namespaces, which would lead them out of it. The shell stays, as process 1. */
const ENTER = `
mount --bind "$0" "$0"; cd "$0"
mount -t proc proc proc; mount --rbind /sys sys; mount --rbind /dev dev
while [ "$1" != -- ]; do mkdir -p ".$1" "$2"; mount --bind "$2" ".$1"; shift 2; done; shift
pivot_root . mnt; cd /; umount --lazy /mnt
"$@"; exit
`;

/**
 * The command line that runs a command as root in a machine. It shares only the network with this one.
 * @param mounts path in the machine -> path here
 */
export function enter(root: string, mounts: Record<string, string>, command: Command): Command {
  const namespaces = ['--mount', '--pid', '--fork', '--kill-child'];
  return [
    'unshare',
    ...namespaces,
    'sh',
    '-ec',
    ENTER,
    root,
    ...Object.entries(mounts).flat(),
    '--',
    ...command,
  ];
}
