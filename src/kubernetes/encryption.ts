import { parse } from 'yaml';
import { getAt, getList, getString } from '../util/json.ts';

/** An EncryptionConfiguration that a scratch API server can use. */
export interface Encryption {
  config: object;
  /** The names of the KMS providers that were left out. */
  kms: readonly string[];
}

/**
 * Reads the file that the cluster's own API server has as `--encryption-provider-config`. KMS providers are left out: their
 * plugins run on the control plane alone, and the server would wait for their socket. What they encrypted stays unreadable.
 * @throws Error whose message continues a sentence that begins with the file's name, and quotes nothing of the file
 */
export function parseEncryptionConfig(text: string): Encryption {
  const config = parseYaml(text);
  const resources = getList(config, 'resources');
  if (getString(config, 'kind') !== 'EncryptionConfiguration' || resources.length === 0)
    throw new Error('is not an EncryptionConfiguration with resources');
  const kms: string[] = [];
  const left = resources.map((entry) => {
    const providers = getList(entry, 'providers').filter((provider) => {
      const plugin = getAt(provider, 'kms');
      if (plugin !== undefined) kms.push(getString(plugin, 'name'));
      return plugin === undefined;
    });
    // The API server refuses an empty list.
    return { ...toObject(entry), providers: providers.length > 0 ? providers : [{ identity: {} }] };
  });
  return { config: { ...toObject(config), resources: left }, kms };
}

const toObject = (value: unknown): object => (typeof value === 'object' && value !== null ? value : {});

/** Parses YAML, and drops the parser's errors and warnings: they quote the line, which may contain a key. */
export function parseYaml(text: string): unknown {
  try {
    // The API server supports merge keys (`<<`).
    return parse(text, { merge: true, logLevel: 'error' });
  } catch {
    throw new Error('is not YAML');
  }
}

/** How a value is encrypted. kube-apiserver writes it before the value: `k8s:enc:aescbc:v1:key1:`. */
export interface ValueEncryption {
  /** The provider: `aescbc`, `aesgcm`, `secretbox` or `kms`. */
  provider: string;
  /** The name of the key, or of the KMS provider. */
  key: string;
}

const ENCRYPTED_PREFIX = /^k8s:enc:([a-z]{1,20}):v\d:([^:]{0,64}):/;
const HEAD_BYTES = 128;

/** Returns how a value is encrypted; undefined if it is not. */
export function detectEncryption(value: Buffer): ValueEncryption | undefined {
  const [, provider, key] = ENCRYPTED_PREFIX.exec(value.subarray(0, HEAD_BYTES).toString('latin1')) ?? [];
  return provider === undefined || key === undefined ? undefined : { provider, key };
}
