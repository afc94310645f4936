import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import type { FleetReport } from '../../../src/fleet/report.ts';
import { fakeClusterHistory, toStoreFiles } from '../../support/fleet/clusters.ts';
import { runJson } from '../../support/process/run-command.ts';
import { startS3Proxy } from '../../support/proxies/s3-proxy.ts';
import { BUCKET, startS3 } from '../../support/stores/s3-server.ts';
import { HOUR_MS } from '../../support/util/units.ts';

test('if the store fails during a check, fleet shows what it has read, and does not try every other cluster', async () => {
  await using server = await startS3();
  await using proxy = await startS3Proxy(server.url);
  const names = Array.from({ length: 80 }, (_, index) => `c${100 + index}`);
  const files = names.flatMap((name) =>
    toStoreFiles(fakeClusterHistory(name, { newest: Date.now() - HOUR_MS })),
  );
  for (const [Key, Body] of files)
    await server.client.send(new PutObjectCommand({ Bucket: BUCKET, Key, Body }));
  proxy.fail(({ prefix = '' }) => (prefix > 'c105' ? { kind: 'reset' } : undefined));
  const env = { ...server.env(proxy.url), BACKUP_STORE: `s3://${BUCKET}?forcePathStyle=true` };
  const { clusters }: FleetReport = await runJson(['fleet', '--max-age', '26h'], env, 5);
  assert.deepEqual(
    clusters.map(({ status }) => status),
    [...Array(75).fill('unreadable'), ...Array(5).fill('ok')],
  );
  assert.ok(proxy.requests.every(({ prefix }) => prefix !== 'c179/'));
});
