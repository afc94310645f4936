import { parseArgs } from 'node:util';
import { SEED } from '../runner/seed.ts';
import { simulate } from './history.ts';
import { LIMITS, RULES } from './rules.ts';

// npm run test:simulation -- --histories 10000. With TEST_SEED=N and --histories 1, it prints the events of that history.

const { values } = parseArgs({ options: { histories: { type: 'string', default: '1000' } } });
const histories = Number(values.histories);
const seeds = new Map<string, number[]>();
let [backups, losses, excused] = [0, 0, 0];

for (let seed = SEED; seed < SEED + histories; seed += 1) {
  const { judge, layout, trace } = await simulate(seed);
  for (const finding of [...judge.violations, ...judge.limits])
    seeds.set(finding, [...(seeds.get(finding) ?? []), seed]);
  backups += judge.backups.size;
  losses += judge.lossCount;
  if (judge.limits.size > 0) excused += 1;
  if (histories === 1) console.log([JSON.stringify(layout), ...trace].join('\n'));
}

function check(name: string, text: string, allowed: number): void {
  const found = seeds.get(name) ?? [];
  if (found.length > allowed) process.exitCode = 1;
  const examples = found.length > 0 ? ` (seeds ${found.slice(0, 10).join(', ')})` : '';
  console.log(
    `${String(found.length).padStart(6)}  ${found.length > allowed ? 'TOO MANY: ' : ''}${text}${examples}`,
  );
}

console.log(`${histories} histories, ${backups} backups, ${losses} losses`);
console.log('\nHistories that violate a rule:');
for (const [name, text] of Object.entries(RULES)) check(name, text, 0);

console.log(
  `\nHistories that reach a documented limit: ${excused} (${((100 * excused) / histories).toFixed(1)} %)`,
);
// Fewer histories vary too much for a percentage.
for (const [name, [percent, text]] of Object.entries(LIMITS))
  check(name, text, (percent / 100) * Math.max(histories, 2000));
