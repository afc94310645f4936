import assert from 'node:assert/strict';
import { randomBytes, randomUUID } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ControlPlane } from '../support/kubernetes/control-plane.ts';
import type { Host } from '../support/kubernetes/network.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helm } from '../support/tools/tools.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { poll } from './api.ts';
import { PAUSE } from './images.ts';
import { listJobs, NAMESPACE, readJobLog, RELEASE, waitForJob } from './release.ts';

/** What comes before an emergency procedure on kubeadm's nodes, and what comes after it. */

export const damageData = ({ folder }: Host): Promise<void> =>
  writeFile(join(folder, 'etcd/member/snap/db'), randomBytes(16_384), { flag: 'r+' });

export const removeData = ({ folder }: Host): Promise<void> =>
  rm(join(folder, 'etcd/member'), { recursive: true });

/** Raises NOSPACE with the request that members send, although the database is not full. */
export async function raiseNoSpace(plane: ControlPlane, host: Host): Promise<void> {
  const [, memberID] = /"ID" : (\d+)/.exec(await plane.etcdctl('member', 'list', '--write-out=fields')) ?? [];
  const alarm = JSON.stringify({ action: 'ACTIVATE', alarm: 'NOSPACE', memberID });
  const script = `cd /etc/kubernetes/pki/etcd; curl --fail --cacert ca.crt --cert healthcheck-client.crt \
    --key healthcheck-client.key --data '${alarm}' https://127.0.0.1:2379/v3/maintenance/alarm`;
  await host.inside('sh', '-ec', script);
}

/** Cuts the power of all these nodes, and boots them. Returns when their controllers run, which need no etcd for that. */
export async function losePower(hosts: Host[], harm?: (host: Host) => Promise<void>): Promise<void> {
  await Promise.all(hosts.map((host) => host.cutPower()));
  for (const host of hosts) await harm?.(host);
  await Promise.all(hosts.map((host) => host.boot()));
  for (const host of hosts)
    await poll(`the controllers of ${host.name}`, async () => {
      const sockets = await host.inside('ss', '-ltn');
      return sockets.includes(':10257') && sockets.includes(':10259');
    });
}

export async function waitForApiServers(plane: ControlPlane, hosts = plane.hosts): Promise<void> {
  for (const { name, address } of hosts)
    await poll(`the API server of ${name}`, () =>
      plane.kubectl(`--server=https://${address}:6443`, 'get', '--raw=/readyz'),
    );
}

/** Installs or upgrades the chart of `helm create`, and waits for its new pod. */
export async function deployApplication({ env }: ControlPlane): Promise<void> {
  await using scratch = await scratchFolder('application');
  const chart = join(scratch.path, 'shop');
  const [repository, tag] = PAUSE.split(':');
  const input = JSON.stringify({
    image: { repository, tag },
    podAnnotations: { version: randomUUID() },
    tolerations: [{ key: 'node-role.kubernetes.io/control-plane', operator: 'Exists' }],
    livenessProbe: null,
    readinessProbe: null,
  });
  await runProgram(await helm(), ['create', chart], { env });
  const args = ['--install', '--namespace=shop', '--create-namespace', '--values=-', '--wait'];
  await runProgram(await helm(), ['upgrade', 'shop', chart, ...args], { env, input, timeoutMs: 330_000 });
}

const runOn = (name: string | null) => ({
  spec: { template: { spec: { nodeSelector: { 'kubernetes.io/hostname': name } } } },
});

/** Upgrades the application, reboots the node, and lets the CronJob start a run there. */
export async function assertOrdinaryStepsWork(plane: ControlPlane, host: Host): Promise<void> {
  await deployApplication(plane);

  await losePower([host]);
  await waitForApiServers(plane, [host]);

  const patch = (spec: object) =>
    plane.kubectl('-n', NAMESPACE, 'patch', 'cronjob', RELEASE, `--patch=${JSON.stringify({ spec })}`);
  const known = await listJobs(plane);
  await patch({ suspend: false, schedule: '* * * * *', jobTemplate: runOn(host.name) });
  const name = await poll('a scheduled run', async () =>
    (await listJobs(plane)).find((job) => !known.includes(job) && job.replace(/-\d+$/, '') === RELEASE),
  );
  await patch({ suspend: true, jobTemplate: runOn(null) });
  const job = await waitForJob(plane, name);
  const { report } = await readJobLog(plane, job);
  assert.deepEqual(
    [job.type, report.exitCode, Boolean(report.backup?.name)],
    ['Complete', 0, true],
    report.summary,
  );
}
