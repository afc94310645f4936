import { read } from '../docs/pages.ts';

export const MANUAL = read('docs/fleet.md');

/** Reads one of the example files that docs/fleet.md links to. */
export const readExample = (name: string): string => read(`docs/examples/fleet/${name}`);
