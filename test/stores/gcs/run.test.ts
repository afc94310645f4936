import { startEtcdAndCloud } from '../../support/stores/etcd-and-cloud.ts';
import { startGcs } from '../../support/stores/gcs-server.ts';
import { testCloudRuns } from '../cloud-runs.ts';
import { HANG, injectAt, refuse } from '../faults.ts';
import { share } from '../fixtures.ts';

const DENIED = refuse(403, 'forbidden');
const BUSY = refuse(503, 'backendError');
const DEAD_PROXY = { STORAGE_EMULATOR_HOST: 'http://gcs.test:80', HTTP_PROXY: 'http://127.0.0.1:9' };

testCloudRuns(share(await startEtcdAndCloud('gs://backups/etcd', share(await startGcs()))), {
  location: 'gs://backups/etcd/prod',
  part: 'part',
  faults: {
    'an expired token': [
      injectAt('list', refuse(401, 'authError')),
      'store-access-denied',
      'GOOGLE_APPLICATION_CREDENTIALS',
    ],
    'no permission to list': [injectAt('list', DENIED), 'store-access-denied', 'storage.objects.list'],
    'no permission to read': [injectAt('look', DENIED), 'store-access-denied', 'storage.objects.get'],
    'no permission to write': [injectAt('begin', DENIED), 'store-access-denied', 'storage.objects.create'],
    'an exceeded quota': [injectAt('part', refuse(403, 'quotaExceeded'), 1), 'store-full'],
    'a server that hangs': [
      injectAt('part', HANG, 1),
      'backup-timeout',
      'BACKUP_TIMEOUT',
      { BACKUP_TIMEOUT: '4s' },
    ],
    'a flipped bit': [injectAt('read', { kind: 'flip', at: 2_000_000 }), 'store-damages-data'],
    'an overloaded server': [injectAt('list', BUSY), 'store-unreachable', 'backendError'],
    'a web page': [injectAt('list', { kind: 'page' }), 'store-not-found'],
    'a dead proxy': [() => undefined, 'store-unreachable', 'HTTP_PROXY', DEAD_PROXY],
  },
  transientFaults: {
    // The emulator completes an upload when it is asked for its state, so session.test.ts covers the parts.
    'one 503 for each other operation': injectAt(/^(?!part)/, BUSY, 0, 1),
    'an object that appears late': injectAt('read', refuse(404, 'notFound'), 0, 2),
    'a cut download': injectAt('read', { kind: 'cut', at: 5_000_000 }, 0, 1),
  },
});
