import type { Revision } from '../../bolt/database.ts';
import { detectEncryption } from '../../kubernetes/encryption.ts';

/** A value that kube-apiserver encrypted. */
export interface EncryptedValue {
  resource: string;
  /** The encryption key, as `provider:name`. */
  keyName: string;
  /** The object's key in etcd. */
  path: string;
  value: Buffer;
}

/** Collects one encrypted value for each resource and encryption key, while a database is read. */
export function createSampler(maxKeys: number) {
  const samples = new Map<string, EncryptedValue & { number: number; main: number }>();
  /** For each key in etcd, the number of the sample that is encrypted like its newest value; 0 if that is not encrypted. */
  const numbers = new Uint16Array(maxKeys);
  return {
    /** Call it with the newest revision so far of the key with this ID, also with a deletion. */
    add(id: number, resource: string, { key, value, main }: Revision): void {
      const encryption = detectEncryption(value);
      numbers[id] = 0;
      if (encryption === undefined) return;
      const keyName = `${encryption.provider}:${encryption.key}`;
      const name = `${resource} ${keyName}`;
      const { number = samples.size + 1, main: newest = 0 } = samples.get(name) ?? {};
      numbers[id] = number;
      // Keeps the newest value: an encryption key may have been replaced by another with the same name.
      if (main >= newest)
        samples.set(name, {
          resource,
          keyName,
          path: key.toString(),
          value: Buffer.from(value),
          number,
          main,
        });
    },
    /** The samples of the keys that existing objects use. */
    listUsed(): EncryptedValue[] {
      const used = new Set(samples.size > 0 ? numbers : []);
      return [...samples.values()].filter(({ number }) => used.has(number));
    },
  };
}
