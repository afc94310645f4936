import { parsedJson } from '../bucket/json.ts';
import type { Explainer, StoreRequest } from '../bucket/network-errors.ts';
import type { RefusedRequest, RestResponse, ServerError } from '../bucket/requests.ts';
import type { Explanation } from '../store.ts';

// https://cloud.google.com/storage/docs/json_api/v1/status-codes

/** Reads the `reason` and the message of an error of Google's JSON interfaces. */
export function googleErrorIn({ body }: RestResponse): ServerError {
  const error: unknown = Object(parsedJson(body))['error'];
  // The token server gives the name as a text, and the message beside it.
  if (typeof error === 'string') {
    const { error_description: description } = Object(parsedJson(body));
    return { name: error, message: typeof description === 'string' ? description : '' };
  }
  const { errors, message, status } = Object(error);
  const reason: unknown = Array.isArray(errors) ? Object(errors[0])['reason'] : status;
  return {
    name: typeof reason === 'string' ? reason : '',
    message: typeof message === 'string' ? message : '',
  };
}

/** Explains what Google Cloud Storage refused, by the `reason` in its response, otherwise by the status. */
export function explainGcs(bucket: string): Explainer['explain'] {
  return (request, refused) => {
    const { response, server } = refused;
    // Only a response of the service has a reason. A proxy's 404 or 403 says nothing about an object.
    if (server.name === '') return undefined;
    return REASONS[server.name] ?? explainStatus(request, refused, bucket, response.status);
  };
}

function explainStatus(
  request: StoreRequest,
  { server }: RefusedRequest,
  bucket: string,
  status: number,
): Explanation | undefined {
  if (status === 401)
    return [
      'access',
      'Google does not accept the token',
      'Check the credentials (GOOGLE_APPLICATION_CREDENTIALS, or the identity of the pod), and the clock of this node',
    ];
  if (status === 403)
    return [
      'access',
      'access denied',
      `Allow ${request.permission} on the bucket ${bucket} for the identity of this job`,
    ];
  if (status === 404) {
    // For an object that is missing the message names the object.
    return request.action === 'list' || /bucket does not exist/i.test(server.message) ? NO_BUCKET : NOT_FOUND;
  }
  // It compares the checksum that is sent with the object.
  if (status === 400 && /crc32c/i.test(server.message))
    return [
      'damaged',
      'the data were damaged on their way',
      'Check the network between this node and the service',
    ];
  if (status === 410) return SESSION_GONE;
  if (status === 412) return TAKEN;
  if (status === 413)
    return ['too-large', 'the service does not accept an object of this size', 'Use another store'];
  if (status === 429 || status >= 500) return undefined;
  return ['other', 'the service refused it', 'Look up this error'];
}

const NO_BUCKET: Explanation = [
  'no-store',
  'the bucket does not exist',
  'Create it, or correct BACKUP_STORE',
];
const NOT_FOUND: Explanation = ['not-found', 'it does not exist', 'Check what is in the bucket'];
const SESSION_GONE: Explanation = ['not-found', 'the unfinished upload no longer exists', 'Try again'];
const TAKEN: Explanation = [
  'taken',
  'it changed meanwhile, or the name is taken',
  'Check which program writes there. Nothing is ever overwritten',
];

const REASONS: Readonly<Record<string, Explanation>> = {
  conditionNotMet: TAKEN,
  retentionPolicyNotMet: [
    'retained',
    'the retention policy of the bucket keeps it',
    'A later run deletes it',
  ],
  objectUnderActiveHold: ['retained', 'it has a hold', 'It stays until the hold is released'],
  quotaExceeded: [
    'no-space',
    'a quota of the project is used up',
    'Raise it, or keep fewer backups (BACKUP_KEEP_*)',
  ],
  accountDisabled: ['access', 'the account of the project is disabled', 'Check its billing'],
  userProjectMissing: [
    'access',
    'the bucket has Requester Pays, which is not supported',
    'Use another bucket',
  ],
};
