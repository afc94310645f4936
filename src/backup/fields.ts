import type * as z from 'zod/mini';
import { object, parseDocument, string, TIME } from '../util/schema.ts';

// Reads the drill's receipt field by field.

export interface Fields {
  read<T>(schema: z.ZodMiniType<T>): T;
}

/** Each method throws an error that names the invalid field. */
export function parseFields(json: string) {
  function read<T>(name: string, schema: z.ZodMiniType<T>): T {
    const parsed = parseDocument(object({ [name]: schema }), json);
    const value = parsed.ok ? parsed.value[name] : undefined;
    if (value === undefined) throw new Error(parsed.ok ? name : parsed.problem);
    return value;
  }
  return {
    readObject: (name: string): Fields => ({ read: (schema) => read(name, schema) }),
    readString: (name: string, maxLength: number): string => read(name, string(maxLength)),
    readTime: (name: string): string => read(name, TIME),
  };
}
