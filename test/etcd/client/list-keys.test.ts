import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { listKeys } from '../../../src/etcd/client/objects.ts';
import { connectToModel } from '../../support/ordinary/connection.ts';
import { Model } from '../../support/ordinary/model.ts';

const KEYS = 100_000;
const hash = (index: number): string => createHash('sha1').update(String(index)).digest('hex');

const LAYOUTS: Record<string, (index: number) => string> = {
  'one object with many Events': (index) =>
    `shop/checkout-7d4b9c6f5-x2x9q.${(0x18a3c0000000 + index * 977).toString(16)}`,
  'many namespaces': (index) => `team-${index % 300}/${hash(index)}`,
  'keys that begin with other keys': (index) => (index === 0 ? '' : String(index)),
};

for (const [name, toKey] of Object.entries(LAYOUTS))
  test(`listing ${name} returns each key once, and etcd does not count the rest for each page`, async () => {
    const etcd = new Model();
    const keys = Array.from({ length: KEYS }, (_, index) => toKey(index));
    for (const key of ['events', 'events0', ...keys.map((one) => `events/${one}`)]) etcd.write(key, 1);
    const { connection, cost } = connectToModel(etcd);
    const listed: string[] = [];
    for await (const page of listKeys(connection, 'events/')) listed.push(...page);
    assert.deepEqual(listed, keys.toSorted());
    // Pages that all reach to the end of the prefix cost 50 times the keys.
    assert.ok(cost.countedKeys < 10 * KEYS, String(cost.countedKeys));
  });
