import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { listGroups, sumFigures } from '../../../../src/bolt/usage/usage.ts';
import { groupChanges } from '../../../../src/diff/changes.ts';
import { MIB } from '../../../support/util/units.ts';
import { countRevisions, createCounting } from './revisions.ts';

const hash = (at: number): string => createHash('md5').update(String(at)).digest('hex');
const toLetters = (at: number): string =>
  hash(at).replaceAll(/\d/g, (digit) => 'ghijklmnop'.charAt(Number(digit)));

/** For each application, the expected prefixes with the rest of a key. `#` is a number, and `@` a name. */
const LAYOUTS: Record<string, Record<string, string>> = {
  Milvus: {
    'by-dev/meta/datacoord-meta/binlog/': '454086059555817418/454086059555817543/4543293875048#/1',
    'by-dev/meta/root-coord/collection/': '4540860595558#',
    'by-dev/meta/session/': 'querynode-#',
  },
  APISIX: { '/apisix/routes/': '#', '/apisix/secrets/': '#', '/apisix/data_plane/server_info/': '@' },
  Cilium: {
    'cilium/state/identities/v1/id/': '#',
    'cilium/state/identities/v1/value/': 'k8s:app=@;k8s:io.kubernetes/name=x;/10.0.0.1',
    'cilium/state/ip/v1/default/': '10.15.189.#',
  },
  Patroni: { '/service/batman/members/': 'pg#', '/service/batman/': '@' },
  Vitess: {
    '/vitess/global/keyspaces/commerce/': 'shards/#/Shard',
    '/vitess/zone1/tablets/': 'zone1-#/Tablet',
  },
  Calico: {
    '/calico/resources/v3/projectcalico.org/workloadendpoints/': 'shop/@',
    '/calico/resources/v3/projectcalico.org/nodes/': '@',
    '/calico/ipam/v2/handle/': 'k8s-pod-network.@',
  },
  CoreDNS: { '/skydns/local/skydns/': '@/x1', '/skydns/com/example/': '@' },
  OpenShift: {
    '/kubernetes.io/pods/': 'shop/@',
    '/kubernetes.io/services/specs/': '@/web',
    '/kubernetes.io/config.openshift.io/ingresses/': '@',
    '/openshift.io/routes/': 'openshift-console/@',
  },
  'other separators': { 'user:': '#:name', 'com.example.app.': '@', session_: '@', 'a|b|': '@' },
  'no separator': { key: '000#', '/node': '#', 'tenant-': '#/config' },
  'binary keys': { '\u0001': '\u0000#/', index: '\u0000\u0007#/' },
};

for (const [application, layout] of Object.entries(LAYOUTS))
  test(`usage and diff group the keys of ${application} by prefix`, () => {
    const keys = Object.entries(layout).flatMap(([prefix, rest]) =>
      Array.from(
        { length: 400 },
        (_, at) => prefix + rest.replace('#', String(at)).replace('@', toLetters(at)),
      ),
    );
    const expected = Object.fromEntries(Object.keys(layout).map((prefix) => [prefix, 400]));
    for (const order of [keys, keys.toReversed()]) {
      const usage =
        countRevisions(order.map((key, at) => ({ key, main: at + 2, bytes: 10 }))) ?? assert.fail();
      assert.deepEqual(
        Object.fromEntries(listGroups(usage).map((one) => [one.resource, one.keys])),
        expected,
      );
      assert.deepEqual(usage.resources, [{ resource: '(other keys)', ...usage.total }]);
      assert.deepEqual(
        usage.kubernetesPrefixes,
        application === 'OpenShift' ? ['/kubernetes.io/', '/openshift.io/'] : undefined,
      );
    }
    const { others } = groupChanges({ created: [], changed: [], deleted: keys }, '/registry/');
    assert.deepEqual(
      Object.fromEntries(others.map((one) => [one.resource, one.keys.deleted.length])),
      expected,
    );
  });

test('a custom Kubernetes prefix is recognized by its resources', () => {
  const keys = ['/tenant-7/pods/shop/web', '/tenant-7/namespaces/shop', '/app/pods/x'];
  const usage = countRevisions(keys.map((key, at) => ({ key, main: at + 2, bytes: 1 })));
  assert.deepEqual(usage?.kubernetesPrefixes, ['/tenant-7/']);
});

test('a heavy prefix is found after countless distinct ones, in bounded memory', () => {
  const counting = createCounting({ maxBytes: 128 * MIB });
  let main = 1;
  for (let at = 0; at < 40_000; at += 1) {
    const key = at % 2 === 0 ? `${toLetters(at)}/a/b/c/d` : Buffer.from(hash(at), 'hex');
    counting.see({ key, main: ++main, bytes: 10 });
  }
  for (let at = 0; at < 1000; at += 1)
    counting.see({ key: `/late/blobs/${at}`, main: ++main, bytes: 10_000 });
  assert.ok(counting.takenBytes() < 12 * MIB, String(counting.takenBytes()));
  const usage = counting.usage() ?? assert.fail();
  const [largest] = usage.prefixes ?? [];
  assert.equal(largest?.prefix, '/late/blobs/');
  assert.ok(largest.keys > 980, String(largest.keys));
  assert.equal(usage.prefixes?.length, 50);
  assert.deepEqual(sumFigures(listGroups(usage)), usage.total);
});
