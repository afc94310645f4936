import { readFile } from 'node:fs/promises';
import type { EtcdAccess } from '../../etcd/admin.ts';
import { extractAddress } from '../plan/members.ts';
import type { Target } from '../target.ts';
import type { LocalMember } from './member.ts';
import type { Node } from './paths.ts';

// The certificates and names with which a restore connects to etcd.

export type AccessSource = Pick<Target, 'access' | 'node' | 'pods' | 'member'>;

export const readTls = async (
  node: Node,
  files: LocalMember['tls'],
): Promise<{ ca?: Buffer; cert?: Buffer; key?: Buffer }> =>
  files === undefined
    ? {}
    : {
        ca: await readFile(node.toLocalPath(files.ca)),
        cert: await readFile(node.toLocalPath(files.cert)),
        key: await readFile(node.toLocalPath(files.key)),
      };

/**
 * The names that this member's certificate can have. A restore connects to the address on which etcd listens, because a name can
 * lead to another member.
 */
export const listAliases = ({ member, access }: AccessSource): string[] =>
  ['localhost', member.advertisedUrls, member.peerUrls, access.endpoints]
    .flatMap((urls) => urls?.split(',') ?? [])
    .map((url) => `https://${url.trim().replace(/^\w+:\/\//, '')}`)
    .filter((url) => URL.canParse(url))
    .map(extractAddress);

/** Takes the client certificate of the environment, otherwise the API server's, otherwise etcd's own. */
export async function chooseAccess(target: AccessSource, urls: readonly string[]): Promise<EtcdAccess> {
  const { access, node, pods, member } = target;
  const server = pods.get('kube-apiserver');
  const [ca, cert, key] = ['cafile', 'certfile', 'keyfile'].map((name) => {
    const path = server?.getFlag(`etcd-${name}`);
    return path && server?.toHostPath(path);
  });
  const onNode = access.tls?.cert
    ? {}
    : await readTls(node, ca && cert && key ? { ca, cert, key } : member.tls);
  const tls = {
    ...access.tls,
    ...onNode,
    // The CA of etcd's clients need not be that of its own certificate.
    ...(access.tls?.ca && onNode.ca && { ca: Buffer.from([access.tls.ca, onNode.ca].join('\n')) }),
    ...(urls.every((url) => member.clientUrls.includes(url)) && { aliases: listAliases(target) }),
  };
  return { credentials: access.credentials, tls };
}
