import { BUCKET_DAMAGES, FREELIST_DAMAGES, VALUE_DAMAGES } from './content.ts';
import { ELEMENT_DAMAGES, HEADER_DAMAGES, KEY_DAMAGES, POINTER_DAMAGES, OVERFLOW_DAMAGES } from './pages.ts';
import type { Damage } from './parts.ts';

/** The possible defects of a live page, grouped by the damaged part. */
export const DAMAGES: Record<string, Damage[]> = {
  'leads astray': POINTER_DAMAGES,
  'goes on': OVERFLOW_DAMAGES,
  'heads of pages': HEADER_DAMAGES,
  elements: ELEMENT_DAMAGES,
  keys: KEY_DAMAGES,
  values: VALUE_DAMAGES,
  buckets: BUCKET_DAMAGES,
  'free pages': FREELIST_DAMAGES,
};
