import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Api } from '../../../bench/corpus/api.ts';
import { createClock } from '../../../bench/corpus/context.ts';
import { createWriter } from '../../../bench/corpus/writer.ts';
import { createRandom } from '../../../support/util/random.ts';

const WRITES = 3000;

interface Written {
  verb: 'create' | 'change' | 'remove';
  path: string;
  manager?: string;
  body: string;
}

/** What a writer sends to an API server, in order. */
async function written(seed: number): Promise<Written[]> {
  const all: Written[] = [];
  const api: Api = {
    create: async (path, manager, object) =>
      void all.push({ verb: 'create', path, manager, body: JSON.stringify(object) }),
    change: async (path, manager, _how, patch) =>
      void all.push({ verb: 'change', path, manager, body: JSON.stringify(patch) }),
    remove: async (path, grace) => void all.push({ verb: 'remove', path, body: String(grace) }),
    get: async () => undefined,
    serves: async () => true,
    [Symbol.dispose]: () => undefined,
  };
  const random = createRandom(seed);
  const context = {
    api,
    random,
    namespace: 'team',
    nodes: ['a', 'b'],
    ownNodes: ['a'],
    time: createClock(random),
  };
  const write = createWriter(context);
  for (let number = 0; number < WRITES; number += 1) await write();
  return all;
}

const first = await written(1);

test('the corpus writer is deterministic for a seed, and differs for another seed', async () => {
  assert.deepEqual(await written(1), first);
  assert.notDeepEqual(await written(2), first);
});

test('the corpus writer rewrites most objects, which creates history', () => {
  const created = first.filter(({ verb, path }) => verb === 'create' && !path.endsWith('/binding')).length;
  assert.ok(created < first.length / 4, `${created} of ${first.length}`);
});

test('a corpus pod is bound before it runs, marked for deletion before it is removed, and not written afterwards', () => {
  const lives = new Map<string, string[]>();
  for (const { verb, path } of first) {
    const [, pod, part = ''] = /\/pods\/([^/]+)\/?(.*)$/.exec(path) ?? [];
    if (pod !== undefined) lives.set(pod, [...(lives.get(pod) ?? []), part || verb]);
  }
  const whole = [...lives.values()].filter((steps) => steps.filter((step) => step === 'remove').length === 2);
  assert.ok(whole.length > 20, `${whole.length} whole lives`);
  for (const steps of whole)
    assert.match(steps.join(' '), /^binding change status status( status)+ remove status remove$/);
});

test('several field managers write one corpus pod', () => {
  const managers = new Set(first.filter(({ path }) => path.includes('/pods')).map(({ manager }) => manager));
  for (const manager of ['kube-controller-manager', 'kube-scheduler', 'calico', 'kubelet'])
    assert.ok(managers.has(manager), manager);
});
