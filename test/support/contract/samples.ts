import { globSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { listFields } from './contract.ts';

/** The samples of stored data that `observeCommands` leaves, each with the pattern of its files. */
const SAMPLES = {
  store: 'store/*/*',
  losses: 'losses/*/*',
  dismissed: 'dismissed/*/*',
  records: 'records.json',
  restore: '{journal.json,ticket.txt}',
};

export type Sample = keyof typeof SAMPLES;

/** Lists the kinds of files in a sample, with their format numbers and fields. Empty if the directory lacks the sample. */
function listStoredFacts(directory: string, sample: Sample): Set<string> {
  const facts = globSync(SAMPLES[sample], { cwd: directory }).flatMap((file) => {
    const kind = basename(file).replace(/^\d{8}T\d{6}Z-\d+/, 'TIME-REVISION');
    if (kind !== 'ticket.txt' && !kind.endsWith('.json')) return kind;
    const text = readFileSync(join(directory, file), 'utf8');
    const json = kind === 'ticket.txt' ? Buffer.from(text, 'base64url').toString() : text;
    // As a key, the number is part of the field's path.
    const value = JSON.parse(json, (key, one) => (key === 'format' ? { [one]: one } : one));
    return listFields(value, `${kind}: `);
  });
  return new Set(facts);
}

/** Whether one of the `kept` directories has all kinds of files and all fields of a directory's sample. */
export function isCovered(directory: string, sample: Sample, kept: readonly string[]): boolean {
  const facts = [...listStoredFacts(directory, sample)];
  return kept
    .map((other) => listStoredFacts(other, sample))
    .some((known) => facts.every((fact) => known.has(fact)));
}
