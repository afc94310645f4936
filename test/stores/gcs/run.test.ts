import type { Fault, FaultRule } from '../../support/proxies/fault-proxy.ts';
import { BUCKET, type GcsRequest, startGcs } from '../../support/stores/gcs-server.ts';
import { testCloudRuns } from '../cloud-runs.ts';

const refusal = (status: number, code: string): Fault => ({ kind: 'answer', status, code });

/** That fault at the first request of an operation, or from one on. */
const at =
  (operation: GcsRequest['operation'], fault: Fault, from = 0, to = Infinity): FaultRule<GcsRequest> =>
  (request) =>
    request.operation === operation && request.count >= from && request.count < to ? fault : undefined;

testCloudRuns<GcsRequest>('Google Cloud Storage', {
  root: `gs://${BUCKET}`,
  start: startGcs,
  isPart: ({ operation }) => operation === 'part',
  secrets: [],
  faults: {
    'an expired token': { rule: at('list', refusal(401, 'authError')), says: /does not accept the token/ },
    'no right to list': {
      rule: at('list', refusal(403, 'forbidden')),
      says: /Allow storage\.objects\.list on the bucket backups/,
    },
    'no right to read': {
      rule: at('look', refusal(403, 'forbidden')),
      says: /Allow storage\.objects\.get on the bucket backups/,
    },
    'no right to write': {
      rule: at('begin', refusal(403, 'forbidden')),
      says: /Allow storage\.objects\.create on the bucket backups/,
    },
    'full in the middle': {
      rule: at('part', refusal(403, 'quotaExceeded'), 1),
      says: /a quota of the project is exceeded/,
    },
    'too slow': {
      rule: at('part', { kind: 'hang' }, 1),
      env: { BACKUP_TIMEOUT: '5s' },
      says: /BACKUP_TIMEOUT/,
    },
    'reads back differently': {
      rule: at('read', { kind: 'flip', at: 2_000_000 }),
      says: /reads back differently|does not match the service's checksum/,
    },
    'a server in trouble': {
      rule: at('list', refusal(503, 'backendError')),
      says: /the server failed or is overloaded.*tried 9 times/,
    },
    'a web page': { rule: at('list', { kind: 'page' }), says: /the server is not Google Cloud Storage/ },
    'a proxy that cannot be reached': {
      rule: () => undefined,
      env: { STORAGE_EMULATOR_HOST: 'http://gcs.test:80', HTTP_PROXY: 'http://127.0.0.1:9' },
      says: /the proxy in HTTP_PROXY could not be reached/,
    },
  },
  recovers: {
    'a server in trouble for a moment': ({ operation, count }) =>
      operation !== 'part' && count === 0 ? refusal(503, 'backendError') : undefined,
    'a download that is cut': at('read', { kind: 'cut', at: 5_000_000 }, 0, 1),
  },
});
