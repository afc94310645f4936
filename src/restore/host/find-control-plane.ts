import { Failure } from '../../errors.ts';
import { type ControlPlane, parseMemberSettings } from './member.ts';
import { futureMember } from './new-machine.ts';
import type { Node } from './paths.ts';
import { findStaticPods } from './static-pods.ts';
import { findUnit } from './systemd.ts';

/** @throws Failure `configuration` if there is no etcd here, or one that is laid out in a way that this cannot restore */
export async function findControlPlane(node: Node): Promise<ControlPlane> {
  const pods = await findStaticPods(node);
  const pod = pods.get('etcd');
  if (pod !== undefined) {
    const [, version] = /:v?(\d+\.\d+\.\d+)[^/]*$/.exec(pod.image) ?? [];
    const member = parseMemberSettings(`${node.toHostPath(node.manifests)}/${pod.file}`, pod);
    return { member: { ...member, ...(version !== undefined && { version }) }, pods };
  }
  const unit = await findUnit(node);
  const future = unit === undefined ? await futureMember(node) : undefined;
  if (future !== undefined) return { member: future, pods };
  if (unit === undefined)
    throw new Failure(
      'configuration',
      `there is no etcd on this node: neither a manifest in ${node.toHostPath(node.manifests)} nor the systemd unit etcd. ` +
        "Run it on a control-plane node with the node's files mounted at /host, or restore into a folder with --into DIR",
    );
  return { member: { ...parseMemberSettings(unit.file, unit), unit: unit.name }, pods };
}
