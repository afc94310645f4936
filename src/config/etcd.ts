import { isIPv4, isIPv6 } from 'node:net';
import { createSecureContext } from 'node:tls';
import { formatError } from '../errors.ts';
import { warnAboutValidity, warnAboutKeyUsage } from './certificates.ts';
import type { EnvironmentReader } from './environment.ts';
import type { CertificateFile, KeyFile } from './files.ts';
import { formatValue } from './secrets.ts';

/** How to connect to etcd. */
interface EtcdConfig {
  /** `https://host:port` or `http://host:port`: at least one, each once, all with the same scheme. */
  readonly endpoints: readonly string[];
  /** Undefined if the endpoints are http. */
  readonly tls?: TlsConfig | undefined;
  readonly credentials?: Credentials | undefined;
  readonly dialTimeoutMs: number;
  /** For a unary call that has no deadline of its own. */
  readonly commandTimeoutMs: number;
  readonly discoverMembers: boolean;
  /** The quota of a member that does not report its own. */
  readonly quotaFallbackBytes?: number | undefined;
  readonly dataDir?: DataDirectory | undefined;
}

/** The data directory of the member on this machine. */
export interface DataDirectory {
  readonly path: string;
  /** True for ETCD_DEFAULT_DATA_DIR, which can be missing, empty, stale or another cluster's. */
  readonly isGuess: boolean;
}

export function readEtcd(env: EnvironmentReader): EtcdConfig {
  const { getRaw, read } = env;
  const files = readTls(env);
  // Unreadable files count, too: otherwise an endpoint without a scheme would get http.
  const hasTlsFiles =
    (getRaw('ETCDCTL_CACERT') ?? getRaw('ETCDCTL_CERT') ?? getRaw('ETCDCTL_KEY')) !== undefined;
  const endpoints = readEndpoints(env, hasTlsFiles);
  return {
    endpoints,
    tls: endpoints.some(isTls) ? files : undefined,
    credentials: readCredentials(env),
    dialTimeoutMs: read('ETCDCTL_DIAL_TIMEOUT'),
    commandTimeoutMs: read('ETCDCTL_COMMAND_TIMEOUT'),
    discoverMembers: read('DISCOVER_MEMBERS'),
    quotaFallbackBytes: read('QUOTA_PREFER_REPORTED') ? read('QUOTA_BYTES') : undefined,
    dataDir: readDataDirectory(env),
  };
}

function readDataDirectory({ read }: EnvironmentReader): DataDirectory | undefined {
  const [given, guess] = [read('ETCD_DATA_DIR'), read('ETCD_DEFAULT_DATA_DIR')];
  const path = given ?? guess;
  return path === undefined ? undefined : { path, isGuess: given === undefined };
}

/** Reads only the certificates and the password, for a command that finds the endpoints itself. */
export const readEtcdAccess = (env: EnvironmentReader) => ({
  tls: readTls(env),
  credentials: readCredentials(env),
});

const ENDPOINTS = 'ETCDCTL_ENDPOINTS';

/** Reads the endpoints. Like etcdctl, it assumes https without a scheme if a TLS file is set, otherwise http. */
function readEndpoints(env: EnvironmentReader, hasTlsFiles: boolean): string[] {
  const items = env.read(ENDPOINTS);
  // It is not shown, because a password may precede the @.
  if (items.some((item) => item.includes('@'))) {
    env.report(
      ENDPOINTS,
      'contains an @; a user name and a password belong in ETCDCTL_USER and ETCDCTL_PASSWORD',
    );
    return [];
  }
  const defaultScheme = hasTlsFiles ? 'https' : 'http';
  const endpoints: string[] = [];
  for (const item of items) {
    try {
      endpoints.push(parseEndpoint(item, defaultScheme, ETCD_PORT));
    } catch (error) {
      env.report(ENDPOINTS, `has the item ${formatValue('address', item)}; ${formatError(error)}`);
    }
  }
  const hasPlain = !endpoints.every(isTls);
  if (hasPlain && endpoints.some(isTls)) {
    env.report(ENDPOINTS, 'mixes https and http; all endpoints should have the same scheme');
  } else if (hasPlain && hasTlsFiles) {
    env.report(
      ENDPOINTS,
      'is http, so ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY would be ignored; use https, or unset them',
    );
  }
  return [...new Set(endpoints)];
}

/** Returns whether an endpoint that a member advertises is http although the operator gave https. It must not be used then. */
export const lowersProtection = (endpoint: string, configured: readonly string[]): boolean =>
  !isTls(endpoint) && configured.some(isTls);

/** Returns whether a parsed endpoint uses TLS. */
export const isTls = (endpoint: string): boolean => endpoint.startsWith('https:');

/** The default port. The defaults of a URL, 443 and 80, would not do: etcd listens on neither. */
const ETCD_PORT = '2379';

/**
 * Reads an endpoint, from an operator or from a member, and writes it as `http(s)://host:port` in one spelling. It throws
 * an Error for anything else: gRPC would connect to `dns:` or `unix:`, for example, without TLS.
 * @param defaultPort without one, an address that names no port is refused
 */
