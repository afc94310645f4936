import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { FleetReport } from '../../../src/fleet/report.ts';
import { fakeClusterHistory, toStoreFiles } from '../../support/fleet/clusters.ts';
import { runJson } from '../../support/process/run-command.ts';
import { BUCKET } from '../../support/stores/s3-server.ts';
import { HOUR_MS } from '../../support/util/units.ts';
import { startProxiedS3 } from '../s3/setup.ts';

test('if the store fails during a check, fleet shows what it has read, and does not try every other cluster', async () => {
  await using server = await startProxiedS3();
  const { proxy } = server;
  const names = Array.from({ length: 80 }, (_, index) => `c${100 + index}`);
  const files = names.flatMap((name) =>
    toStoreFiles(fakeClusterHistory(name, { newest: Date.now() - HOUR_MS })),
  );
  server.putMany(files);
  proxy.fail(({ prefix = '' }) => (prefix > 'c105' ? { kind: 'reset' } : undefined));
  const env = { ...server.env, BACKUP_STORE: `s3://${BUCKET}?forcePathStyle=true` };
  const { clusters }: FleetReport = await runJson(['fleet', '--max-age', '26h'], env, 5);
  assert.deepEqual(
    clusters.map(({ status }) => status),
    [...Array(75).fill('unreadable'), ...Array(5).fill('ok')],
  );
  assert.ok(proxy.requests.every(({ prefix }) => prefix !== 'c179/'));
});
