import { buildConnectionString, startAzure } from '../../support/stores/azure-server.ts';
import { startEtcdAndCloud } from '../../support/stores/etcd-and-cloud.ts';
import { testCloudRuns } from '../cloud-runs.ts';
import { HANG, injectAt, refuse } from '../faults.ts';
import { share } from '../fixtures.ts';

const DENIED = refuse(403, 'AuthorizationPermissionMismatch');
const BUSY = refuse(503, 'ServerBusy');
const DEAD_PROXY = {
  AZURE_STORAGE_CONNECTION_STRING: buildConnectionString('http://azure.test:80'),
  HTTP_PROXY: 'http://127.0.0.1:9',
};

testCloudRuns(share(await startEtcdAndCloud('azblob://backups/etcd', share(await startAzure()))), {
  location: 'azblob://backups/etcd/prod',
  part: 'block',
  faults: {
    'a wrong key': [injectAt('list', refuse(403, 'AuthenticationFailed')), 'store-access-denied'],
    'an expired token': [injectAt('list', refuse(401, 'InvalidAuthenticationInfo')), 'store-access-denied'],
    'no permission to read': [injectAt('look', DENIED), 'store-access-denied', 'blobs/read'],
    'no permission to write': [injectAt('commit', DENIED), 'store-access-denied', 'blobs/write'],
    'a full account': [injectAt('block', refuse(409, 'AccountLimitExceeded'), 1), 'store-full'],
    'a server that hangs': [
      injectAt('block', HANG, 1),
      'backup-timeout',
      'BACKUP_TIMEOUT',
      { BACKUP_TIMEOUT: '4s' },
    ],
    'a flipped bit': [injectAt('read', { kind: 'flip', at: 2_000_000 }), 'store-damages-data'],
    'an overloaded server': [injectAt('list', BUSY), 'store-unreachable', 'ServerBusy'],
    'a web page': [injectAt('list', { kind: 'page' }), 'store-not-found'],
    'a dead proxy': [() => undefined, 'store-unreachable', 'HTTP_PROXY', DEAD_PROXY],
  },
  transientFaults: {
    'one 503 for each operation': injectAt(/./, BUSY, 0, 1),
    'a reset upload': injectAt('block', { kind: 'reset' }, 1, 2),
    'a blob that appears late': injectAt('read', refuse(404, 'BlobNotFound'), 0, 2),
    'a cut download': injectAt('read', { kind: 'cut', at: 5_000_000 }, 0, 1),
  },
});
