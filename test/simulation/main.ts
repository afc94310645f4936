import { parseArgs } from 'node:util';
import { SEED } from '../runner/seed.ts';
import { simulate } from './history.ts';
import { FIXED_SEEDS, isAccepted, KNOWN_VIOLATIONS, listSeeds } from './known.ts';
import { LIMITS, RULES } from './rules.ts';

// Runs holds and retention through months of random events and ignored false alarms, and judges them by the objects that an operator
// would miss. A failure that a documented limit explains is tolerated, as often as rules.ts allows.
//
// npm run test:simulation runs the fixed seeds. With --histories N, it runs N seeds from TEST_SEED on instead.
// With --histories 1, it prints the events of that history.

const { values } = parseArgs({ options: { histories: { type: 'string' } } });
const isFixed = values.histories === undefined;
const seeds = isFixed ? [...FIXED_SEEDS] : listSeeds(SEED, Number(values.histories));
if (seeds.length === 0) throw new Error('--histories must be a positive integer');
const findings = new Map<string, number[]>();
const failures: string[] = [];
let [backups, losses, excused] = [0, 0, 0];

const formatRules = (rules: Iterable<string> = []): string => [...rules].join(', ') || 'nothing';
const formatRate = (count: number): string => `${((100 * count) / seeds.length).toFixed(2)} %`;

for (const seed of seeds) {
  const { judge, layout, trace } = await simulate(seed);
  for (const finding of [...judge.violations, ...judge.limits])
    findings.set(finding, [...(findings.get(finding) ?? []), seed]);
  if (!isAccepted(seed, judge.violations))
    failures.push(
      `seed ${seed} violates ${formatRules(judge.violations)}, but known.ts lists ${formatRules(KNOWN_VIOLATIONS.get(seed))}`,
    );
  backups += judge.backups.size;
  losses += judge.lossCount;
  if (judge.limits.size > 0) excused += 1;
  if (seeds.length === 1) console.log([JSON.stringify(layout), ...trace].join('\n'));
}

function printFinding(name: string, text: string): void {
  const found = findings.get(name) ?? [];
  const examples = found.length > 0 ? ` (seeds ${found.slice(0, 10).join(', ')})` : '';
  console.log(
    `${String(found.length).padStart(6)}${formatRate(found.length).padStart(10)}  ${name}: ${text}${examples}`,
  );
}

console.log(`${seeds.length} histories, ${backups} backups, ${losses} losses`);
console.log('\nHistories that violate a rule:');
for (const [name, text] of Object.entries(RULES)) printFinding(name, text);

console.log(`\nHistories that reach a documented limit: ${excused} (${formatRate(excused)})`);
for (const [name, [percent, text]] of Object.entries(LIMITS)) {
  printFinding(name, text);
  // New seeds can exceed a percentage by chance.
  if (isFixed && (findings.get(name)?.length ?? 0) > (percent / 100) * seeds.length)
    failures.push(`the limit ${name} excuses more than ${percent} % of the histories`);
}

for (const failure of failures) console.log(`FAILED: ${failure}`);
if (failures.length > 0) process.exitCode = 1;
