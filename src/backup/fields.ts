/** A JSON document is invalid. The message names the field. */
export class FieldProblem extends Error {
  override readonly name = 'FieldProblem';
}

/** The longest string that a manifest may have, in characters. */
export const MAX_STRING_LENGTH = 1024;

const TIME = /^\d{4}-\d{2}-\d{2}T\d{2}:\d{2}:\d{2}(\.\d{1,9})?Z$/;
const SECONDS = 'YYYY-MM-DDTHH:MM:SS'.length;
const HEX = /^[0-9a-f]+$/;
const SHA256 = /^[0-9a-f]{64}$/;
const ID = /^[0-9a-f]{1,16}$/;

/** Parses a JSON object. @throws FieldProblem */
export const parseFields = (json: string): FieldReader => new FieldReader(parseJson(json), '');

function parseJson(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch (error) {
    throw new FieldProblem('it is not JSON', { cause: error });
  }
}

/**
 * The fields of one JSON object. Every method except `has` and `readUnchecked` throws a `FieldProblem` if its field has another type, or is too
 * large: hundreds of manifests are in memory at once.
 */
export class FieldReader {
  readonly #values: ReadonlyMap<string, unknown>;
  /** The object's path in the document, for messages; empty for the root. */
  readonly #path: string;

  constructor(value: unknown, path: string) {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      throw new FieldProblem(path === '' ? 'it is not a JSON object' : `"${path}" is not an object`);
    }
    this.#values = new Map(Object.entries(value));
    this.#path = path;
  }

  has(name: string): boolean {
    return this.#values.has(name);
  }

  /** Returns a field without checking it. */
  readUnchecked(name: string): unknown {
    return this.#values.get(name);
  }

  readObject(name: string): FieldReader {
    return new FieldReader(this.#values.get(name), this.#formatPath(name));
  }

  /** Reads an array of at most `maxLength` objects. */
  readObjects(name: string, maxLength: number): FieldReader[] {
    const found = this.#values.get(name);
    if (!Array.isArray(found)) throw this.#fieldError(name, 'a list of objects');
    if (found.length > maxLength) throw this.#fieldError(name, `a list of at most ${maxLength} objects`);
    return found.map((item: unknown, index) => new FieldReader(item, `${this.#formatPath(name)}[${index}]`));
  }

  /** Reads a string of at most `maxLength` characters. */
  readString(name: string, maxLength = MAX_STRING_LENGTH): string {
    const found = this.#values.get(name);
    if (typeof found !== 'string') throw this.#fieldError(name, 'a string');
    if (found.length > maxLength) throw this.#fieldError(name, `a string of at most ${maxLength} characters`);
    return found;
  }

  /** Reads an array of at most `maxLength` strings, each of at most `MAX_STRING_LENGTH` characters. */
  readStrings(name: string, maxLength: number): string[] {
    const found = this.#values.get(name);
    if (!Array.isArray(found)) throw this.#fieldError(name, 'a list of strings');
    if (found.length > maxLength) throw this.#fieldError(name, `a list of at most ${maxLength} strings`);
    return found.map((item: unknown) => {
      if (typeof item !== 'string') throw this.#fieldError(name, 'a list of strings');
      if (item.length > MAX_STRING_LENGTH)
        throw this.#fieldError(name, `a list of strings of at most ${MAX_STRING_LENGTH} characters`);
      return item;
    });
  }

  readEnum<T extends string | number>(name: string, allowed: readonly T[]): T {
    const found = allowed.find((one) => one === this.#values.get(name));
    if (found === undefined) throw this.#fieldError(name, allowed.join(' or '));
    return found;
  }

  /** Reads a safe integer of at least `min`. */
  readInteger(name: string, min = 0): number {
    const found = this.#values.get(name);
    if (typeof found !== 'number' || !Number.isSafeInteger(found) || found < min) {
      throw this.#fieldError(name, `an integer of at least ${min}`);
    }
    return found;
  }

  /** Reads an RFC 3339 time in UTC. */
  readTime(name: string): string {
    const found = this.readString(name);
    if (!TIME.test(found) || parseDate(found) === undefined) throw this.#fieldError(name, 'a time in UTC');
    return found;
  }

  /** Reads a SHA-256 in lowercase hex. */
  readSha256(name: string): string {
    return this.#readMatching(name, SHA256, 'a SHA-256 in hex');
  }

  /** Reads exactly `digits` lowercase hex digits. */
  readHex(name: string, digits: number): string {
    const found = this.#readMatching(name, HEX, 'lowercase hex');
    if (found.length !== digits) throw this.#fieldError(name, `${digits} hex digits`);
    return found;
  }

  /** Reads the ID of a member or a cluster, in lowercase hex. */
  readId(name: string): string {
    return this.#readMatching(name, ID, 'an etcd ID in hex');
  }

  #readMatching(name: string, pattern: RegExp, expected: string): string {
    const found = this.readString(name);
    if (!pattern.test(found)) throw this.#fieldError(name, expected);
    return found;
  }

  #formatPath(name: string): string {
    return this.#path === '' ? name : `${this.#path}.${name}`;
  }

  #fieldError(name: string, expected: string): FieldProblem {
    const given = this.has(name) ? `is not ${expected}` : 'is missing';
    return new FieldProblem(`"${this.#formatPath(name)}" ${given}`);
  }
}

/** Parses a UTC time. Undefined if the date does not exist, such as 30 February, which `Date` takes for 2 March. */
export function parseDate(utc: string): Date | undefined {
  const at = new Date(utc);
  const isReal = !Number.isNaN(at.getTime()) && at.toISOString().slice(0, SECONDS) === utc.slice(0, SECONDS);
  return isReal ? at : undefined;
}
