import assert from 'node:assert/strict';
import { Failure, toExitCode } from '../../../src/errors.ts';
import { FileStore, type FileStoreOptions } from '../../../src/storage/file/store.ts';
import { type Store, StoreError, type StoreErrorCode } from '../../../src/storage/store.ts';
import { type Chunks, copyBytes } from '../../../src/util/streams.ts';
import { assertMentions } from '../util/mentions.ts';

/** The name of a backup. */
export const NAME = '20260305T021500Z-4711.db.zst';

/** A signal that is never aborted. */
export const neverAbort = (): AbortSignal => new AbortController().signal;

/** A file store that is never aborted, unless a signal is given. */
export const openFileStore = (
  options: Omit<FileStoreOptions, 'signal'> & { signal?: AbortSignal },
): FileStore => new FileStore({ signal: neverAbort(), ...options });

/** Wraps a store and overrides some of its methods. */
export function overrideMethods(store: Store, methods: Partial<Store>): Store {
  return new Proxy(store, {
    get(target, name) {
      if (Reflect.has(methods, name)) return Reflect.get(methods, name);
      const found: unknown = Reflect.get(target, name);
      return typeof found === 'function' ? found.bind(target) : found;
    },
  });
}

/** All bytes of a stream. */
export async function collect(chunks: Chunks): Promise<Buffer> {
  const copies: Buffer[] = [];
  for await (const chunk of chunks) copies.push(copyBytes(chunk));
  return Buffer.concat(copies);
}

/** Checks for a failure of the backup (exit code 4) whose message has this data. */
export function isBackupFailure(...data: (string | RegExp)[]): (error: unknown) => true {
  return (error) => {
    assert.ok(error instanceof Failure, String(error));
    assert.equal(toExitCode(error), 4);
    for (const one of data) {
      if (typeof one === 'string') assertMentions(error.message, one);
      else assert.match(error.message, one);
    }
    return true;
  };
}

/** Checks for a store error with this code, whose message has this data. */
export function isStoreError(code: StoreErrorCode, ...data: (string | RegExp)[]): (error: unknown) => true {
  return (error) => {
    assert.ok(error instanceof StoreError, String(error));
    assert.equal(error.code, code, error.message);
    return isBackupFailure(...data)(error);
  };
}
