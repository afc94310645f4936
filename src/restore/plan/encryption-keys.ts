import { createDecipheriv } from 'node:crypto';
import { xsalsa20poly1305 } from '@noble/ciphers/salsa.js';
import { detectEncryption, parseYaml } from '../../kubernetes/encryption.ts';
import { getAt, getList, getString } from '../../util/json.ts';
import type { EncryptedValue } from '../preflight/encrypted-values.ts';
import { refusalError } from './errors.ts';

const GCM_NONCE_BYTES = 12;
const GCM_TAG_BYTES = 16;
const CBC_IV_BYTES = 16;
const SECRETBOX_NONCE_BYTES = 24;

const DECRYPTERS = new Map([
  ['aescbc', decryptCbc],
  ['aesgcm', decryptGcm],
  ['secretbox', decryptSecretbox],
]);

/**
 * Whether this secret decrypts the value. Formats: k8s.io/apiserver, pkg/storage/value/encrypt.
 * @returns undefined for `kms`, whose keys are not on the node
 */
function canDecrypt(secret: Buffer, { path, value }: EncryptedValue): boolean | undefined {
  const encryption = detectEncryption(value);
  const decrypt = DECRYPTERS.get(encryption?.provider ?? '');
  if (encryption === undefined || decrypt === undefined) return undefined;
  const bytes = value.subarray(`k8s:enc:${encryption.provider}:v1:${encryption.key}:`.length);
  try {
    const plain = decrypt(secret, bytes, path);
    // Protobuf, or the JSON of a custom resource.
    return ['k8s\0', '{'].some((start) => plain.toString('latin1', 0, start.length) === start);
  } catch {
    return false;
  }
}

function decryptCbc(secret: Buffer, bytes: Buffer): Buffer {
  const cipher = createDecipheriv(`aes-${8 * secret.length}-cbc`, secret, bytes.subarray(0, CBC_IV_BYTES));
  return Buffer.concat([cipher.update(bytes.subarray(CBC_IV_BYTES)), cipher.final()]);
}

/** Uses @noble/ciphers, because Node.js has no XSalsa20. */
function decryptSecretbox(secret: Buffer, bytes: Buffer): Buffer {
  const cipher = xsalsa20poly1305(secret, bytes.subarray(0, SECRETBOX_NONCE_BYTES));
  return Buffer.from(cipher.decrypt(bytes.subarray(SECRETBOX_NONCE_BYTES)));
}

/** Decrypts AES-GCM. The key in etcd is the additional authenticated data. */
function decryptGcm(secret: Buffer, bytes: Buffer, path: string): Buffer {
  const name = secret.length === 32 ? 'aes-256-gcm' : secret.length === 24 ? 'aes-192-gcm' : 'aes-128-gcm';
  const cipher = createDecipheriv(name, secret, bytes.subarray(0, GCM_NONCE_BYTES));
  cipher.setAAD(Buffer.from(path));
  cipher.setAuthTag(bytes.subarray(-GCM_TAG_BYTES));
  return Buffer.concat([cipher.update(bytes.subarray(GCM_NONCE_BYTES, -GCM_TAG_BYTES)), cipher.final()]);
}

const ADD_KEY =
  'Add the key from the time of the backup to the encryption configuration on every control-plane node';

/**
 * Checks that the API server has each key that the backup's objects are encrypted with, by decrypting one value per resource
 * and key.
 * @param config the content of its --encryption-provider-config, which is at `path`
 * @returns a warning if objects cannot be read. They may be unused, so that is no reason to refuse
 * @throws Failure `refused` if a key of Secrets is missing, or has another secret
 */
export function checkEncryptionKeys(
  used: readonly EncryptedValue[],
  path: string | undefined,
  config: string,
): string | undefined {
  const keys = parseKeys(config);
  const findKeys = (one: EncryptedValue): Key[] =>
    keys.filter(({ name, secret }) => name === one.keyName && canDecrypt(secret, one) !== false);
  let file = path ?? 'the API server, without --encryption-provider-config,';
  if (path !== undefined && keys.length === 0) file += ' (unreadable, not YAML, or without keys)';

  const missing = used.filter((one) => one.resource === 'secrets' && findKeys(one).length === 0);
  if (missing.length > 0)
    throw refusalError(
      'restore-keys-missing',
      `the backup has Secrets that are encrypted with the key ${missing.map(({ keyName }) => keyName).join(', ')}, which ${file} ` +
        `does not have, or has with a different secret: no Secret could be read. Nothing was changed. ${ADD_KEY}, and run the same command again`,
    );

  const unreadable = used
    .filter((one) => !findKeys(one).some(({ resources }) => resources.some((name) => covers(name, one))))
    .map(({ resource, keyName }) => `${resource} (${keyName})`);
  if (unreadable.length === 0) return undefined;
  return (
    `Warning: the API server cannot read these resources of the backup, and may not become ready, because ${file} lacks their ` +
    `keys: ${unreadable.join(', ')}. ${ADD_KEY}, before its API server starts.`
  );
}

/** Whether a name in `resources` can mean the value's resource. etcd's keys lack the group of built-in resources, so it is ignored. */
const covers = (name: string, { resource }: EncryptedValue): boolean =>
  ['*', resource.split('.')[0]].includes(name.split('.')[0]);

interface Key {
  /** `provider:name`. Entries for other resources can have keys of the same name. */
  name: string;
  secret: Buffer;
  resources: string[];
}

function parseKeys(text: string): Key[] {
  return getList(tryParseYaml(text), 'resources').flatMap((entry) => {
    const resources = getList(entry, 'resources').map(String);
    const toKey = (name: string, secret = ''): Key => ({
      name,
      secret: Buffer.from(secret, 'base64'),
      resources,
    });
    return getList(entry, 'providers').flatMap((provider) => [
      ...[...DECRYPTERS.keys()].flatMap((kind) =>
        getList(provider, kind, 'keys').map((key) =>
          toKey(`${kind}:${getString(key, 'name')}`, getString(key, 'secret')),
        ),
      ),
      ...(getAt(provider, 'kms') === undefined ? [] : [toKey(`kms:${getString(provider, 'kms', 'name')}`)]),
    ]);
  });
}

/** A file that is not YAML has no keys. */
function tryParseYaml(text: string): unknown {
  try {
    return parseYaml(text);
  } catch {
    return undefined;
  }
}
