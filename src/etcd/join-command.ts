/** The command that makes a node join the cluster of this member. */
export function formatJoinCommand({ peerUrls }: { peerUrls?: readonly string[] }): string {
  const url = URL.parse(peerUrls?.[0] ?? '');
  const host = url?.port === '2380' ? url.hostname.replaceAll(/[[\]]/g, '') : url?.host;
  // etcd lists whatever was registered, and operators paste this.
  return `etcd-upkeep restore --join ${host && /^[\w.:[\]-]+$/.test(host) ? host : 'HOST'}`;
}
