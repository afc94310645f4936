import type { Random } from '../../support/util/random.ts';

const WORDS =
  'api app auth backend batch billing cache cart catalog checkout client cluster config consumer core data delivery docs edge event export feed file gateway graph host image index ingest invoice job ledger legacy limit link list log mail main media message meta metric model monitor network notify order page parser partner payment policy pool portal price product profile proxy public queue rate record region relay report request retry review router rule search sender server service session shard shop signal site source stage stock store stream support sync table tag task team tenant test ticket token tool trace track trade user value vault vendor version view web worker zone'.split(
    ' ',
  );
const HEX = '0123456789abcdef';
/** The alphabet of generated Kubernetes names. */
const SAFE = 'bcdfghjklmnpqrstvwxz2456789';

export const fakeWord = (random: Random): string => random.pick(WORDS);

const letters = (random: Random, length: number, of: string): string =>
  Array.from({ length }, () => of[random.below(of.length)]).join('');

export const fakeHex = (random: Random, length: number): string => letters(random, length, HEX);
/** The end of a generated name. */
export const fakeSuffix = (random: Random, length = 5): string => letters(random, length, SAFE);
export const fakeName = (random: Random): string => `${fakeWord(random)}-${fakeWord(random)}`;
export const fakeAddress = (random: Random): string =>
  `10.${random.below(250)}.${random.below(250)}.${1 + random.below(250)}`;
export const fakeDigest = (random: Random): string => `sha256:${fakeHex(random, 64)}`;
export const fakeImage = (random: Random): string =>
  `registry.example.com/${fakeWord(random)}/${fakeName(random)}:v${random.below(9)}.${random.below(30)}.${random.below(20)}`;
export const fakeUid = (random: Random): string =>
  [8, 4, 4, 4, 12].map((length) => fakeHex(random, length)).join('-');

/** Incompressible bytes, determined by the seed. */
export function fakeBytes(random: Random, bytes: number): Buffer {
  const made = Buffer.alloc(bytes);
  for (let at = 0; at + 4 <= bytes; at += 4) made.writeUInt32LE(Math.floor(random.next() * 2 ** 32), at);
  return made;
}

/** A fake PEM block with the size and the alphabet of a certificate. */
export function fakePem(random: Random, label = 'CERTIFICATE', bytes = 800): string {
  const lines =
    fakeBytes(random, bytes)
      .toString('base64')
      .match(/.{1,64}/g) ?? [];
  return `-----BEGIN ${label}-----\n${lines.join('\n')}\n-----END ${label}-----\n`;
}

export const buildLabels = (app: string, release = app): Record<string, string> => ({
  'app.kubernetes.io/name': app,
  'app.kubernetes.io/instance': release,
  'app.kubernetes.io/managed-by': 'Helm',
});

export const repeat = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => make(index));
