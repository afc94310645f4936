import { bech32 } from '@scure/base';
import { decodeText } from '../util/encoding.ts';
import { readSmallFile } from './files.ts';
import { formatValue } from './secrets.ts';

/** Reads the secret keys (`AGE-SECRET-KEY-1...`) in a file that age-keygen wrote. No error repeats its content. */
export function readIdentities(path: string): string[] {
  const text = decodeText(readSmallFile(path, 'a file of age identities'));
  if (/^(age-encryption\.org\/|-----BEGIN AGE ENCRYPTED FILE-----)/.test(text)) {
    throw new Error('is encrypted; it should be a plain identity file (age -d -o PLAIN FILE)');
  }
  if (/-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(text)) {
    throw new Error('contains a different type of private key; it should be a file that age-keygen wrote');
  }
  const lines = text.split('\n').map((line) => line.trim());
  const identities = lines.flatMap((line, index) => {
    if (line === '' || line.startsWith('#')) return [];
    const problem = findIdentityProblem(line);
    if (problem !== undefined)
      throw new Error(`${problem} in line ${index + 1}; it should contain AGE-SECRET-KEY-1...`);
    return [line];
  });
  if (identities.length > 0) return [...new Set(identities)];
  throw new Error(
    'contains no identity; it should contain AGE-SECRET-KEY-1... (age-keygen -o FILE creates one)',
  );
}

function findIdentityProblem(line: string): string | undefined {
  const isUpperCase = line === line.toUpperCase();
  if (isUpperCase && isKey(line.toLowerCase(), IDENTITY_BYTES)) return undefined;
  if (/^age1/i.test(line)) return 'contains a public key';
  if (/^AGE-PLUGIN-/i.test(line)) return 'contains a plugin identity, which is not supported,';
  if (/^AGE-SECRET-KEY-(PQ-)?1/i.test(line)) return 'contains an identity that is truncated or mistyped';
  return 'contains something that is not an identity';
}

/** Returns what is wrong with a public key (`age1...`, `age1pq1...`) that backups are encrypted for. Undefined if it is valid. */
export function findRecipientProblem(recipient: string): string | undefined {
  if (recipient === '') return 'is empty; remove the extra comma';
  if (isKey(recipient, RECIPIENT_BYTES)) return undefined;
  const [, reason = describeUnknown(recipient)] =
    OTHER_KINDS.find(([pattern]) => pattern.test(recipient)) ?? [];
  return `${reason}; it should be a public key, age1... (age-keygen -o FILE creates a key, and age-keygen -y FILE prints its public key)`;
}

export const isPostQuantum = (recipient: string): boolean => recipient.startsWith('age1pq1');

/** Shortens a post-quantum key, which has 1,959 characters, for a message. */
export const formatRecipient = (recipient: string): string =>
  isPostQuantum(recipient) ? `${recipient.slice(0, 32)}...` : recipient;

/** Keys that are not supported. The first pattern that matches counts. */
const OTHER_KINDS: readonly [pattern: RegExp, reason: string][] = [
  [/secret-key/i, 'is a secret key, which a run must never have'],
  [/^age1pq1/i, 'is a post-quantum key that is truncated or mistyped'],
  [/^age1(tag|tagpq)1/i, 'is an unsupported type of recipient'],
  [/^age1[a-z0-9-]+1/i, 'is a plugin recipient, which is not supported'],
  [/^ssh-/i, 'is an SSH key, which is not supported'],
];

function describeUnknown(recipient: string): string {
  // The beginning is enough to find it. All of it may be a secret that somebody put here by mistake.
  const beginning = formatValue('public', recipient.length > 16 ? `${recipient.slice(0, 12)}...` : recipient);
  return /^age1[a-z0-9]{58}$/.test(recipient)
    ? `was mistyped (${beginning}, its checksum is wrong)`
    : `is not an age key (${beginning})`;
}

/** The size of each type of key, by its prefix: X25519, and the post-quantum ML-KEM-768 with X25519. */
const RECIPIENT_BYTES = { age: 32, age1pq: 1216 };
const IDENTITY_BYTES = { 'age-secret-key-': 32, 'age-secret-key-pq-': 32 };

/** Returns whether the string is a key of age in lowercase: bech32 (BIP 173), whose checksum finds typing errors. */
function isKey(text: string, bytesByPrefix: Readonly<Record<string, number>>): boolean {
  // bech32 also allows upper case.
  if (text !== text.toLowerCase()) return false;
  const hasLengthLimit = false;
  const decoded = bech32.decodeUnsafe(text, hasLengthLimit);
  // A word has five bits.
  return !!decoded && decoded.words.length === Math.ceil(((bytesByPrefix[decoded.prefix] ?? NaN) * 8) / 5);
}
