import type { Parsed } from '../util/schema.ts';
import { type Manifest, parseManifest } from './manifest.ts';

// A summary is a shortened manifest that is stored as metadata of the manifest's object. Metadata stays readable when a
// lifecycle rule archives the object, so retention can still see whose backup it is, and whether it is held.

/** S3 allows 2 KB of metadata for an object. */
const MAX_LENGTH = 1900;

const shorten = (text: string, length: number): string =>
  text.length > length ? `${text.slice(0, length)}...` : text;

/** Returns the summary in base64, which is safe in an HTTP header; undefined if it is too long. */
export function formatSummary(manifest: Manifest): string | undefined {
  const {
    usage: _usage,
    fingerprints: _fingerprints,
    hashKV: _hashKV,
    clocks: _clocks,
    node: _node,
    files: _files,
    lineage: _lineage,
    ...rest
  } = manifest;
  const { member, encryption, hold, problems } = rest;
  const summary: Manifest = {
    ...rest,
    member: { ...member, name: shorten(member.name, 64) },
    encryption: { recipients: encryption.recipients.slice(0, 1).map((one) => shorten(one, 8)) },
    problems: problems.slice(0, 1).map((one) => shorten(one, 64)),
    ...(hold !== undefined && { hold: shorten(hold, 100) }),
  };
  const text = Buffer.from(JSON.stringify(summary)).toString('base64');
  return text.length <= MAX_LENGTH ? text : undefined;
}

export const parseSummary = (summary: string): Parsed<Manifest> =>
  parseManifest(Buffer.from(summary, 'base64').toString('utf8'));
