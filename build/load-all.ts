import { globSync } from 'node:fs';
import { createRequire } from 'node:module';

/**
 * Loads every chunk of the bundle in the working directory, to fill Node's compile cache:
 * `node --import .../load-all.ts lib/main.js`. V8 uses cached code only with the same flags, and the job sets flags at its
 * start. So the chunks are loaded when the job exits.
 */
const require = createRequire(`${process.cwd()}/`);
process.on('exit', () => globSync('lib/chunks/*.js').forEach((chunk) => require(`./${chunk}`)));
