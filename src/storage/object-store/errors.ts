import { getErrorCode } from '../../errors.ts';
import { formatServerText } from '../../util/format.ts';
import { WANTS_PASSWORD } from '../../util/http.ts';
import { createRedactor } from '../../util/redact.ts';
import { type Explanation, isStoreError, StoreError } from '../store.ts';
import type { StoreRequest } from './service.ts';

// The explanations that are the same for all services. Advice that names variables is in each service's own table.

export const OBJECT_NOT_FOUND: Explanation = [
  'not-found',
  'it does not exist',
  'Check what is in the bucket',
];
export const CHANGED_WHILE_READ: Explanation = ['changed', 'it changed while it was read', 'Try again'];
export const SERVER_OVERLOADED: Explanation = [
  'unreachable',
  'the server failed or is overloaded',
  'Check the server',
];
export const PROXY_NEEDS_LOGIN: Explanation = [
  'access',
  `the proxy ${WANTS_PASSWORD}`,
  'Add them to the URL in HTTP_PROXY or HTTPS_PROXY, or add the server to NO_PROXY',
];

export const PROXY_ADVICE = 'Check the proxy, or add the server to NO_PROXY';
export const NAME_TAKEN_ADVICE = 'Check which program writes there. Nothing is ever overwritten';

/** Returns the error for a failed request: "could not ACTION TARGET: why. Advice". */
export const requestFailedError = (
  { action, target }: StoreRequest,
  [code, why, advice]: Explanation,
  cause?: unknown,
): StoreError => new StoreError(code, `could not ${action} ${target}: ${why}`, advice, cause);

/** Returns the name that Node or an SDK gives an error, for example `ECONNREFUSED` or `NoSuchBucket`. */
export const getErrorName = (error: Error): string => getErrorCode(error) ?? error.name;

const MAX_DETAIL_LENGTH = 240;
/** Redacts what looks like a secret, such as the ID of a key. Known secrets are redacted where the message is printed. */
const { text: redact } = createRedactor([]);

/** Puts a server's message into one short line. Redacts it first, because half of a secret would not be recognised. */
export const sanitizeDetail = (detail: string): string => formatServerText(redact(detail), MAX_DETAIL_LENGTH);

/** Formats what the server or the system reported, in brackets. */
export function formatErrorDetails(details: readonly string[], attempts: number): string {
  const all = attempts > 1 ? [...details, `tried ${attempts} times`] : details;
  return ` (${all.filter((detail) => detail !== '').join(', ')})`;
}

/** Resolves to undefined if the request fails because the object does not exist. */
export const ignoreNotFound = <T>(request: Promise<T>): Promise<T | undefined> =>
  request.catch((error: unknown) => {
    if (!isStoreError(error, 'not-found')) throw error;
    return undefined;
  });
