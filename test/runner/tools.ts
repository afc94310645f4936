import { parseArgs } from 'node:util';
import { findTools, TIERS } from './tiers.ts';

// Finds or builds the tools of tiers or programs: `npm run tools -- core demo`. The default is all tiers.

const { positionals: names, values } = parseArgs({
  allowPositionals: true,
  options: { short: { type: 'boolean' } },
});
for (const name of names.length > 0 ? names : Object.keys(TIERS)) {
  const tools = findTools(name, values.short);
  if (tools === undefined) throw new Error(`unknown tier: ${name}`);
  // One after another, because a build uses every core.
  for (const prepare of tools) await prepare();
}
