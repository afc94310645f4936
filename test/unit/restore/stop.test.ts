import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { stopControlPlane } from '../../../src/restore/host/control-plane.ts';
import type { K3sServer } from '../../../src/restore/host/find-control-plane.ts';
import type { Node } from '../../../src/restore/host/paths.ts';
import { removeRke2Pods } from '../../../src/restore/host/rke2-pods.ts';
import type { Target } from '../../../src/restore/target.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { fake, fakeTarget, SELF } from './facts.ts';

// Results that a working systemctl or crictl does not give. test/e2e/rke2.long.test.ts runs the real programs.

const withProgram = (code: number, stdout: string): Target => ({
  ...fakeTarget({ ...SELF, unit: 'k3s' }),
  node: fake<Node>({ toLocalPath: String, run: async () => ({ code, stdout, output: stdout }) }),
});

test("only a list of pods shows that RKE2's control plane has stopped", async () => {
  await using scratch = await scratchFolder('rke2');
  for (const name of ['bin', 'agent/pod-manifests'])
    await mkdir(join(scratch.path, name), { recursive: true });
  const server = fake<K3sServer>({ directory: join(scratch.path, 'server'), runtime: '/other.sock' });
  const remove = (stdout: string) => removeRke2Pods(withProgram(0, stdout), server);

  for (const stdout of ['', 'POD ID  NAME', '{"items":[', '{"pods":[]}', '{"items":[{"id":"1"}]}'])
    await assert.rejects(remove(stdout), { errorCode: 'restore-step-failed' }, stdout);
  await remove('{"items":[]}');
  await remove('{"items":[{"id":"1","metadata":{"namespace":"default"}}]}');
});

test('k3s does not count as stopped if systemctl fails', async () => {
  const target = { ...withProgram(1, 'Failed to connect to bus'), k3s: fake<K3sServer>({ program: 'k3s' }) };
  await assert.rejects(stopControlPlane(target), { errorCode: 'restore-step-failed' });
});
