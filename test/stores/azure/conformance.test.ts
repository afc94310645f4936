import { startAzure } from '../../support/stores/azure-server.ts';
import { testConformance } from '../conformance.ts';
import { toBucketRoot } from '../conformance/root.ts';
import { refuse } from '../faults.ts';
import { openAzure } from './setup.ts';

testConformance('Azure Blob Storage', async () => {
  const server = await startAzure();
  return toBucketRoot(server, (options) => openAzure(server.proxy.url, options), {
    writes: /^(put|block|commit)$/,
    denied: refuse(403, 'AuthorizationPermissionMismatch'),
    full: refuse(409, 'AccountLimitExceeded'),
  });
});
