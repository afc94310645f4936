import { startGcs } from '../../support/stores/gcs-server.ts';
import { testConformance } from '../conformance.ts';
import { toBucketRoot } from '../conformance/root.ts';
import { refuse } from '../faults.ts';
import { openGcs } from './setup.ts';

testConformance('Google Cloud Storage', async () => {
  const server = await startGcs();
  return toBucketRoot(server, (options) => openGcs(server.proxy.url, options), {
    writes: /^(put|begin|part)$/,
    denied: refuse(403, 'forbidden'),
    full: refuse(403, 'quotaExceeded'),
  });
});
