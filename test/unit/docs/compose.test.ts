import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SERVICES, COMPOSE_TEXT, expandDefaults } from '../../support/docs/compose-file.ts';

/** Checks the safety of docs/browse/compose.yaml: most violations would still work. */

test('the browse Compose file publishes one port, on loopback, and does not use the host network', () => {
  const published = Object.entries(SERVICES).flatMap(([name, { ports = [] }]) =>
    ports.map((port) => [name, expandDefaults(port)]),
  );
  assert.deepEqual(published, [['browse', '127.0.0.1:16443:6443']]);
  const networks = Object.entries(SERVICES).map(([name, one]) => [name, one.network_mode ?? 'its own']);
  assert.deepEqual(Object.fromEntries(networks), {
    fetch: 'its own',
    restore: 'none',
    browse: 'its own',
    etcd: 'service:browse',
    alarms: 'service:browse',
    auth: 'service:browse',
    'apiserver-files': 'none',
    'kube-apiserver': 'service:browse',
  });
});

test('no service of the browse Compose file is or can become root, and long-running services end with browse', () => {
  for (const [name, service] of Object.entries(SERVICES)) {
    assert.equal(expandDefaults(service.user), '65532:65532', name);
    assert.equal(service.read_only, true, name);
    assert.deepEqual(service.cap_drop, ['ALL'], name);
    assert.deepEqual(service.security_opt, ['no-new-privileges:true'], name);
    const added = name === 'kube-apiserver' ? ['NET_BIND_SERVICE'] : [];
    assert.deepEqual(service.cap_add ?? [], added, name);
  }
  for (const name of ['etcd', 'kube-apiserver']) assert.equal(SERVICES[name]?.pid, 'service:browse', name);
});

test('the browse Compose file mounts only the given host paths, and read-only', () => {
  for (const [name, { volumes = [] }] of Object.entries(SERVICES)) {
    for (const volume of volumes) {
      if (typeof volume === 'string') assert.match(volume, /^(drill|apiserver):\/\1$/, name);
      else assert.equal(volume.read_only, true, `${name}: ${volume.target}`);
    }
  }
});

test('every variable of the browse Compose file is listed at its top', () => {
  const [list = '', rest = ''] = COMPOSE_TEXT.split(/^name: /m);
  const used = Array.from(rest.matchAll(/(?<!\$)\$\{(\w+)/g), ([, name = '']) => name);
  assert.ok(used.length > 10);
  assert.deepEqual(
    used.filter((name) => !new RegExp(`^#.*\\b${name}\\b`, 'm').test(list)),
    [],
  );
});
