import { bech32 } from '@scure/base';
import { decodeText } from '../util/format.ts';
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
  if (isUpperCase && isKey(line.toLowerCase(), 'age-secret-key-')) return undefined;
  if (/^age1/i.test(line)) return 'contains a public key';
  if (/^AGE-PLUGIN-/i.test(line)) return 'contains a plugin identity, which is not supported,';
  if (/^AGE-SECRET-KEY-PQ-1/i.test(line)) return 'contains an unsupported type of identity';
  if (/^AGE-SECRET-KEY-1/i.test(line)) return 'contains an identity that is truncated or mistyped';
  return 'contains something that is not an identity';
}

/** Returns what is wrong with a public key (`age1...`, X25519) that backups are encrypted for. Undefined if it is valid. */
export function findRecipientProblem(recipient: string): string | undefined {
  if (recipient === '') return 'is empty; remove the extra comma';
  if (isKey(recipient, 'age')) return undefined;
  const [, reason = describeUnknown(recipient)] =
    OTHER_KINDS.find(([pattern]) => pattern.test(recipient)) ?? [];
  return `${reason}; it should be a public key, age1... (age-keygen -y FILE prints it)`;
}

/** Keys that are not supported. The first pattern that matches counts. */
const OTHER_KINDS: readonly [pattern: RegExp, reason: string][] = [
  [/secret-key/i, 'is a secret key, which a run must never have'],
  [/^age1(pq|tag|tagpq)1/i, 'is an unsupported type of recipient'],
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

/** A key of 32 bytes, five bits to a character, without the six characters of the checksum. */
const KEY_CHARACTERS = 52;

/** Returns whether the string is a key of age in lowercase: bech32 (BIP 173), whose checksum finds typing errors. */
function isKey(text: string, prefix: string): boolean {
  // bech32 also allows upper case.
  if (!text.startsWith(`${prefix}1`)) return false;
  const decoded = bech32.decodeUnsafe(text);
  return decoded?.prefix === prefix && decoded.words.length === KEY_CHARACTERS;
}
