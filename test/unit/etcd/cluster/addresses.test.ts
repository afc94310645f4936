import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { classifyAddresses } from '../../../../src/etcd/cluster/addresses.ts';

const TLS = ['https://etcd.example:2379'];
const PLAIN = ['http://etcd.example:2379'];
const of = (given: readonly string[], ...clientUrls: string[]) => classifyAddresses({ clientUrls }, given);

describe('with https endpoints', () => {
  test('an advertised plaintext address is reported and not used, however it is spelled', () => {
    const { endpoints, plain, refused } = of(TLS, 'http://a:1', 'HTTP://A:1/', 'https://a:2');
    assert.deepEqual(
      { endpoints, plain, refused },
      { endpoints: ['https://a:2'], plain: ['http://a:1'], refused: [] },
    );
  });

  test('an address without a scheme is https', () => {
    assert.deepEqual(of(TLS, 'a:1').endpoints, ['https://a:1']);
  });
});

test('with http endpoints, advertised https addresses are used too, and the default scheme is http', () => {
  assert.deepEqual(of(PLAIN, 'a:1', 'https://a:1', 'http://a:2'), {
    endpoints: ['http://a:1', 'https://a:1', 'http://a:2'],
    plain: [],
    refused: [],
  });
});

test('different spellings of one address count as one address', () => {
  const spellings = [
    'https://Etcd:2379',
    'https://etcd:2379/',
    ' https://etcd:2379',
    'HTTPS://ETCD:2379',
    'etcd:2379',
  ];
  assert.deepEqual(of(TLS, ...spellings).endpoints, ['https://etcd:2379']);
});

for (const text of [
  'dns:etcd:2379',
  'dns:///etcd:2379',
  'ipv4:127.0.0.1:2379',
  'ipv6:[::1]:2379',
  'unix:/run/etcd.sock',
  'unix:///run/etcd.sock',
  'unix-abstract:etcd',
  'xds:///etcd',
  'https://etcd:2379/path',
  'https://etcd',
  'https://user:secret@etcd:2379',
  'user:secret@etcd:2379',
  '',
]) {
  test(`the advertised address ${JSON.stringify(text)} is not used, and the reason is reported`, () => {
    for (const given of [TLS, PLAIN]) {
      const { endpoints, plain, refused } = of(given, text);
      assert.deepEqual([endpoints, plain], [[], []]);
      assert.match(refused.join(), /is not used: .*(should|not supported|it is empty)/);
      assert.doesNotMatch(refused.join(), /secret/);
    }
  });
}

test('only eight of a hundred advertised addresses are used, and the rest are reported', () => {
  const many = Array.from({ length: 100 }, (_, index) => `https://a:${index + 1}`);
  const { endpoints, refused } = of(TLS, ...many);
  assert.equal(endpoints.length, 8);
  assert.equal(refused.length, 1);
  assert.match(refused[0] ?? '', /^92 more .* 8 URLs/);
});
