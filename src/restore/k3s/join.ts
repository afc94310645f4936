import { mkdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { NEW } from '../data/swap.ts';
import { exists } from '../host/files.ts';
import type { K3sServer } from '../host/find-control-plane.ts';
import { RESTORE_DROP_IN } from '../host/systemd.ts';
import { getServerFlag, getTokenPath } from '../k3s.ts';
import { stepError } from '../plan/errors.ts';
import { listVoters, type RunningCluster } from '../plan/members.ts';
import type { Target } from '../target.ts';

// A server without data adds itself to the cluster that --server names. Its own settings can name a lost server, or none:
// then it would start a second cluster. So a drop-in overrides them until it has joined.

const locateDropIn = ({ node, member }: Target): string =>
  node.toLocalPath(`/etc/systemd/system/${member.unit}.service.d/${RESTORE_DROP_IN}`);

/** Makes the next start of the server join this cluster. */
export async function prepareJoin(target: Target, server: K3sServer, cluster: RunningCluster): Promise<void> {
  const { hostname } = new URL(listVoters(cluster.running)[0]?.peerUrls[0] ?? '');
  const flags = [`${getServerFlag(server)}=https://${hostname}:${server.port}`];
  if (server.token === undefined) flags.push(`--token-file=${getTokenPath(server)}`);
  const text = `# etcd-upkeep restore removes this file when the server has joined.
[Service]
ExecStart=
ExecStart=${server.unit.execStart} ${flags.map((flag) => JSON.stringify(flag)).join(' ')}
`;
  const path = locateDropIn(target);
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text, { mode: 0o600, flush: true }); // the command can include the token
  await reloadUnits(target);
  await mkdir(join(target.work, NEW), { recursive: true, mode: 0o700 });
}

/** Removes the drop-in, if there is one. A server that has data needs no --server. */
export async function finishJoin(target: Target): Promise<void> {
  const path = locateDropIn(target);
  if (!(await exists(path))) return;
  await rm(path);
  await reloadUnits(target);
}

async function reloadUnits({ node, signal }: Target): Promise<void> {
  const result = await node.run(['systemctl', 'daemon-reload'], signal);
  if (result?.code !== 0)
    throw stepError(`systemctl daemon-reload failed: ${result?.output.trim() ?? 'there is no systemctl'}`);
}
