import { parseArgs } from 'node:util';
import { SEED } from '../runner/seed.ts';
import { simulate } from './history.ts';
import { LIMITS, RULES } from './judge.ts';

// npm run test:simulation -- --histories 10000. With TEST_SEED=N and --histories 1, it prints the events of that history.

const { values } = parseArgs({ options: { histories: { type: 'string', default: '1000' } } });
const histories = Number(values.histories);
const seeds = new Map<string, number[]>();
let [backups, losses] = [0, 0];

for (let seed = SEED; seed < SEED + histories; seed += 1) {
  const { judge, layout, trace } = await simulate(seed);
  for (const finding of [...judge.violations, ...judge.limits])
    seeds.set(finding, [...(seeds.get(finding) ?? []), seed]);
  backups += judge.backups.size;
  losses += judge.lossCount;
  if (judge.violations.size > 0) process.exitCode = 1;
  if (histories === 1) console.log([JSON.stringify(layout), ...trace].join('\n'));
}

console.log(`${histories} histories, ${backups} backups, ${losses} losses`);
for (const [title, table] of Object.entries({
  'violate a rule': RULES,
  'reach a documented limit': LIMITS,
})) {
  console.log(`\nHistories that ${title}:`);
  for (const [name, text] of Object.entries(table)) {
    const found = seeds.get(name) ?? [];
    console.log(
      `${String(found.length).padStart(6)}  ${text}${found.length > 0 ? ` (seeds ${found.slice(0, 10).join(', ')})` : ''}`,
    );
  }
}
