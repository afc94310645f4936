import { constants, type Stats } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { iterateUntilAborted, withAbort } from './async.ts';

// Reads with a size limit: a server, a sink or a file that a variable names may never end. For a timeout, pass
// `AbortSignal.timeout`.

/** A source had more bytes than the limit. The bytes that were read are dropped, and the source is closed. */
export class TooManyBytes extends Error {
  readonly maxBytes: number;

  constructor(maxBytes: number) {
    super(`more than ${maxBytes} bytes were received`);
    this.maxBytes = maxBytes;
  }
}

/**
 * Yields the chunks of a stream until their total exceeds `maxBytes`. Then it closes the source and throws the result of
 * `createError`, without yielding any part of the last chunk.
 */
export async function* limitBytes<T extends { readonly length: number }>(
  source: AsyncIterable<T>,
  maxBytes: number,
  createError: () => Error = () => new TooManyBytes(maxBytes),
): AsyncGenerator<T, void> {
  let left = maxBytes;
  for await (const chunk of source) {
    left -= chunk.length;
    if (left < 0) throw createError();
    yield chunk;
  }
}

/** Reads all of a source. @throws TooManyBytes above the limit; the signal's reason */
export async function readBounded(
  source: AsyncIterable<Uint8Array>,
  maxBytes: number,
  signal: AbortSignal,
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of limitBytes(iterateUntilAborted(source, signal), maxBytes)) chunks.push(chunk);
  return Buffer.concat(chunks);
}

/** Reads the first bytes of a source, `maxBytes` at most, and closes it. */
export async function readHead(
  source: AsyncIterable<Uint8Array>,
  maxBytes: number,
  signal: AbortSignal,
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of iterateUntilAborted(source, signal)) {
    chunks.push(chunk);
    length += chunk.length;
    if (length >= maxBytes) break;
  }
  return Buffer.concat(chunks).subarray(0, maxBytes);
}

/** The path leads to something other than a regular file. */
export class NotRegular extends Error {
  override readonly name = 'NotRegular';
}

/**
 * Opens a regular file; follows links unless the flags forbid it. It never waits for the other end of a named pipe, and
 * checks what was opened, which may not be what had the name before.
 * @throws NotRegular; the system's own error, for example ENXIO for a pipe that no process reads
 */
export async function openRegular(path: string, flags: number, mode?: number): Promise<FileHandle> {
  const handle = await open(path, flags | constants.O_NONBLOCK, mode);
  try {
    const stats = await handle.stat();
    if (stats.isFile()) return handle;
    throw new NotRegular(`${path} is ${describeFileType(stats)}, not a regular file`);
  } catch (error) {
    await handle.close();
    throw error;
  }
}

function describeFileType(stats: Stats): string {
  if (stats.isDirectory()) return 'a directory';
  if (stats.isFIFO()) return 'a pipe';
  if (stats.isSocket()) return 'a socket';
  return 'a device';
}

/** Reads all of a regular file. @throws like `openRegular` and `readBounded` */
export function readRegular(path: string, maxBytes: number, signal: AbortSignal): Promise<Buffer> {
  const read = async (): Promise<Buffer> => {
    await using handle = await openRegular(path, constants.O_RDONLY);
    return await readBounded(handle.createReadStream({ autoClose: false }), maxBytes, signal);
  };
  // On a network share, opening and closing can block, too.
  return withAbort(read(), signal);
}

/** Reads the last bytes of a regular file, `maxBytes` at most. @throws like `openRegular` */
export async function readTail(path: string, maxBytes: number, signal: AbortSignal): Promise<Buffer> {
  await using handle = await openRegular(path, constants.O_RDONLY);
  const { size } = await handle.stat();
  const start = Math.max(0, size - maxBytes);
  return await readHead(handle.createReadStream({ autoClose: false, start }), maxBytes, signal);
}
