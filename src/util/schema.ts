import * as z from 'zod/mini';
import { getAt, tryParseJson } from './json.ts';

// Schemas for stored JSON. Each has a size limit, because hundreds of manifests are in memory at once. Each message continues
// `"FIELD" is not `.

/** Counts UTF-16 units, like the code that truncates strings. `z.maxLength` counts code points. */
export const string = (maxLength: number) =>
  z
    .string('a string')
    .check(z.refine(({ length }) => length <= maxLength, `a string of at most ${maxLength} characters`));

export const hex = (pattern: RegExp, message: string) => z.string(message).check(z.regex(pattern));

export const integer = (min: number) => z.int(`an integer of at least ${min}`).check(z.gte(min));

export const oneOf = <const T extends readonly (string | number)[]>(...values: T) =>
  z.literal(values, values.join(' or '));

export const list = <T extends z.ZodMiniType>(item: T, maxLength: number) =>
  z.array(item, `a list of at most ${maxLength} items`).check(z.maxLength(maxLength));

/** Unknown fields are dropped, because later versions may add some. */
export const object = <T extends z.core.$ZodShape>(shape: T) => z.object(shape, 'an object');

/** RFC 3339 in UTC, with at most nine decimals. */
export const TIME = z.iso
  .datetime('a time in UTC')
  .check(z.maxLength('YYYY-MM-DDTHH:MM:SS.123456789Z'.length));

/** `problem` continues the sentence "FILE cannot be used: ". */
export type Parsed<T> = { ok: true; value: T } | { ok: false; problem: string };

/** Parses a JSON object. The problem names its first invalid field. */
export function parseDocument<T>(schema: z.ZodMiniType<T>, text: string): Parsed<T> {
  const json = tryParseJson(text);
  if (json === undefined) return { ok: false, problem: 'it is not JSON' };
  const result = schema.safeParse(json);
  if (result.success) return { ok: true, value: result.data };
  const { path = [], message } = result.error.issues[0] ?? {};
  if (path.length === 0) return { ok: false, problem: 'it is not a JSON object' };
  const problem = getAt(json, ...path.map(String)) === undefined ? 'missing' : `not ${message}`;
  const field = path.join('.').replaceAll(/\.(\d+)/g, '[$1]');
  return { ok: false, problem: `"${field}" is ${problem}` };
}
