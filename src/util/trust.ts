import { X509Certificate } from 'node:crypto';
import { getCACertificates, type SecureContextOptions, setDefaultCACertificates } from 'node:tls';
import { getErrorCode } from '../errors.ts';

type Certificates = SecureContextOptions['ca'];

/** Node's TLS options that select the CAs that a connection trusts. */
export interface Trust {
  /** Defaults to the CAs of `trustSystemCas`. */
  readonly ca?: Certificates;
  readonly allowPartialTrustChain: true;
}

/**
 * Trusts each of these certificates by itself, as Go programs such as etcdctl do. By default Node accepts an
 * intermediate CA only together with its root.
 */
export const createTrust = (ca: Certificates): Trust => ({
  ...(ca !== undefined && { ca }),
  allowPartialTrustChain: true,
});

/** Node's own CAs, because an image may have none, NODE_EXTRA_CA_CERTS, and the system's, including SSL_CERT_FILE. */
export const listDefaultCas = (): string[] => [
  ...new Set([...getCACertificates('default'), ...getCACertificates('system')]),
];

let trustsSystemCas = false;

/** Makes those CAs Node's default. That takes up to 100 ms, so call it only for a connection without a CA of its own. */
export function trustSystemCas(): void {
  if (!trustsSystemCas) setDefaultCACertificates(listDefaultCas());
  trustsSystemCas = true;
}

/** The next step if none of the default CAs has signed a certificate. */
export const ADD_CA =
  'Set NODE_EXTRA_CA_CERTS to the file of its CA, or of the CA of a proxy that decrypts TLS (in the chart: extraEnv, ' +
  'extraVolumes and extraVolumeMounts; see docs/monitoring.md#a-private-ca)';

/** The TLS server name for a host name. It must not end in a dot (RFC 6066), or servers in Go refuse the handshake. */
export const toServerName = (host: string): string => host.replace(/\.$/, '');

/**
 * Opens a TLS connection that trusts these CAs. `open` may be called several times: during a CA rotation, a file may hold
 * two CAs with the same name. Without key identifiers in the certificates, OpenSSL tries only the first, and the
 * signature check fails. Then each of those CAs is tried alone.
 */
export async function withTrust<T>(ca: Certificates, open: (trust: Trust) => Promise<T>): Promise<T> {
  try {
    return await open(createTrust(ca));
  } catch (error) {
    if (!hasCode(error, /^CERT_SIGNATURE_FAILURE$/)) throw error;
    for (const one of findSameNameCas(ca)) {
      try {
        return await open(createTrust(one));
      } catch (other) {
        // Any other error is about the correct CA, and says more than the first one.
        if (!hasCode(other, UNKNOWN_ISSUER)) throw other;
      }
    }
    throw error;
  }
}

/** Node's error codes for a certificate that no trusted CA issued. */
export const UNKNOWN_ISSUER = /^CERT_SIGNATURE_FAILURE$|^UNABLE_TO_|SELF_SIGNED/;

/** Whether the error or its cause has such a code. */
const hasCode = (error: unknown, code: RegExp): boolean =>
  error instanceof Error && (code.test(getErrorCode(error) ?? '') || hasCode(error.cause, code));

/** Returns the CAs that share their name with another CA. */
export function findSameNameCas(ca: Certificates = getCACertificates('extra')): string[] {
  const text = [ca].flat().join('\n');
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [];
  const certificates = blocks.map((block) => new X509Certificate(block));
  // A bundle often holds a certificate twice.
  const distinct = new Map(certificates.map((certificate) => [certificate.fingerprint256, certificate]));
  return [...Map.groupBy(distinct.values(), ({ subject }) => subject).values()]
    .filter((group) => group.length > 1)
    .flatMap((group) => group.map(String));
}
