import { createRandom, type Random } from '../support/util/random.ts';
import { DAY_MS, HOUR_MS } from '../support/util/units.ts';
import { WORKLOAD_RESOURCES } from './objects.ts';
import { RESERVES } from './product.ts';
import { NODES, World } from './world.ts';

const EVENTS = 40;
const PAUSES = [60_000, HOUR_MS, HOUR_MS, DAY_MS, DAY_MS, DAY_MS, 3 * DAY_MS, 10 * DAY_MS];
const RULES = [{ BACKUP_KEEP_LAST: '1' }, {}, { BACKUP_KEEP_DAILY: '3', BACKUP_KEEP_WEEKLY: '2' }];

/** Simulates about three months of operation. The judge of the returned world has the result. */
export async function simulate(seed: number, events = EVENTS): Promise<World> {
  const random = createRandom(seed);
  const world = new World({
    hasNodeDisks: random.next() < 0.7,
    hasCopy: random.next() < 0.5,
    rules: random.pick(RULES),
    isPlain: random.next() < 0.15,
    isCompacted: random.next() < 0.5,
  });
  const choices = listEvents(world, random).flatMap(([weight, event]) =>
    Array.from({ length: weight }, () => event),
  );

  const hasPreviews = seed % 2 === 0 && !world.layout.isPlain;
  // With random numbers of their own, tight disks change no other event.
  const forDisks = seed % 5 === 1 && createRandom(seed + 1);

  // A scheduler may prefer one node for months.
  const stickiness = random.pick([0, 0.7, 0.95]);
  let node = random.pick(NODES);
  for (let count = 0; count < events; count += 1) {
    if (random.next() >= stickiness) node = random.pick(NODES);
    world.wait(random.pick(PAUSES));
    if (forDisks) tightenDisk(world, node, forDisks);
    await random.pick(choices)(node);
    if (hasPreviews && count % 5 === 0) await raiseFalseAlarm(world, node);
  }

  await settle(world);
  return world;
}

/** The database changes its size, and other files take the disk to its soft reserve, into it, or to the hard one. */
function tightenDisk(world: World, node: string, random: Random): void {
  const stored = random.pick([100, 110, 500, 2000]);
  if (random.next() < 0.3) world.resize({ stored, file: stored * random.pick([1, 6]) });
  if (random.next() < 0.3)
    world.fillDisk(
      node,
      random.pick([RESERVES.soft, RESERVES.soft, RESERVES.hard]) + random.below(4 * stored),
    );
}

async function raiseFalseAlarm(world: World, node: string): Promise<void> {
  // New previews could outnumber a loss that no backup has shown yet.
  if (world.etcd.objects.own !== [...world.judge.backups.values()].at(-1)?.content.objects.own) return;
  world.openPreviews();
  await world.run(node);
  world.closePreviews();
}

type Event = [weight: number, happen: (node: string) => unknown];

/** Each history leaves out some kinds of events, so that the others meet often. Some have no loss at all. */
function listEvents(world: World, random: Random): Event[] {
  const { hasCopy } = world.layout;

  let offers = 0;
  const offerBackups = () => world.offerBackups(random.pick(NODES), (offers += 1) % 2 === 0);

  async function restore(how: (name: string) => void): Promise<void> {
    const { names, proposed } = await offerBackups();
    if (names.length > 0) how(random.next() < 0.7 && proposed ? proposed : random.pick(names));
  }

  const churn = () =>
    world.churn(
      Object.fromEntries(
        WORKLOAD_RESOURCES.map((resource) => [resource, random.pick([0, 50, 3000, 20_000])]),
      ),
    );

  /** The operator ignores the alarms about previews. */
  async function followAdvice(): Promise<void> {
    const alarms = world.alarms.filter(({ backup }) => !world.judge.hasPreviews(backup));
    if (alarms.length > 0) await world.followAdvice(random.pick(alarms));
  }

  async function releaseHold(): Promise<void> {
    const held = [...world.judge.backups.values()].filter(({ isHeld }) => isHeld);
    if (held.length > 0) await world.releaseHold(random.pick(held));
  }

  async function failFirstStore(node: string): Promise<void> {
    world.setState(node, random.pick(['down', 'read-only']));
    await world.run(node);
    world.setState(node, 'up');
  }

  const optional: Event[] = [
    [4, (node) => world.run(node, 'backup')],
    [1, (node) => world.run(node, 'guard')],
    [2, (node) => world.run(node, 'run', { hold: 'audit' })],
    [2, (node) => world.run(node, 'run', { killedAt: 1 + random.below(8) })],
    [8, () => world.shrink()],
    [3, () => world.deleteMost()],
    [1, () => world.wipe()],
    [8, churn],
    [2, () => restore((name) => world.restore(name))],
    [1, () => restore((name) => world.restoreByHand(name, random.next() < 0.5))],
    [1, () => world.undo()],
    [2, () => world.runClone({ isByHand: random.next() < 0.5, deletesMost: random.next() < 0.2 })],
    [1, (node) => world.loseDisk(node)],
    [1, failFirstStore],
    [2, (node) => world.runOnFullStore(node)],
    [1, releaseHold],
    [hasCopy ? 3 : 0, () => world.setState('copy', random.pick(['up', 'up', 'down', 'read-only']))],
    [hasCopy ? 2 : 0, () => world.copy(random.pick(NODES))],
  ];
  return [
    [12, (node) => world.run(node)],
    [3, () => world.grow(1 + random.next())],
    [2, offerBackups],
    [3, followAdvice],
    ...optional.filter(() => random.next() < 0.6),
  ];
}

/** Every node runs, and the operator follows each piece of advice. Then nothing may be left of the losses. */
async function settle(world: World): Promise<void> {
  world.setState('copy', 'up');
  for (const node of NODES) {
    await world.run(node);
    for (const alarm of world.alarms) await world.followAdvice(alarm);
  }
  for (const node of NODES) if ((await world.run(node)).alarms.length > 0) world.judge.report('end');
}
