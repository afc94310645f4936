import { createEncryption } from '../../../src/backup/age.ts';
import { decode, type Encoding, encode } from '../../../src/backup/codec.ts';
import type { Code } from '../../../src/codes.ts';
import type { Chunks } from '../../../src/util/streams.ts';
import { collect, neverAbort } from '../../support/stores/file-store.ts';
import { toStream, sampleOffsets } from '../../support/util/chunks.ts';

export type Format = Encoding;
export type Codec = (
  ...given: [Parameters<typeof encode>[0], Format, Parameters<typeof encode>[2], AbortSignal]
) => Promise<void>;

const AGE = await createEncryption([]);
export const NONE: Format = { compression: 'none' };
export const ZSTD: Format = { compression: 'zstd' };
export const FORMATS: [name: string, form: Format][] = [
  ['none', NONE],
  ['zstd', ZSTD],
  ['none and age', { ...NONE, ...AGE }],
  ['zstd and age', { ...ZSTD, ...AGE }],
];
export const CODECS: [name: string, codec: Codec, form: Format][] = FORMATS.flatMap(([name, form]) => [
  [`encoding, ${name}`, encode, form],
  [`decoding, ${name}`, decode, form],
]);
export async function applyCodec(codec: Codec, form: Format, ...chunks: Buffer[]): Promise<Buffer> {
  let passed: Buffer = Buffer.alloc(0);
  const sink = async (source: Chunks) => {
    passed = await collect(source);
  };
  await codec(toStream(...chunks), form, sink, neverAbort());
  return passed;
}

export async function drain(chunks: Chunks): Promise<void> {
  for await (const _ of chunks);
}

/** A backup failure with this code, as `assert.rejects` expects it. */
export const backupFailure = (errorCode: Code) => ({ kind: 'backup', errorCode });

/** Every seventh of the sampled offsets, and the last one. */
export const sampleSparsely = (length: number): number[] =>
  sampleOffsets(length).filter((at, index) => index % 7 === 0 || at === length - 1);
