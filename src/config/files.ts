import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { closeSync, constants, fstatSync, openSync, readSync, type Stats, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { formatError, getErrorCode } from '../errors.ts';
import { ADVISE_SELINUX, compareMode } from '../util/access.ts';
import { decodeText } from '../util/encoding.ts';
import { isKeyMaterial } from './secrets.ts';

/** The limit keeps a wrong path from filling the memory. It is far more than a bundle of all public CAs. */
const MAX_BYTES = 4 * 1024 * 1024;

/** Reads a file that a variable names. `kind` says in errors what it should be: `a PEM file`. */
export function readSmallFile(path: string, kind: string): Buffer {
  if (isKeyMaterial(path)) throw new Error(`should be the path of ${kind}, not its content`);
  // Without O_NONBLOCK, opening a pipe waits for a writer.
  const descriptor = withFileErrors(path, () => openSync(path, constants.O_RDONLY | constants.O_NONBLOCK));
  try {
    const stats = fstatSync(descriptor);
    if (stats.isDirectory()) throw new Error('should be a file, but is a directory');
    // Reading a pipe or a device may never end.
    if (!stats.isFile()) throw new Error(NOT_REGULAR);
    const bytes = withFileErrors(path, () => readUpTo(descriptor, MAX_BYTES + 1));
    if (bytes.length <= MAX_BYTES) return bytes;
    const size = stats.size > MAX_BYTES ? stats.size : `more than ${MAX_BYTES}`;
    throw new Error(`should be ${kind}, but has ${size} bytes`);
  } finally {
    closeSync(descriptor);
  }
}

const NOT_REGULAR = 'should be a regular file';

/** The size of a file is no limit: it may have grown, and in /proc every size is 0. */
function readUpTo(descriptor: number, maxBytes: number): Buffer {
  const chunks: Buffer[] = [];
  let length = 0;
  while (length < maxBytes) {
    const chunk = Buffer.alloc(Math.min(2 ** 16, maxBytes - length));
    const count = readSync(descriptor, chunk);
    if (count === 0) break;
    chunks.push(chunk.subarray(0, count));
    length += count;
  }
  return Buffer.concat(chunks);
}

function withFileErrors<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new Error(explainFileError(path, error), { cause: error });
  }
}

function explainFileError(path: string, error: unknown): string {
  const code = getErrorCode(error);
  if (code === 'ENOENT') return 'should be a file, but does not exist';
  if (code === 'ENOTDIR') return 'should be a file, but part of its path is not a directory';
  // A socket cannot be opened.
  if (code === 'ENXIO') return NOT_REGULAR;
  if (code !== 'EACCES') return `cannot be read (${code ?? formatError(error)})`;
  const stats = tryStat(path);
  if (stats !== undefined) return `cannot be read: permission denied, the file ${explainDenial(stats, READ)}`;
  const denied = 'cannot be reached: permission denied on a directory in its path';
  const parent = findVisibleParent(resolve(path));
  // Behind a symbolic link, the directory that denies the access is another one. SELinux can hide the file itself.
  if (parent === undefined || canEnter(parent.path))
    return `cannot be reached: permission denied; if it is a symbolic link, use the path of its target, or with SELinux ${ADVISE_SELINUX}`;
  return `${denied}: ${parent.path} ${explainDenial(parent.stats, ENTER)}`;
}

/** The nearest directory above a path that can be seen. If the path cannot be reached, this one denies the access. */
function findVisibleParent(path: string): { path: string; stats: Stats } | undefined {
  const parent = dirname(path);
  const stats = tryStat(parent);
  if (stats !== undefined) return { path: parent, stats };
  return parent === path ? undefined : findVisibleParent(parent);
}

const canEnter = (directory: string): boolean => tryStat(`${directory}/.`) !== undefined;

const READ = 0o4;
const ENTER = 0o1;

/**
 * Names the mode and the owner of a file or directory, and what gives this process the `needed` permission bit. No advice changes
 * the user, who could then not write to the store.
 */
function explainDenial(stats: Stats, needed: number): string {
  const { user, facts, allowsUser, allowsOwner, allowsGroup } = compareMode(stats, needed);
  if (allowsUser)
    return `${facts}; the mode allows the access, so check ACLs and AppArmor, or with SELinux ${ADVISE_SELINUX}`;
  if (user === stats.uid && !allowsOwner) return `${facts}; let its owner read it (chmod u+rX)`;
  if (allowsGroup)
    return `${facts}; add the group ${stats.gid} (in the chart: podSecurityContext.supplementalGroups={${stats.gid}})`;
  if (user !== 0)
    return `${facts}; use a copy that this user can read (in the chart: a Secret, such as etcd.tls.existingSecret)`;
  return (
    `${facts}; root needs a capability to read the files of other users: add DAC_OVERRIDE (in the chart: ` +
    'securityContext.capabilities.add={DAC_OVERRIDE})'
  );
}

