import { quote } from '../util/format.ts';
import { tryDecodeUri } from './stores/parsers.ts';

/**
 * How much of a variable's value may be shown. The table in variables.ts sets it for each variable. The form of a value
 * never decides: a password is still one if somebody forgot the `://` before it.
 *
 * - `public`: all of it
 * - `file`: the path of a file, but not its content, if somebody put that there
 * - `address`: scheme, host and port, but no user, password, path or query
 * - `store`: an address, with its path
 * - `user`: nothing, because the password may follow the name
 * - `webhook`: nothing, because anyone who knows the path can send reports
 * - `id`: nothing, because it may be swapped with its secret
 * - `secret`: nothing
 */
export type Secrecy = 'public' | 'file' | 'address' | 'store' | 'user' | 'webhook' | 'id' | 'secret';

/** Returns whether the value is a certificate or a key itself, for example instead of its path. */
export function isKeyMaterial(value: string): boolean {
  // The second alternative is the beginning of the first one in base64.
  return /-----BEGIN|LS0tLS1CRUdJTi|AGE-SECRET-KEY-/i.test(value);
}

/** Formats a value for a message: in quotes, in one line, cut if it is long, and without secrets. */
export function formatValue(secrecy: Secrecy, value: string): string {
  if (isKeyMaterial(value)) return '(a certificate or key, not shown)';
  // After a missing quote, the later lines of a file are part of the value.
  if (/[\r\n]/.test(value.trim())) return '(not shown: it has several lines)';
  switch (secrecy) {
    case 'public':
      return quote(value);
    case 'file':
      return /^(?:\/|\.{1,2}\/|[\w-]+\.[a-z]{2,4}$)/.test(value)
        ? quote(value)
        : '(not shown: it is not a path)';
    case 'address':
      return formatSafePart(value, SERVER);
    case 'store':
      return formatSafePart(value, STORE);
    case 'user':
    case 'webhook':
    case 'id':
    case 'secret':
      return '(not shown)';
  }
}

/** Scheme, host and port, or host and port. A single word may be a password. */
const SERVER =
  /^(?:[a-z][a-z0-9+.-]{0,15}:\/\/(?:\[[0-9a-f:.%]*\]|[\w.-]*)(?::\d{0,5})?|(?:\[[0-9a-f:.]+\]|[\w.-]+):\d{0,5}|)(?=[/?#]|$)/i;

/** A directory, or a bucket and its prefix. Only the scheme may have a colon: another one may precede a password. */
const STORE = /^(?:(?:file|s3|gs|azblob|https?|ftp):)?[^:?#]*(?=[?#]|$)/i;

/** Formats the part of an address that cannot hold a secret. What precedes an @ or follows a space may be a password. */
function formatSafePart(address: string, part: RegExp): string {
  const found = /[@\s]/.test(address) ? undefined : part.exec(address)?.[0];
  if (found === undefined) return '(not shown: it may contain a password)';
  return quote(found === address ? found : `${found}...`);
}

/** Returns the secrets in a value, for redaction. A value that is not valid can have some, too. */
export function extractSecrets(secrecy: Secrecy, value: string): string[] {
  switch (secrecy) {
    case 'public':
    case 'file':
      return [];
    case 'user':
      return findPasswords(value);
    case 'store':
      return [...findCredentials(value), ...findSecretParameters(value)];
    case 'address':
      return [...findCredentials(value), ...findParameters(value)];
    case 'webhook':
      return [
        ...findCredentials(value),
        ...findSecretParameters(value),
        ...findWebhookSecrets(value).filter((text) => !isOrdinaryName(text)),
      ];
    case 'id':
      return isOrdinaryName(unquote(value)) ? [] : [value, unquote(value)];
    case 'secret':
      return [value, unquote(value), ...findConnectionSecrets(value)];
  }
}

/**
 * Whether an identifier consists of words, such as `etcd-upkeep` or `/ping/prod-2`. Commands and paths have the same words,
 * so it is redacted only from the responses of the server that receives it.
 */
const isOrdinaryName = (text: string): boolean =>
  text.split(/[-_./@?&=]/).every((word) => /^(?:[A-Z]?[a-z]{0,15}|k[038]s)\d{0,4}$/.test(word));

/** Finds all that can be secret after a webhook's host, including ordinary names. */
export const findWebhookSecrets = (address: string): string[] => [
  ...findParameters(address),
  ...findSecretPaths(address),
];

/** Finds the key and the signature in a connection string of Azure, or in a SAS token. */
const findConnectionSecrets = (value: string): string[] =>
  [...value.matchAll(/(?:^|[;&?])(?:AccountKey|SharedAccessSignature|sig)=([^;&\s]+)/gi)].flatMap(
    ([, secret = '']) => [secret, decode(secret)],
  );

const unquote = (text: string): string => text.trim().replace(/^["']+|["']+$/g, '');

const decode = (text: string): string => tryDecodeUri(text) ?? text;

/** Finds what precedes the last @, as it is and decoded, even if the slashes after the scheme are missing. */
function findCredentials(address: string): string[] {
  const user = /^(?:[a-z][a-z0-9+.-]*:)?\/*(.*)@/is.exec(unquote(address))?.[1];
  if (user === undefined) return [];
  return [user, decode(user)].flatMap((text) => [
    ...findPasswords(text),
    Buffer.from(text).toString('base64'),
  ]);
}

/** Finds all that may be the password in `name:password`. Without a colon it is a token, and all of it is secret. */
function findPasswords(user: string): string[] {
  return user.includes(':')
    ? [user.slice(user.indexOf(':') + 1), user.slice(user.lastIndexOf(':') + 1)]
    : [user];
}

const findParameters = (address: string): string[] =>
  [...address.matchAll(/[?&#][^=&#]*=([^&#\s]+)/g)].flatMap(([, value = '']) => [value, decode(value)]);

/** A store's own parameters are public, so only those count whose name suggests a secret. */
const findSecretParameters = (address: string): string[] =>
  [...address.matchAll(/[?&](\w*(?:secret|token|pass|accesskey)\w*)=([^&#\s]+)/gi)].map(
    ([, , value = '']) => value,
  );

/** Finds the path of an address, and those parts of it that are not common words. */
function findSecretPaths(address: string): string[] {
  const rest = unquote(address).replace(/^(?:[a-z][a-z0-9+.-]*:)?\/*/i, '');
  const [path = ''] = /[/?#].*/s.exec(rest) ?? [];
  const parts = path
    .split(/[/?#&=]/)
    .filter((part) => part.length >= 16 || (part.length >= 8 && /\d/.test(part)));
  const [withoutQuery = ''] = path.split(/[?#]/);
  return [path, withoutQuery].filter((text) => text.length > 1).concat(parts);
}
