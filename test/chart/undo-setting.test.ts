import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { parse } from 'yaml';
import { read } from '../support/docs/pages.ts';
import { CHART, getPod, SKIP_OPENAPI } from '../support/kubernetes/chart.ts';
import { readAdvisedFlag } from '../support/kubernetes/notes.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helm, type HelmVersion } from '../support/tools/tools.ts';
import { createNamespaces, startServer } from './server.ts';
import { omitNodeLimit } from './node-limit.ts';

/** Follows "Undo a setting" of docs/install.md on a real API server. */

const server = await startServer();
after(() => server[Symbol.asyncDispose]());

const UNPIN_FLAG = /--set '[^']+=null'/.exec(read('docs/install.md'))?.[0] ?? assert.fail();
const UNPIN = await readAdvisedFlag(UNPIN_FLAG, '--set');
const PIN = ['--set-string', 'nodeSelector.kubernetes\\.io/hostname=cp-1'];
const K3S = `--values=${join(CHART, 'presets/k3s.yaml')}`;
const term = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: ['cp-1'] }] };
const nodeAffinity = { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [term] } };
const LINUX = { 'kubernetes.io/os': 'linux' };

let releases = 0;
/** `upgrade` returns where the runs can start afterwards, and their variables. Its values come from a file, after those of the flags. */
async function install(version: HelmVersion, values: object, ...flags: string[]) {
  const namespace = `undo-${releases++}`;
  await createNamespaces(server.api, namespace);
  async function apply(command: string, given: object, more: string[]) {
    const args = [command, 'etcd-upkeep', CHART, '-n', namespace, SKIP_OPENAPI, ...more, '--values=-'];
    await runProgram(await helm(version), args, { env: server.api.env, input: JSON.stringify(given) });
    const { nodeSelector, affinity, containers } = omitNodeLimit(getPod(await server.listObjects(namespace)));
    return { nodeSelector, affinity, env: containers[0].env };
  }
  return {
    installed: await apply('install', values, flags),
    upgrade: (given: object, ...more: string[]) =>
      apply('upgrade', given, ['--reset-then-reuse-values', ...more]),
  };
}

for (const version of ['3.22', '4.3'] as const) {
  test(`with Helm ${version}, null ends a pin, an affinity and a label, and {} does not`, async () => {
    const { installed, upgrade } = await install(version, {});
    const pinned = await upgrade({}, ...PIN);
    assert.notDeepEqual(pinned, installed);
    assert.deepEqual(await upgrade({ nodeSelector: {} }), pinned);
    assert.deepEqual(await upgrade({}, ...UNPIN), installed);

    assert.deepEqual((await upgrade({ affinity: { nodeAffinity } })).affinity, { nodeAffinity });
    assert.deepEqual(await upgrade({ affinity: { nodeAffinity: null } }), installed);

    await upgrade({ nodeSelector: { old: 'yes' } });
    const replaced = { nodeSelector: { old: null, new: 'yes' } };
    for (const values of [replaced, replaced, {}])
      assert.deepEqual((await upgrade(values)).nodeSelector, { ...LINUX, new: 'yes' });
  });

  test(`with Helm ${version}, a preset's selection returns after a pin and a node affinity, and overrides of the preset stay`, async () => {
    const own = { nodeSelector: { pool: 'etcd' }, etcd: { quotaBytes: '8Gi' } };
    const { installed, upgrade } = await install(version, own, K3S);
    await upgrade({ affinity: { nodeAffinity } }, ...PIN);
    const undone = await upgrade({ ...own, affinity: { nodeAffinity: null } }, K3S, ...UNPIN);
    assert.deepEqual(undone.nodeSelector, installed.nodeSelector);
    assert.notDeepEqual(undone.affinity, installed.affinity);
    const { affinity } = parse(read('chart/presets/k3s.yaml'));
    assert.deepEqual(await upgrade({ affinity }), installed);
    assert.deepEqual(await upgrade({}), installed);
  });
}
