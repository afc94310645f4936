import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { chmod, chown, copyFile, mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { startCluster } from '../support/etcd/cluster.ts';
import { fill } from '../support/etcd/fill.ts';
import { CHART, type CronJob, getCronJob, getEnv, render } from '../support/kubernetes/chart.ts';
import { getJobScript } from '../support/process/run-job.ts';
import { plainEnv, runProgram } from '../support/process/run-program.ts';
import { createAuthority } from '../support/tls/pki.ts';
import { etcdBinary, etcdctl, helm } from '../support/tools/tools.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { type Scratch, scratchFolder } from '../support/util/scratch-folder.ts';
import type { Report } from '../../src/run/report.ts';

// Lays out etcd as a distribution does, and runs the job with what the rendered chart gives its pod. Needs root.

export const ADDRESSES = ['10.0.0.1', '10.0.0.2', '10.0.0.3'];

/** Restarts this test file in a network of its own, which has the presets' addresses and ports, and no DNS. */
export async function enterNetworkNamespace(): Promise<void> {
  if (process.env['IN_OWN_NETWORK'] !== undefined) {
    await runProgram('ip', ['link', 'set', 'lo', 'up']);
    for (const address of ADDRESSES) await runProgram('ip', ['address', 'add', `${address}/32`, 'dev', 'lo']);
    return;
  }
  await Promise.all([etcdBinary('3.6'), etcdctl(), helm()]); // a build needs the network
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  process.execve?.('/usr/bin/env', ['env', 'IN_OWN_NETWORK=1', 'unshare', '--net', ...command], process.env);
}

type Part = 'ca' | 'cert' | 'key';

export interface Layout {
  size: number;
  /** The URLs that a member listens on. The job runs on the first member's node, so only that one has its loopback address. */
  listen: (index: number) => string[];
  advertise: (index: number) => string;
  /** The names and addresses in a member's certificate. */
  names: (index: number) => string[];
  /** The client's files on the node, or below `/SECRET/`. Their group is root. */
  files: Record<Part, { path: string; uid?: number; mode?: number }>;
  /** Addresses that the cluster's DNS has. */
  dns?: { ip: string; hostnames: string[] }[];
}

export interface Distribution extends AsyncDisposable {
  /** Runs the job as the preset's CronJob would. */
  run(preset: string, values?: object): Promise<Report>;
}

export async function startDistribution(layout: Layout): Promise<Distribution> {
  // On disk, because a run warns of a node's directory that is in memory.
  const node = await scratchFolder('node', join(REPOSITORY, '.cache'));
  await chmod(node.path, 0o755);
  const authority = await createAuthority(join(node.path, 'authority'));
  const client = { ca: authority.ca, ...(await authority.client({ name: 'client' })) };
  for (const part of ['ca', 'cert', 'key'] as const) {
    const { path, uid = 0, mode = 0o600 } = layout.files[part];
    await install(client[part], join(node.path, path), uid, mode);
  }
  const flags: string[][] = [];
  const cluster = await startCluster({
    size: layout.size,
    async advertise({ index, clientUrl }) {
      const { cert, key } = await authority.server({ name: `member-${index}`, hosts: layout.names(index) });
      // The test itself uses the plain-text URL, which no member advertises.
      flags[index] = [
        `--listen-client-urls=${[clientUrl, ...layout.listen(index)].join()}`,
        `--trusted-ca-file=${authority.ca}`,
        `--cert-file=${cert}`,
        `--key-file=${key}`,
        '--client-cert-auth',
      ];
      return layout.advertise(index);
    },
    extraArgs: (index) => flags[index] ?? [],
  });
  await fill(cluster, { keys: 20, valueBytes: 512, overwrites: 400 });
  return {
    run: (preset, values = {}) => runPreset(node, layout, preset, values),
    async [Symbol.asyncDispose]() {
      await cluster[Symbol.asyncDispose]();
      await node[Symbol.asyncDispose]();
    },
  };
}

async function install(source: string, target: string, uid: number, mode: number): Promise<void> {
  await mkdir(dirname(target), { recursive: true });
  await copyFile(source, target);
  await chown(target, uid, 0);
  await chmod(target, mode);
}

interface Pod {
  hostAliases?: Layout['dns'];
  securityContext: { runAsUser: number; runAsGroup: number };
  containers: [
    {
      securityContext: { capabilities: { drop: string[]; add?: string[] } };
      volumeMounts: { name: string; mountPath: string }[];
    },
  ];
  volumes: {
    name: string;
    hostPath?: { path: string; type: string };
    secret?: { secretName: string; defaultMode: number; items: { key: string; path: string }[] };
  }[];
}

const getPod = ({ spec }: CronJob): Pod => JSON.parse(JSON.stringify(spec.jobTemplate.spec.template.spec));

/** Settings that make a run compact and defragment so small a database. */
const SMALL = {
  COMPACTION_RETENTION: '100',
  DEFRAG_MIN_DB_SIZE: '1Ki',
  DEFRAG_MIN_RECLAIM: '1Ki',
  DEFRAG_WAIT: '0s',
};

async function runPreset(node: Scratch, layout: Layout, preset: string, values: object): Promise<Report> {
  const manifests = await render({ file: join(CHART, `presets/${preset}.yaml`), values });
  const pod = getPod(getCronJob(manifests));
  await using root = await scratchFolder('pod');
  await chmod(root.path, 0o755);
  const paths = await prepareVolumes(pod, node.path, root.path);
  const env = Object.entries({ ...getEnv(manifests), ...SMALL }).map(([name, value]) => [
    name,
    value.replace(/^(file:\/\/)?(\/.*)$/, (all, scheme = '', path: string) =>
      paths.has(path) ? `${scheme}${paths.get(path)}` : all,
    ),
  ]);
  const hosts = [...(layout.dns ?? []), ...(pod.hostAliases ?? [])];
  const { runAsUser, runAsGroup } = pod.securityContext;
  const { drop, add = [] } = pod.containers[0].securityContext.capabilities;
  assert.deepEqual(drop, ['ALL']);
  const capabilities = ['-all', ...add.map((name) => `+${name.toLowerCase()}`)].join();
  const hostsFile = join(root.path, 'hosts');
  await writeFile(hostsFile, hosts.map(({ ip, hostnames }) => `${ip} ${hostnames.join(' ')}\n`).join(''));
  const script =
    `mount --bind "$0" /etc/hosts && exec setpriv --reuid=${runAsUser} --regid=${runAsGroup} --clear-groups ` +
    `--no-new-privs --inh-caps=-all --bounding-set=${capabilities} "$@"`;
  const { stdout, stderr } = spawnSync(
    'unshare',
    ['--mount', 'sh', '-c', script, hostsFile, process.execPath, getJobScript()],
    {
      cwd: REPOSITORY,
      env: plainEnv({ ...Object.fromEntries(env), TERMINATION_LOG: '/dev/null' }),
      encoding: 'utf8',
      timeout: 120_000,
    },
  );
  const report = stdout.split('\n').find((line) => line.includes('"msg":"report"'));
  return JSON.parse(report ?? assert.fail(`no report:\n${stdout}\n${stderr}`));
}

/** Does what kubelet does for the pod's volumes. Returns the local path for each path in the container. */
async function prepareVolumes(pod: Pod, node: string, root: string): Promise<Map<string, string>> {
  const paths = new Map<string, string>();
  for (const { name, mountPath } of pod.containers[0].volumeMounts) {
    const { hostPath, secret } = pod.volumes.find((volume) => volume.name === name) ?? assert.fail(name);
    const local = hostPath === undefined ? join(root, name) : join(node, hostPath.path);
    paths.set(mountPath, local);
    if (hostPath?.type === 'File') continue;
    await mkdir(local, { recursive: true });
    if (secret === undefined && hostPath === undefined) await chown(local, pod.securityContext.runAsUser, 0);
    if (secret === undefined) continue;
    for (const { key, path } of secret.items) {
      await install(join(node, secret.secretName, key), join(local, path), 0, secret.defaultMode);
      paths.set(join(mountPath, path), join(local, path));
    }
  }
  return paths;
}
