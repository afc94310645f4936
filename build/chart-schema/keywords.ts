/** The keywords of JSON Schema (draft 7) that the chart uses, and helpers for their usual combinations. */

type Type = 'array' | 'boolean' | 'integer' | 'null' | 'number' | 'object' | 'string';
type Scalar = string | number | boolean | null;
export type Properties = Record<string, Schema>;

export interface Schema {
  $ref?: string;
  description?: string;
  type?: Type | Type[];
  const?: Scalar;
  enum?: Scalar[];
  /** A regular expression in Go syntax. Like the other keywords of one type, it ignores values of other types. */
  pattern?: string;
  minLength?: number;
  maxLength?: number;
  minimum?: number;
  maximum?: number;
  exclusiveMinimum?: number;
  exclusiveMaximum?: number;
  items?: Schema;
  contains?: Schema;
  minItems?: number;
  maxItems?: number;
  uniqueItems?: boolean;
  required?: string[];
  properties?: Properties;
  patternProperties?: Properties;
  additionalProperties?: Schema | false;
  allOf?: Schema[];
  anyOf?: Schema[];
  not?: Schema;
  if?: Schema;
  then?: Schema;
  else?: Schema;
}

/** The `definitions` of the schema. `define` adds to them. */
export const DEFINITIONS: Properties = {};

/** Adds a schema to the definitions, and returns a reference to it. */
export function define(name: string, ...rest: [Schema] | [description: string, Schema]): Schema {
  if (name in DEFINITIONS) throw new Error(`${name} is defined twice`);
  DEFINITIONS[name] = rest.length === 1 ? rest[0] : describe(...rest);
  return { $ref: `#/definitions/${name}` };
}

export const describe = (description: string, schema: Schema): Schema => ({ description, ...schema });

/** Accepts these types and null, which stands for the default everywhere in the chart. */
export const nullable = (types: Type | Type[], schema: Schema = {}): Schema => ({
  type: [types, 'null' as const].flat(),
  ...schema,
});

/** A string that matches the pattern, or null. */
export const string = (pattern: string, schema: Schema = {}): Schema =>
  nullable('string', { pattern, ...schema });

/** A list of these items, or null. */
export const list = (items: Schema, schema: Schema = {}): Schema => nullable('array', { ...schema, items });

/** An object with only these keys, or null. */
export const object = (properties: Properties): Schema =>
  nullable('object', { additionalProperties: false, properties });

/** Matches only strings. A `pattern` alone also matches every value of another type. */
export const matchString = (pattern: string): Schema => ({ type: 'string', pattern });

/** Matches an object that has all of these keys. */
export const matchKeys = (properties: Properties): Schema => ({
  required: Object.keys(properties),
  properties,
});

/**
 * Matches values by their paths, for example `{ 'backup.enabled': on, 'backup.copy.store?': empty }`.
 * A path that ends in a question mark also matches if the value is missing.
 */
export function matchPaths(conditions: Properties): Schema {
  const root: Schema = {};
  for (const [path, condition] of Object.entries(conditions)) {
    let node = root;
    for (const key of path.replace(/\?$/, '').split('.')) {
      if (!path.endsWith('?')) {
        node.type = 'object';
        node.required = [...new Set(node.required).add(key)];
      }
      node.properties ??= {};
      node = node.properties[key] ??= {};
    }
    Object.assign(node, structuredClone(condition));
  }
  return root;
}

/** Refuses every value. Helm prints "value must be '<message>'", so the message must complete that sentence. */
export const mustBe = (message: string): Schema => ({ const: message });

export function when(condition: Schema, consequence: Schema, otherwise?: Schema): Schema {
  // oxlint-disable-next-line unicorn/no-thenable -- `then` is a keyword of JSON Schema
  return { if: condition, then: consequence, ...(otherwise && { else: otherwise }) };
}

export const unless = (condition: Schema, otherwise: Schema): Schema => ({ if: condition, else: otherwise });

/** Refuses a value that does not match the condition, with a message for `mustBe`. */
export const acceptOnly = (condition: Schema, message: string): Schema => unless(condition, mustBe(message));

/** Refuses a value that matches the condition, with a message for `mustBe`. Other values must match `otherwise`. */
export const refuse = (condition: Schema, message: string, otherwise?: Schema): Schema =>
  when(condition, mustBe(message), otherwise);

/** A string that matches the pattern, or null. Helm prints the message instead of the pattern. */
export const explainedString = (pattern: string, message: string): Schema =>
  nullable('string', acceptOnly({ pattern }, message));

/** Also accepts the empty string. */
export const emptyOr = (schema: Schema): Schema => unless({ const: '' }, schema);
