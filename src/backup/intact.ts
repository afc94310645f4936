import { Failure } from '../errors.ts';
import type { Store } from '../storage/store.ts';
import { limitBytes } from '../util/bounded.ts';
import type { Chunks } from '../util/streams.ts';
import { createDigest, type Digest } from './digest.ts';
import type { Manifest } from './manifest.ts';

// Checks a backup's stored bytes, which needs no key. The run that wrote them has verified their content.

/** Whether a stored file has the SHA-256 in the manifest. */
export async function isIntact(
  store: Store,
  { name, stored }: Pick<Manifest, 'name' | 'stored'>,
): Promise<boolean> {
  const tooLong = new Failure('backup', 'store-damages-data', 'too long');
  try {
    const found = await computeDigest(limitBytes(store.read(name), stored.size, () => tooLong));
    return found.sha256 === stored.sha256;
  } catch (error) {
    if (error === tooLong) return false;
    throw error;
  }
}

export async function computeDigest(chunks: Chunks): Promise<Digest> {
  const digest = createDigest();
  for await (const chunk of chunks) digest.add(chunk);
  return digest.end();
}
