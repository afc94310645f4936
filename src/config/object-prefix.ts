import { createLoader } from './environment.ts';

/** Reads OBJECT_PREFIX, and whether it is set. It reads no variable of a store, which a FILE does not need. */
export const loadObjectPrefix = createLoader(({ getRaw, read }) => ({
  objectPrefix: read('OBJECT_PREFIX'),
  isSet: getRaw('OBJECT_PREFIX') !== undefined,
}));