export function parseEndpoint(item: string, defaultScheme: 'http' | 'https', defaultPort?: string): string {
  if (item === '') throw new Error('it is empty, so remove the extra comma');
  if (/^unixs?:/i.test(item)) {
    // The socket of k3s and k0s without etcd.
    const kine = item.includes('kine.sock') ? 'this is kine, not etcd, and ' : '';
    throw new Error(`${kine}unix sockets are not supported; it should be https://host:port`);
  }
  const [, scheme = defaultScheme, address = ''] = /^(?:([^/]*):\/\/)?(.*)$/s.exec(item) ?? [];
  if (!/^https?$/i.test(scheme)) throw new Error('its scheme should be https or http');
  // etcdctl allows one slash at the end, too.
  const match = /^(\[[^\]]*\]|[^:/?#[\]]*)(?::([^:/?#]*))?\/?$/.exec(address);
  if (match === null) {
    throw new Error(
      'it should be https://host:port, with no path, no query, and an IPv6 address in brackets',
    );
  }
  const [, host = '', explicitPort] = match;
  if (!isHost(host)) {
    throw new Error('its host should be a DNS name, an IPv4 address, or an IPv6 address in brackets');
  }
  // A single word may be a password that was set in the wrong variable. As an address it would be shown.
  const isAddress = /:\/\/|[.:]|^localhost\/?$/i.test(item);
  const port = explicitPort ?? (isAddress ? defaultPort : undefined);
  if (port === undefined) throw new Error("it should include a port; etcd's is usually 2379");
  if (!/^[1-9]\d{0,4}$/.test(port) || Number(port) > 65_535) {
    throw new Error('its port should be from 1 to 65535');
  }
  // URL writes an IPv6 address in its shortest spelling.
  const canonicalHost = host.startsWith('[') ? new URL(`http://${host}`).hostname : host;
  return `${scheme}://${canonicalHost}:${port}`.toLowerCase();
}

function isHost(host: string): boolean {
  if (host.startsWith('[')) return isIPv6(host.slice(1, -1)) && !host.includes('%');
  // If the last label has only digits, it is an IPv4 address and not a name.
  if (/(^|\.)\d+\.?$/.test(host)) return isIPv4(host);
  return (
    host.length <= 253 &&
    /^[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*\.?$/i.test(host)
  );
}

interface Credentials {
  readonly username: string;
  readonly password: string;
}

/** An empty password is refused, because etcdctl then connects without authentication. */
function readCredentials({ read, report, warn }: EnvironmentReader): Credentials | undefined {
  const user = read('ETCDCTL_USER');
  const given = read('ETCDCTL_PASSWORD');
  if (user === undefined) {
    if (given !== undefined)
      report('ETCDCTL_PASSWORD', 'is set, but ETCDCTL_USER is not; set both or neither');
    return undefined;
  }
  // As in etcdctl, the password follows the first colon only if ETCDCTL_PASSWORD is not set.
  const [username = '', ...rest] = given === undefined ? user.split(':') : [user, given];
  const password = rest.join(':');
  if (password === '') report('ETCDCTL_USER', 'has no password; set ETCDCTL_PASSWORD');
  if (username === '') report('ETCDCTL_USER', 'should have a name before the colon');
  if (username.includes(':'))
    warn('ETCDCTL_USER has a colon, which is part of the name because ETCDCTL_PASSWORD is set');
  if ([user, password].some((text) => /[\r\n]$/.test(text)))
    warn('ETCDCTL_USER or ETCDCTL_PASSWORD ends with a line break, which is sent to etcd, too');
  if ([user, password].some((text) => /^(["']).*\1$/s.test(text)))
    warn('ETCDCTL_USER or ETCDCTL_PASSWORD is in quotes, which are sent to etcd, too');
  return { username, password };
}

/** The content of the PEM files. Without a CA the system's CAs are trusted. */
interface TlsConfig {
  readonly ca?: Buffer | undefined;
  readonly cert?: Buffer | undefined;
  readonly key?: Buffer | undefined;
  /** Other names of the server. Its certificate may have one of them instead of the endpoint's host. */
  readonly aliases?: readonly string[];
}

/** Reads the PEM files and checks that they fit together. */
function readTls(env: EnvironmentReader): TlsConfig {
  const ca = env.read('ETCDCTL_CACERT');
  const cert = env.read('ETCDCTL_CERT');
  const key = env.read('ETCDCTL_KEY');
  const hasCert = env.getRaw('ETCDCTL_CERT') !== undefined;
  if (hasCert !== (env.getRaw('ETCDCTL_KEY') !== undefined)) {
    const [given, missing] = hasCert ? ['ETCDCTL_CERT', 'ETCDCTL_KEY'] : ['ETCDCTL_KEY', 'ETCDCTL_CERT'];
    env.report(missing, `is not set, but ${given} is; set both the certificate and its key`);
  }
  if (cert !== undefined && key !== undefined) checkKeyMatches(env, cert, key);
  if (ca !== undefined) warnAboutValidity(env, 'ETCDCTL_CACERT', ca.certificates);
  if (cert !== undefined) {
    warnAboutValidity(env, 'ETCDCTL_CERT', [cert.certificates[0]]);
    warnAboutKeyUsage(env, 'ETCDCTL_CERT', cert.certificates[0]);
  }
  return { ca: ca?.pem, cert: cert?.pem, key: key?.pem };
}

function checkKeyMatches(env: EnvironmentReader, cert: CertificateFile, key: KeyFile): void {
  if (!cert.certificates[0].checkPrivateKey(key.key)) {
    env.report('ETCDCTL_KEY', 'is not the key of the certificate in ETCDCTL_CERT');
    return;
  }
  try {
    createSecureContext({ cert: cert.pem, key: key.pem });
  } catch (error) {
    // For example, the key is too short. The connection would fail with the same message.
    env.report(
      'ETCDCTL_CERT',
      `and ETCDCTL_KEY cannot be used for TLS (${formatError(error)}); create new ones`,
    );
  }
}
