import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import type { Config } from '../../config/config.ts';
import { listDefaultCas, toServerName } from '../../util/trust.ts';

export type TlsSettings = Config['etcd']['tls'];

/** TLS options of Node's `https` and `http2`. */
interface TlsOptions {
  ca: Buffer;
  cert?: Buffer;
  key?: Buffer;
  servername: string;
  checkServerIdentity?: typeof checkServerIdentity;
  rejectUnauthorized: true;
}

/** The CA to trust, and the client certificate to send, for a request to this endpoint. */
export function buildTlsOptions(endpoint: string | URL, tls: TlsSettings): TlsOptions {
  return {
    ca: tls?.ca ?? Buffer.from(listDefaultCas().join('\n')),
    ...(tls?.cert && { cert: tls.cert }),
    ...(tls?.key && { key: tls.key }),
    // An IP address must not be sent as a server name (RFC 6066). The certificate is still checked against it.
    servername: extractIpAddress(endpoint) ? '' : toServerName(new URL(endpoint).hostname),
    ...(tls?.aliases && { checkServerIdentity: acceptAliases(tls.aliases) }),
    // Without it NODE_TLS_REJECT_UNAUTHORIZED=0, meant for another server, would count here too.
    rejectUnauthorized: true,
  };
}

const acceptAliases =
  (aliases: readonly string[]): typeof checkServerIdentity =>
  (host, certificate) =>
    aliases.some((name) => checkServerIdentity(name, certificate) === undefined)
      ? undefined
      : checkServerIdentity(host, certificate);

/** The IP address in an endpoint; undefined if it has a host name. */
export function extractIpAddress(endpoint: string | URL): string | undefined {
  const host = new URL(endpoint).hostname.replace(/^\[|\]$/g, '');
  return isIP(host) === 0 ? undefined : host;
}
