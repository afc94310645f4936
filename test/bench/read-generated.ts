import { createLeafReader } from '../../src/bolt/leaves.ts';
import { createStructureReader } from '../../src/bolt/structure.ts';
import { generateDatabase } from '../support/bolt/generated-database.ts';

/**
 * Reads a database that is generated on the fly, in a process that does nothing else and so can be measured. The
 * arguments are the size in bytes, the number of keys, and the depth.
 */

/** `nothing` only generates the file. `contents` reads it twice, as a run does, and counts the usage. */
export type Depth = 'nothing' | 'structure' | 'contents';

const [bytes = '', keys = '', depth = 'nothing'] = process.argv.slice(2);
const database = generateDatabase(Number(bytes), Number(keys));

function readDatabase(): { leaves: number; revisions: number } {
  const reader = createStructureReader();
  for (const chunk of database.chunks()) if (depth !== 'nothing') reader.take(chunk);
  if (depth === 'nothing') return { leaves: 0, revisions: 0 };
  const check = reader.check();
  if (check.kind !== 'intact') throw new Error(JSON.stringify(check));
  const { leaves } = check.structure;
  let revisions = 0;
  if (depth === 'contents') {
    const again = createLeafReader(check.structure, { entry: () => void (revisions += 1) });
    for (const chunk of database.chunks()) again.take(chunk);
    if (again.end() !== 'all') throw new Error('not all of its leaves came again');
    if (revisions !== database.revisions) throw new Error(`${revisions} of ${database.revisions} revisions`);
  }
  return { leaves: leaves.length, revisions };
}

console.log(JSON.stringify({ bytes: database.bytes, pages: database.pages, ...readDatabase() }));
