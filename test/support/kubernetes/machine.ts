import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readFile } from 'node:fs/promises';
import { text } from 'node:stream/consumers';
import { plainEnv } from '../process/run-program.ts';
import { getSystemdCgroup } from './sandbox.ts';
import { type Command } from '../process/component.ts';

export interface MachineOptions {
  /** An empty directory that receives what programs write over the machine's own files. */
  folder: string;
  /** Directories to mount: path in the machine -> path on the host. */
  folders: Record<string, string>;
  /** If true, the machine gets its own, empty network namespace. */
  network?: boolean;
  /** If set, the machine has this host name, and systemd is its process 1. Only in the end-to-end tests. */
  systemdHost?: string | undefined;
}

/** A set of Linux namespaces that acts as a separate machine. Disposing it removes all its processes and mounts. */
export interface Machine extends AsyncDisposable {
  /** The ID of a process in the machine's namespaces. */
  readonly pid: number;
  /** Returns the command line that runs a command in the machine. */
  inside(command: Command): Command;
}

/** Kernel-wide settings that kubelet changes. In the machine it changes only copies. */
const KERNEL_SETTINGS = [
  'vm/overcommit_memory',
  'vm/panic_on_oom',
  'kernel/panic',
  'kernel/panic_on_oops',
  'kernel/keys/root_maxkeys',
  'kernel/keys/root_maxbytes',
];

/**
 * Process 1 of the machine. It ends when its stdin does, which is also when the test process is killed, and the kernel
 * then kills all others. Changes below /etc and /var go to memory and end with it.
 */
const INIT = `
set -e
own=$1; shift
mount -t tmpfs tmpfs "$own"
# First, because the overlays hide folders below /var, where a checkout can be.
keep() { while [ $# -gt 0 ]; do mkdir "$own/$#"; mount --bind "$2" "$own/$#"; shift 2; done; }
keep "$@"
cd "$own"
for part in $OVERLAYS; do
  mkdir "$own/$part" "$own/$part.work"
  mount -t overlay -o "lowerdir=/$part,upperdir=$own/$part,workdir=$own/$part.work" overlay "/$part"
done
mount --no-canonicalize --rbind . "$own"
cd /
mount -t tmpfs -o mode=755 tmpfs /run
# The node script is installed there.
mount -t tmpfs -o mode=755 tmpfs /usr/local/sbin
for setting in ${KERNEL_SETTINGS.join(' ')}; do
  copy="$own/$(echo "$setting" | tr / .)"
  cat "/proc/sys/$setting" >"$copy"
  mount --bind "$copy" "/proc/sys/$setting"
done
while [ $# -gt 0 ]; do
  mkdir -p "$1"
  mount --bind "$own/$#" "$1"
  shift 2
done
`;

const WAIT = 'echo ready; cat >/dev/null';

/**
 * Boots this machine's systemd with no services but its journal. Its usual units would set the clock, clean /tmp and
 * remount the disks. It cannot write to /sys, the console or kernel-wide settings, and sees only its own control groups.
 */
const BOOT = `
rm -f /etc/hostname /etc/machine-id
echo "$NAME" >/etc/hostname
mkdir "$own/units"
cp -P /lib/systemd/system/*.target /lib/systemd/system/*.slice /lib/systemd/system/systemd-journald*.socket \\
  /lib/systemd/system/systemd-journald.service "$own/units"
mount --bind "$own/units" /lib/systemd/system
for folder in /etc/systemd/system /lib/systemd/system-generators /usr/local/bin; do mount -t tmpfs -o mode=755 tmpfs $folder; done
rm /lib/systemd/system/systemd-journald-audit.socket
mkdir /lib/systemd/system/sockets.target.wants
ln -s ../systemd-journald.socket /lib/systemd/system/sockets.target.wants/
for device in console kmsg tty0; do [ ! -e /dev/$device ] || mount --bind /dev/null /dev/$device; done
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
awk '$3 ~ /^cgroup2?$/ { print $2, $3, $4 }' /proc/mounts >/run/hierarchies
while read -r root _; do
  for group in "$root/$CGROUP" "$root/$CGROUP/$NAME"; do
    mkdir -p "$group"
    [ ! -e "$root/cpuset.cpus" ] || for set in cpus mems; do cat "$root/cpuset.$set" >"$group/cpuset.$set"; done
  done
  echo 0 >"$group/cgroup.procs"
done </run/hierarchies
exec unshare --cgroup sh -ec '
  mount -t sysfs -o ro sysfs /sys
  mount -t tmpfs -o mode=755 tmpfs /sys/fs/cgroup
  while read -r root type options; do mkdir -p "$root"; mount -t "$type" -o "$options" "$type" "$root"; done </run/hierarchies
  echo ready
  exec env -i container=other /lib/systemd/systemd --unit=multi-user.target </dev/null >/dev/null 2>&1'
`;

export async function startMachine({
  folder,
  folders,
  network,
  systemdHost,
}: MachineOptions): Promise<Machine> {
  await mkdir(folder, { recursive: true });
  const namespaces = ['--mount', '--uts', '--pid', '--fork', '--kill-child', '--mount-proc'];
  if (network) namespaces.push('--net');
  const script = INIT + (systemdHost ? BOOT : WAIT);
  const init = ['/bin/sh', '-c', script, 'init', folder, ...Object.entries(folders).flat()];
  const child = spawn('unshare', [...namespaces, ...init], {
    stdio: ['pipe', 'pipe', 'pipe'],
    env: plainEnv(
      systemdHost
        ? { OVERLAYS: 'etc usr var', NAME: systemdHost, CGROUP: getSystemdCgroup() }
        : { OVERLAYS: 'etc var' },
    ),
    detached: true, // Ctrl-C is for the tests
  });
  const ended = once(child, 'exit');
  const complaint = text(child.stderr);
  const ready = await Promise.race([once(child.stdout, 'data').then(() => true), ended.then(() => false)]);
  if (!ready || child.pid === undefined) {
    throw new Error(`the node's namespaces could not be made: ${(await complaint).trim()}`);
  }
  const initPid = Number(await readFile(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'));
  const own = `/proc/${child.pid}/ns`;
  const entered = [
    `--mount=${own}/mnt`,
    `--uts=${own}/uts`,
    `--pid=${own}/pid_for_children`,
    `--net=${own}/net`,
  ];
  return {
    pid: child.pid,
    inside: (command) => ['nsenter', ...entered, '--', ...command],
    [Symbol.asyncDispose]: async () => {
      // A shutdown of systemd would unmount the disks. If unshare itself were killed, it would end before the machine's processes.
      if (systemdHost && child.exitCode === null && child.signalCode === null)
        process.kill(initPid, 'SIGKILL');
      child.stdin.end();
      await ended;
    },
  };
}
