import {
  ACCOUNT_KEY,
  type AzureRequest,
  CONTAINER,
  buildConnectionString,
  startAzure,
} from '../../support/stores/azure-server.ts';
import type { Fault, FaultRule } from '../../support/proxies/fault-proxy.ts';
import { testCloudRuns } from '../cloud-runs.ts';

const refusal = (status: number, code: string): Fault => ({ kind: 'answer', status, code });

/** That fault at the requests of an operation, from one on. */
const at =
  (operation: AzureRequest['operation'], fault: Fault, from = 0, to = Infinity): FaultRule<AzureRequest> =>
  (request) =>
    request.operation === operation && request.count >= from && request.count < to ? fault : undefined;

const DENIED = refusal(403, 'AuthorizationPermissionMismatch');

testCloudRuns<AzureRequest>('Azure Blob Storage', {
  root: `azblob://${CONTAINER}`,
  start: startAzure,
  isPart: ({ operation }) => operation === 'block',
  secrets: [ACCOUNT_KEY],
  faults: {
    'a wrong key': {
      rule: at('list', refusal(403, 'AuthenticationFailed')),
      says: /does not accept the credentials/,
    },
    'an expired token': {
      rule: at('list', refusal(401, 'InvalidAuthenticationInfo')),
      says: /does not accept the credentials/,
    },
    'no right to read': {
      rule: at('look', DENIED),
      says: /a role with \S+blobs\/read on the container backups/,
    },
    'no right to write': {
      rule: at('commit', DENIED),
      says: /a role with \S+blobs\/write on the container backups/,
    },
    'full in the middle': {
      rule: at('block', refusal(409, 'AccountLimitExceeded'), 1),
      says: /the storage account is full/,
    },
    'too slow': {
      rule: at('block', { kind: 'hang' }, 1),
      env: { BACKUP_TIMEOUT: '5s' },
      says: /BACKUP_TIMEOUT/,
    },
    'reads back differently': {
      rule: at('read', { kind: 'flip', at: 2_000_000 }),
      says: /reads back differently|does not match the service's checksum/,
    },
    'a server in trouble': {
      rule: at('list', refusal(503, 'ServerBusy')),
      says: /the server failed or is overloaded.*tried 9 times/,
    },
    'a web page': { rule: at('list', { kind: 'page' }), says: /the server is not Azure Blob Storage/ },
    'a proxy that cannot be reached': {
      rule: () => undefined,
      env: {
        AZURE_STORAGE_CONNECTION_STRING: buildConnectionString('http://azure.test:80'),
        HTTP_PROXY: 'http://127.0.0.1:9',
      },
      says: /the proxy in HTTP_PROXY could not be reached/,
    },
  },
  recovers: {
    'a server in trouble for a moment': ({ count }) => (count === 0 ? refusal(503, 'ServerBusy') : undefined),
    'an upload that is cut': at('block', { kind: 'reset' }, 1, 2),
    'a download that is cut': at('read', { kind: 'cut', at: 5_000_000 }, 0, 1),
  },
});
