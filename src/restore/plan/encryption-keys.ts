import { createDecipheriv } from 'node:crypto';
import { xsalsa20poly1305 } from '@noble/ciphers/salsa.js';
import { parse } from 'yaml';
import { detectEncryption } from '../../kubernetes/encryption.ts';
import { getAt, getList, getString } from '../../util/json.ts';
import type { EncryptedSecrets, EncryptedValue } from '../preflight/compare.ts';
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

/**
 * Checks that the API server has each key that the backup's Secrets are encrypted with, by decrypting one Secret per key.
 * @param config the content of its --encryption-provider-config, which is at `path`
 * @throws Failure `refused` if a key is missing, or has another secret
 */
export function refuseMissingKeys(used: EncryptedSecrets, path: string | undefined, config: string): void {
  const known = parseKeys(config);
  const missing = [...used].flatMap(([name, value]) =>
    known.get(name)?.some((secret) => canDecrypt(secret, value) !== false) ? [] : [name],
  );
  if (missing.length === 0) return;
  throw refusalError(
    'restore-keys-missing',
    `the backup has Secrets that are encrypted with the key ${missing.join(', ')}, which ` +
      `${path ?? 'the API server, without --encryption-provider-config,'} does not have, or has with a different secret: no Secret ` +
      'could be read. Nothing was changed. Add the key from the time of the backup to the file, and run the same command again',
  );
}

/** Returns all secrets for each `provider:name`: entries for other resources can have keys of the same name. */
function parseKeys(text: string): Map<string, Buffer[]> {
  const keys = new Map<string, Buffer[]>();
  const add = (name: string, secret: string): void => {
    keys.set(name, [...(keys.get(name) ?? []), Buffer.from(secret, 'base64')]);
  };
  for (const resource of getList(parse(text, { merge: true, logLevel: 'error' }), 'resources'))
    for (const provider of getList(resource, 'providers')) {
      for (const kind of DECRYPTERS.keys())
        for (const key of getList(provider, kind, 'keys'))
          add(`${kind}:${getString(key, 'name')}`, getString(key, 'secret'));
      if (getAt(provider, 'kms') !== undefined) add(`kms:${getString(provider, 'kms', 'name')}`, '');
    }
  return keys;
}
