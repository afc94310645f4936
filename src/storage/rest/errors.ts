import { Failure, formatError, isBug } from '../../errors.ts';
import { TooManyBytes } from '../../util/bounded.ts';
import { formatBytes } from '../../util/format.ts';
import { adviseOnServiceName, describeProxyFault, type Proxies } from '../../util/http.ts';
import { ADD_CA } from '../../util/trust.ts';
import {
  formatErrorDetails,
  getErrorName,
  PROXY_ADVICE,
  PROXY_NEEDS_LOGIN,
  requestFailedError,
  sanitizeDetail,
  SERVER_OVERLOADED,
} from '../object-store/errors.ts';
import type { StoreRequest } from '../object-store/service.ts';
import type { Explanation, StoreError } from '../store.ts';
import { getAttempts, HttpStatusError } from './requests.ts';

/** Explains the errors of one service. */
export interface ErrorExplainer {
  /** The service's name. */
  readonly service: string;
  /** The variables that decide which server receives the requests. */
  readonly addressVariables: string;
  readonly proxies: Proxies | undefined;
  /** Explains what the service itself refused; undefined for what any web server may respond. */
  explain(request: StoreRequest, refused: HttpStatusError): Explanation | undefined;
}

/**
 * Turns an error of the service or of the network into a `StoreError`. Returns a bug, and what is a `Failure` already,
 * unchanged.
 */
export function toStoreError(explainer: ErrorExplainer, request: StoreRequest, error: unknown): unknown {
  if (!(error instanceof Error) || error instanceof Failure || isBug(error)) return error;
  const fault = describeProxyFault(error, explainer.proxies);
  if (fault !== undefined) return requestFailedError(request, ['unreachable', fault, PROXY_ADVICE], error);
  const [code, why, advice] = explainError(explainer, request, error);
  return requestFailedError(request, [code, `${why}${formatDetails(error)}`, advice], error);
}

function explainError(explainer: ErrorExplainer, request: StoreRequest, error: Error): Explanation {
  if (error instanceof HttpStatusError)
    return explainer.explain(request, error) ?? explainStatus(explainer, error.response.status);
  if (error instanceof TooManyBytes)
    return explainWrongServer(explainer, `its response has more than ${formatBytes(error.maxBytes)}`);
  return explainNetwork(explainer, error);
}

/** Explains a response that cannot be from the service: a web page, or one that lacks a mandatory field. */
function explainWrongServer({ service, addressVariables }: ErrorExplainer, why: string): Explanation {
  return [
    'not-a-store',
    `the server is not ${service}: ${why}`,
    `Check ${addressVariables}, and any proxies in between`,
  ];
}

/** Returns the error for a response that cannot be from the service. */
export const unexpectedResponseError = (
  explainer: ErrorExplainer,
  request: StoreRequest,
  why: string,
): StoreError => requestFailedError(request, explainWrongServer(explainer, why));

/** Explains an error by its status alone: the response may come from a proxy in front of the server. */
function explainStatus(explainer: ErrorExplainer, status: number): Explanation {
  if (status === 407) return PROXY_NEEDS_LOGIN;
  if (status === 413)
    return [
      'too-large',
      'the server, or a proxy in front of it, does not accept a request of this size',
      'Allow requests of 10 MiB there',
    ];
  if (status === 408 || status === 429 || status >= 500) return SERVER_OVERLOADED;
  return explainWrongServer(explainer, 'its error has an unexpected format');
}

/** Explains Node's code for a failed connection. */
function explainNetwork({ addressVariables }: ErrorExplainer, error: Error): Explanation {
  const code = getErrorName(error);
  if (/^(ENOTFOUND|EAI_)/.test(code))
    return [
      'unreachable',
      "the server's host name cannot be resolved",
      adviseOnServiceName(error) ?? `Check ${addressVariables} and DNS`,
    ];
  if (/^CERT_(HAS_EXPIRED|NOT_YET_VALID)$/.test(code))
    return [
      'unreachable',
      "the server's certificate has expired, or is not valid yet",
      "Renew it, or correct this node's clock",
    ];
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return [
      'unreachable',
      "the server's certificate is for a different host name",
      `Check ${addressVariables}`,
    ];
  if (/^(EPROTO|ERR_SSL)/.test(code))
    return [
      'unreachable',
      'the server does not speak TLS',
      `Check http:// and https:// in ${addressVariables}`,
    ];
  if (/CERT|SELF_SIGNED|^INVALID_|^UNABLE_TO_|^ERR_TLS/.test(code))
    return ['unreachable', "the server's certificate is not trusted", ADD_CA];
  return [
    'unreachable',
    'the server could not be reached, or the connection broke',
    `Check the network, firewalls and ${addressVariables}`,
  ];
}

function formatDetails(error: Error): string {
  const details =
    error instanceof HttpStatusError
      ? [`HTTP ${error.response.status}`, error.server.name, error.server.message]
      : [getErrorName(error), formatError(error)];
  return formatErrorDetails(details.map(sanitizeDetail), getAttempts(error));
}
