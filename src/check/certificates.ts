import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { type ConnectionOptions, connect } from 'node:tls';
import type { Config } from '../config/config.ts';
import { formatError, listMessages } from '../errors.ts';
import { buildTlsOptions, extractIpAddress } from '../etcd/client/tls.ts';
import type { Member } from '../etcd/types.ts';
import { DAY_MS } from '../util/async.ts';
import { formatWhen } from '../util/format.ts';
import { withTrust } from '../util/trust.ts';
import { type Finding, passed, skipped, warned } from './finding.ts';

/** As for the certificates in the configuration. */
const WARNING_MS = 14 * DAY_MS;

const describeExpiry = (end: Date): string => `valid until ${formatWhen(end.toISOString())}`;

/**
 * Reports when the client certificate and the CA expire. Expiry is only a warning, because etcd decides by its own clock.
 * @returns also the configuration's warnings that are not about these certificates
 */
export function checkOwnCertificates({ etcd: { tls }, warnings }: Config) {
  const findings: Finding[] = [];
  let otherWarnings = warnings;
  for (const [name, variable, pem] of [
    ['client certificate', 'ETCDCTL_CERT', tls?.cert],
    ['CA certificate', 'ETCDCTL_CACERT', tls?.ca],
  ] as const) {
    const blocks = pem?.toString().match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
    const ends = blocks.map((block) => new X509Certificate(block).validToDate.getTime());
    if (ends[0] === undefined) continue;
    const own = otherWarnings.filter(({ subject }) => subject === variable);
    otherWarnings = otherWarnings.filter((warning) => !own.includes(warning));
    // The client's file may continue with its chain. The CA's file may hold an old CA and its successor.
    const end = new Date(variable === 'ETCDCTL_CERT' ? ends[0] : Math.max(...ends));
    findings.push(
      own[0] ? warned(name, own[0].code, listMessages(own).join('; ')) : passed(name, describeExpiry(end)),
    );
  }
  return { findings, otherWarnings };
}

/** Reports when the certificate that a member presents expires. */
export async function checkServerCertificate(
  { name, endpoint }: Member,
  { tls, dialTimeoutMs }: Config['etcd'],
  signal: AbortSignal,
): Promise<Finding[]> {
  if (tls === undefined || endpoint === undefined) return [];
  const { hostname, port } = new URL(endpoint);
  const { ca, ...options } = buildTlsOptions(endpoint, tls);
  const address = { host: extractIpAddress(endpoint) ?? hostname, port: Number(port || 443) };
  const limited = AbortSignal.any([signal, AbortSignal.timeout(dialTimeoutMs)]);
  const row = `certificate ${name}`;
  try {
    const end = await withTrust(ca, (trust) =>
      readServerExpiry({ ...address, ...options, ...trust }, limited),
    );
    const expiresSoon = end.getTime() - new Date().getTime() < WARNING_MS;
    return [
      expiresSoon
        ? warned(row, 'certificate-expiring', `${describeExpiry(end)}; renew it`)
        : passed(row, describeExpiry(end)),
    ];
  } catch (error) {
    signal.throwIfAborted();
    return [skipped(row, `could not be read: ${formatError(error)}`)];
  }
}

async function readServerExpiry(options: ConnectionOptions, signal: AbortSignal): Promise<Date> {
  const socket = connect({ ...options, ALPNProtocols: ['h2'] }).on('error', () => socket.destroy());
  try {
    await once(socket, 'secureConnect', { signal });
    return new Date(socket.getPeerCertificate().valid_to);
  } finally {
    socket.destroy();
  }
}