function tryStat(path: string): Stats | undefined {
  try {
    return statSync(path);
  } catch {
    return undefined;
  }
}

export interface CertificateFile {
  readonly pem: Buffer;
  /** At least one. In a client's file the first is its own, and the others lead to its CA. */
  readonly certificates: readonly [X509Certificate, ...X509Certificate[]];
}

export interface KeyFile {
  readonly pem: Buffer;
  readonly key: KeyObject;
}

/**
 * BEGIN and END must be on lines of their own. If two files were joined without a line break, Node ignores a CA without an
 * error, and the connection fails later for a reason that does not help.
 */
const CERTIFICATE_BLOCK = /^-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----[ \t]*\r?$/gm;

/** Reads a file of one or more PEM certificates, every one of which must parse. */
export function readCertificates(path: string): CertificateFile {
  const text = readPem(path);
  const blocks = text.match(CERTIFICATE_BLOCK) ?? [];
  if (blocks.length !== text.split('-----BEGIN CERTIFICATE-----').length - 1) {
    throw new Error(
      'contains a PEM certificate that is truncated, or whose BEGIN or END line has other text',
    );
  }
  const [first, ...rest] = blocks.map((block, index) => parseCertificate(block, index + 1, blocks.length));
  if (first === undefined) {
    throw new Error(
      `should contain PEM certificates (-----BEGIN CERTIFICATE-----), but contains ${describePemBlocks(text)}`,
    );
  }
  return { pem: Buffer.from(text), certificates: [first, ...rest] };
}

/** OpenSSL reads neither UTF-16 nor a byte-order mark, so `pem` is built from the decoded string. */
const readPem = (path: string): string => decodeText(readSmallFile(path, 'a PEM file'));

function parseCertificate(block: string, number: number, count: number): X509Certificate {
  try {
    return new X509Certificate(block);
  } catch (error) {
    const which = count === 1 ? 'a certificate' : `${count} certificates, of which number ${number}`;
    throw new Error(`contains ${which} that cannot be parsed (${formatError(error)})`, { cause: error });
  }
}

/** Reads a file with one PEM private key, not encrypted. */
export function readPrivateKey(path: string): KeyFile {
  const text = readPem(path);
  if (!/-----BEGIN ([A-Z0-9]+ )*PRIVATE KEY-----/.test(text)) {
    throw new Error(
      `should contain a PEM private key (-----BEGIN PRIVATE KEY-----), but contains ${describePemBlocks(text)}`,
    );
  }
  if (/-----BEGIN ENCRYPTED PRIVATE KEY-----|^Proc-Type: 4,ENCRYPTED/m.test(text)) {
    throw new Error(
      'contains an encrypted private key; it should contain an unencrypted one (openssl pkey -in encrypted.key -out plain.key)',
    );
  }
  try {
    return { pem: Buffer.from(text), key: createPrivateKey(text) };
  } catch (error) {
    throw new Error(`contains a private key that cannot be parsed (${formatError(error)})`, { cause: error });
  }
}

/** Lists the labels of the PEM blocks in a file, for an error. Their content is never shown. */
function describePemBlocks(text: string): string {
  const labels = [...text.matchAll(/-----BEGIN ([A-Z0-9 ]{1,40})-----/g)].map(([, label]) => label);
  if (labels.length > 0) return [...new Set(labels)].join(', ');
  return text.trim() === '' ? 'nothing' : 'no PEM data';
}

/** Reads a file with a token, and returns its path: the AWS SDK reads it again when the token expires. */
export function checkTokenFile(path: string): string {
  const text = readSmallFile(path, 'a file with a token').toString('latin1').trim();
  if (text === '') throw new Error('should be a file with a token, but is empty');
  if (!/^[\x20-\x7e]+$/.test(text)) {
    throw new Error('should contain one token in plain ASCII, but has other characters or a byte-order mark');
  }
  return path;
}

/** Reads a file with AWS profiles. `/dev/null` means that there is none. */
export function readProfiles(path: string): string {
  if (path === '/dev/null') return '';
  const text = readSmallFile(path, 'a file with profiles').toString('utf8');
  // The AWS SDK reads the file again by itself, and would find no profile in it.
  if (text.includes('\0')) throw new Error('should be UTF-8 text, but is UTF-16; save it as UTF-8');
  return text;
}
