import { formatBytes } from '../../util/format.ts';
import { StoreError } from '../store.ts';

const MIB = 2 ** 20;
/** The memory for the buffers of an upload. The chart's memory limit is 384 MiB, and a run needs up to 280 MiB beside them. */
const MAX_BUFFERS_BYTES = 96 * MIB;
/** One buffer is filled while the others are sent. */
const MAX_BUFFERS = 4;
/** A stored file can be a little larger than the snapshot: zstd adds up to 0.4 %, age 0.03 %. */
const OVERHEAD = 1.01;

/** A service's limits for an upload in parts. */
export interface PartLimits {
  readonly minPartBytes: number;
  readonly maxParts: number;
  /** What messages call such an upload. */
  readonly label: string;
}

export interface PartSize {
  /** The size of every part except the last one. Cloudflare R2 accepts only parts of equal size. */
  readonly partBytes: number;
  /** How many parts are in memory at most. */
  readonly buffers: number;
}

/**
 * Chooses the size of the parts.
 * @param url what is uploaded, for the message
 * @param expectedBytes the size of the snapshot
 * @throws StoreError `too-large` if so many bytes cannot be uploaded
 */
export function choosePartSize(
  { minPartBytes, maxParts, label }: PartLimits,
  url: string,
  expectedBytes: number,
): PartSize {
  const needed = Math.ceil((expectedBytes * OVERHEAD) / maxParts / MIB) * MIB;
  if (needed > MAX_BUFFERS_BYTES) {
    const limit = formatBytes((MAX_BUFFERS_BYTES * maxParts) / OVERHEAD);
    throw new StoreError(
      'too-large',
      `could not write ${url}: the snapshot has ${formatBytes(expectedBytes)}, and the limit of ${label} is ${limit}`,
      'Use a directory store (BACKUP_STORE=file:///...)',
    );
  }
  const partBytes = Math.max(minPartBytes, needed);
  return { partBytes, buffers: Math.min(MAX_BUFFERS, Math.floor(MAX_BUFFERS_BYTES / partBytes)) };
}
