import { basename, dirname, join } from 'node:path/posix';
import { CreateMultipartUploadCommand, ListMultipartUploadsCommand } from '@aws-sdk/client-s3';
import { createS3Client } from '../../../src/storage/s3/client.ts';
import { neverAbort } from '../../support/stores/file-store.ts';
import { HOUR_MS } from '../../support/util/units.ts';
import { acceptAnyName, listNames, type Root } from '../conformance/root.ts';
import { type Bucket, openBucket } from '../open-bucket.ts';

/** A root for the conformance suite in an existing bucket. It reads, writes and deletes only below `config.prefix`. */
export function openRoot(config: Bucket): Root {
  const sdk = config.kind === 's3' ? createS3Client(config).sdk : undefined;
  const usedDirectories = new Set<string>();
  // Each test gets new names, because Google allows only one write per second to a name.
  let testNumber = 0;
  const toKey = (path: string) => join(config.prefix, String(testNumber), path);

  const openDirectory = (key: string) =>
    openBucket({ config: { ...config, prefix: dirname(key) }, cluster: basename(key), signal: neverAbort() });

  async function listUploads(): Promise<string[]> {
    const prefix = toKey('prod/');
    // MinIO takes a prefix for the complete name of an object.
    const response = await sdk?.send(new ListMultipartUploadsCommand({ Bucket: config.bucket }));
    return (response?.Uploads ?? []).flatMap(({ Key = '' }) =>
      Key.startsWith(prefix) ? Key.slice(prefix.length) : [],
    );
  }

  async function clear(): Promise<void> {
    for (const key of usedDirectories) {
      const store = openDirectory(key);
      for (const name of await listNames(store)) await store.purge?.(name);
      await store.removeLeftovers(-HOUR_MS, acceptAnyName);
      usedDirectories.delete(key);
    }
    testNumber += 1;
  }

  return {
    open({ cluster = 'prod', signal = neverAbort(), ...clock } = {}) {
      const store = openBucket({ config: { ...config, prefix: toKey('') }, cluster, signal, ...clock });
      usedDirectories.add(toKey(cluster));
      return store;
    },
    remains: async () =>
      [...(await listNames(openDirectory(toKey('prod')))), ...(await listUploads())].toSorted(),
    async put(path, content) {
      const directory = dirname(toKey(path));
      usedDirectories.add(directory);
      await openDirectory(directory).writeText(basename(path), content);
    },
    ...(sdk && {
      async leave(name: string) {
        await sdk.send(
          new CreateMultipartUploadCommand({ Bucket: config.bucket, Key: toKey(`prod/${name}`) }),
        );
      },
    }),
    clear,
    [Symbol.asyncDispose]: () => clear().finally(() => sdk?.destroy()),
  };
}
