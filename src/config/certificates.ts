import { X509Certificate } from 'node:crypto';
import { DAY_MS } from '../util/async.ts';
import type { EnvironmentReader } from './environment.ts';

/** How many days before the expiry a warning is given. Long enough to renew a certificate. */
const WARNING_DAYS = 14;

/** kubeadm issues a node's certificates together. Renewing only one of them would hide that the others expire too. */
export const RENEW =
  'renew it (with kubeadm, renew all on each node: see docs/operations.md#renew-certificates)';

/**
 * Warns if none of the certificates in this variable's file is valid, or not for long. It is not an error, because the server
 * decides by its own clock.
 */
export function warnAboutValidity(
  env: EnvironmentReader,
  variable: string,
  certificates: readonly X509Certificate[],
): void {
  const name = env.formatName(variable);
  const warn = (problem: string): void =>
    env.warn({
      code: 'certificate-expiring',
      message: `the certificate in ${name} ${problem}`,
      subject: name,
    });
  const now = Date.now();
  const begins = certificates.map(({ validFromDate }) => validFromDate.getTime());
  if (Math.min(...begins) > now) {
    const begin = formatMinute(Math.min(...begins));
    return warn(`is valid from ${begin}; check the clock of this node`);
  }
  // A file may hold an old CA and its successor.
  const end = Math.max(...certificates.map(({ validToDate }) => validToDate.getTime()));
  if (end - now > WARNING_DAYS * DAY_MS) return;
  warn(
    `${end < now ? 'expired' : 'expires'} on ${formatMinute(end)}; ${variable === 'ETCDCTL_CERT' ? RENEW : 'renew it'}`,
  );
}

/** When the first certificate of a valid PEM file expires. */
export const readExpiry = (pem: Buffer): Date => new X509Certificate(pem).validToDate;

/** Formats a time to the minute: a clock that is wrong by an hour is a common cause. */
const formatMinute = (time: number): string =>
  `${new Date(time).toISOString().slice(0, 16).replace('T', ' ')} UTC`;

const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2';
const ANY_USAGE = '2.5.29.37.0';

/**
 * Warns if this client certificate must not be used by clients. It is not an error, because etcd checks client certificates
 * only with `--client-cert-auth`.
 */
export function warnAboutKeyUsage(
  env: EnvironmentReader,
  variable: string,
  certificate: X509Certificate,
): void {
  // Node's `keyUsage` holds the extended key usages. Without any, every usage is allowed.
  const usages: readonly string[] | undefined = certificate.keyUsage;
  if (usages === undefined || usages.includes(CLIENT_AUTH) || usages.includes(ANY_USAGE)) return;
  env.warn({
    code: 'etcd-client-cert-rejected',
    subject: variable,
    message:
      `the certificate in ${variable} is not for clients: its extended key usage lacks clientAuth, so etcd refuses it with ` +
      '--client-cert-auth; issue one that has it',
  });
}
