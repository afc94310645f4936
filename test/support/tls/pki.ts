import type { webcrypto } from 'node:crypto';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { loadX509 } from './x509.ts';
import { DAY_MS } from '../util/units.ts';

/** The paths of a certificate and its key, PEM. */
export interface KeyPair {
  cert: string;
  key: string;
}

export type Validity = 'valid' | 'expired' | 'not-yet-valid';

export interface CertificateOptions {
  /** The file name without its extension. It is also the common name, unless `commonName` is set. */
  name: string;
  /**
   * Empty for none. etcd takes a client certificate's common name for its user name when no password is given, and
   * its JSON gateway refuses clients that have one while authentication is on.
   */
  commonName?: string;
  /** The organization, which Kubernetes uses as the client's group. */
  organization?: string;
  validity?: Validity;
  /** The IP addresses and host names that a server certificate is valid for; by default those of loopback. */
  hosts?: string[];
  /** What the certificate may be used for; by default what its kind needs. */
  usages?: Usage[];
}

export type Usage = 'serverAuth' | 'clientAuth';

export interface AuthorityOptions {
  /** The name in the CA's certificate. Two CAs may have the same one. */
  commonName?: string;
  /** Whether the CA and its certificates name their keys, as `openssl x509 -req` did not until 3.2; by default true. */
  keyIdentifiers?: boolean;
  /** The CA that issues this one, which is an intermediate CA then. */
  issuer?: Authority;
  validity?: Validity;
}

export interface Authority {
  /** The path of the CA's certificate, PEM. */
  readonly ca: string;
  /** The name and keys with which this CA issues intermediate CAs. */
  readonly signer: { readonly name: string; readonly keys: webcrypto.CryptoKeyPair };
  /** Issues a certificate for a server, which peers can also use as a client certificate. */
  server(options: CertificateOptions): Promise<KeyPair>;
  client(options: CertificateOptions): Promise<KeyPair>;
  /** Writes a list of revoked certificates, which are given by their paths; DER, as etcd reads it. */
  revoke(certificates: readonly string[], path: string): Promise<void>;
}

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
/** The default hosts of a server certificate. */
export const LOOPBACK = ['127.0.0.1', '::1', 'localhost'];

/** Creates a CA and writes it into the directory, as `<name>.crt` and `<name>.key`. Two CAs are unrelated. */
export async function createAuthority(
  folder: string,
  name = 'ca',
  {
    commonName: ownName = `etcd-upkeep test ${name}`,
    keyIdentifiers = true,
    issuer,
    validity = 'valid',
  }: AuthorityOptions = {},
): Promise<Authority> {
  await mkdir(folder, { recursive: true });
  const x509 = await loadX509();
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
  const signer = { name: `CN=${ownName}`, keys };
  const { name: issuerName, keys: issuerKeys } = issuer?.signer ?? signer;
  const root = await x509.X509CertificateGenerator.create({
    subject: signer.name,
    issuer: issuerName,
    publicKey: keys.publicKey,
    signingKey: issuerKeys.privateKey,
    ...period(validity),
    signingAlgorithm: ALGORITHM,
    extensions: [
      new x509.BasicConstraintsExtension(true, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      ...(keyIdentifiers ? [await x509.SubjectKeyIdentifierExtension.create(keys.publicKey)] : []),
    ],
  });
  const ca = join(folder, `${name}.crt`);
  await writeFile(ca, root.toString('pem'));
  await writeKey(join(folder, `${name}.key`), keys.privateKey);

  async function issue(options: CertificateOptions, usual: Usage[], hosts: string[]) {
    const { commonName = options.name, organization, usages = usual } = options;
    const own = await crypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
    const certificate = await x509.X509CertificateGenerator.create({
      subject: [
        ...(organization === undefined ? [] : [{ O: [organization] }]),
        ...(commonName === '' ? [] : [{ CN: [commonName] }]),
      ],
      issuer: root.subject,
      publicKey: own.publicKey,
      signingKey: keys.privateKey,
      ...period(options.validity ?? 'valid'),
      signingAlgorithm: ALGORITHM,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
        new x509.ExtendedKeyUsageExtension(usages.map((usage) => x509.ExtendedKeyUsage[usage])),
        ...(keyIdentifiers ? [await x509.AuthorityKeyIdentifierExtension.create(keys.publicKey)] : []),
        ...(hosts.length > 0
          ? [
              new x509.SubjectAlternativeNameExtension(
                hosts.map((host) => new x509.GeneralName(isIP(host) ? 'ip' : 'dns', host)),
              ),
            ]
          : []),
      ],
    });
    const pair = { cert: join(folder, `${options.name}.crt`), key: join(folder, `${options.name}.key`) };
    await writeFile(pair.cert, certificate.toString('pem'));
    await writeKey(pair.key, own.privateKey);
    return pair;
  }

  async function revoke(certificates: readonly string[], path: string): Promise<void> {
    const pems = await Promise.all(certificates.map((file) => readFile(file, 'utf8')));
    const list = await x509.X509CrlGenerator.create({
      issuer: root.subject,
      thisUpdate: new Date(),
      nextUpdate: new Date(Date.now() + DAY_MS),
      entries: pems.map((pem) => ({ serialNumber: new x509.X509Certificate(pem).serialNumber })),
      signingAlgorithm: ALGORITHM,
      signingKey: keys.privateKey,
    });
    await writeFile(path, Buffer.from(list.rawData));
  }

  return {
    ca,
    signer,
    revoke,
    server: (options) => issue(options, ['serverAuth', 'clientAuth'], options.hosts ?? LOOPBACK),
    client: (options) => issue(options, ['clientAuth'], options.hosts ?? []),
  };
}

async function writeKey(path: string, key: webcrypto.CryptoKey): Promise<void> {
  const { PemConverter } = await loadX509();
  const pkcs8 = await crypto.subtle.exportKey('pkcs8', key);
  await writeFile(path, PemConverter.encode(pkcs8, 'PRIVATE KEY'), { mode: 0o600 });
}

/** A day's margin on either side, whatever the clocks do. */
function period(validity: Validity): { notBefore: Date; notAfter: Date } {
  const shift = { valid: 0, expired: -100, 'not-yet-valid': 100 }[validity];
  const at = (days: number) => new Date(Date.now() + (days + shift) * DAY_MS);
  return { notBefore: at(-1), notAfter: at(30) };
}
