import type { S3Client } from '@aws-sdk/client-s3';
import type * as Sts from '@aws-sdk/nested-clients/sts';
import type { S3CredentialFiles, S3StoreConfig } from '../../config/stores/s3-store.ts';
import { Failure, isBug } from '../../errors.ts';
import { retry, withTimeout } from '../../util/async.ts';
import { TooManyBytes } from '../../util/bounded.ts';
import { formatBytes } from '../../util/format.ts';
import { describeProxyFault, isConnectError } from '../../util/http.ts';
import { createRedactor } from '../../util/redact.ts';
import { getErrorName, PROXY_ADVICE, SERVER_OVERLOADED } from '../object-store/errors.ts';
import { type Explanation, StoreError } from '../store.ts';
import { explainErrorName } from './error-names.ts';
import { formatS3Details, getHttpStatus, ProxyFault } from './errors.ts';

type Access = S3StoreConfig['access'];

/** The timeout for all attempts together. A request to the bucket may take ten times as long. */
const CREDENTIALS_TIMEOUT_MS = 60_000;
/** The SDK gives up on STS and the metadata service within a second. These pauses take 5 s, about as long as the bucket's. */
const RETRY_POLICY = { attempts: Infinity, timeoutMs: 5000, pauseMs: 250, maxPauseMs: 1000 };

/**
 * Checks region and credentials before each request of a client, so that what is wrong with them is not reported as a
 * fault of the bucket. The SDK caches both. Errors of the request lose their secrets, and those that a
 * proxy caused become a `ProxyFault`.
 */
export function addCredentialCheck(client: S3Client, access: Access): void {
  const { config } = client;
  const { keys, own } = access ?? {};
  // The SDK would prefer AWS_PROFILE. The aws command does not (`create_credential_resolver` in botocore/credentials.py).
  if (keys !== undefined) config.credentials = () => Promise.resolve(keys);
  else if (own?.sts !== undefined)
    config.credentials = config.credentialDefaultProvider({
      ...(own.credentials && toProviderOptions(own.credentials)),
      ...pinSts(client, own.sts.endpoint),
      parentClientConfig: config, // STS is called in its region and through its proxies
      logger: SILENT,
    });
  client.middlewareStack.add(
    (next) => async (args) => {
      await checkRegion(() => config.region());
      const credentials = await readCredentials(() => config.credentials(), access);
      try {
        return await next(args);
      } catch (error) {
        const fault = describeProxyFault(error, access?.proxies);
        if (fault !== undefined) throw new ProxyFault(fault, { cause: error });
        throw redactError(error, credentials);
      }
    },
    // Outside of the SDK's own retries.
    { step: 'initialize', priority: 'high', name: 'checkCredentials' },
  );
}

interface StsOptions {
  /** For the SDK's other clients, such as SSO. */
  readonly clientConfig: { readonly ignoreConfiguredEndpointUrls: boolean };
  readonly roleAssumer: ReturnType<typeof Sts.getDefaultRoleAssumer>;
  readonly roleAssumerWithWebIdentity: ReturnType<typeof Sts.getDefaultRoleAssumerWithWebIdentity>;
}

const loadSts = () => import('@aws-sdk/nested-clients/sts');

/**
 * Returns the options that make the SDK's credential providers use one STS, whatever the environment names. `clientConfig`
 * alone is not enough: the SDK drops it for a profile with `web_identity_token_file`.
 * @param endpoint undefined for the STS of AWS
 */
function pinSts({ config }: S3Client, endpoint: string | undefined): StsOptions {
  const clientConfig = { ignoreConfiguredEndpointUrls: true };
  const options = {
    ...clientConfig,
    ...(endpoint !== undefined && { endpoint, useFipsEndpoint: false, useDualstackEndpoint: false }),
    parentClientConfig: { ...config },
  };
  return {
    clientConfig,
    roleAssumer: async (source, request) => (await loadSts()).getDefaultRoleAssumer(options)(source, request),
    roleAssumerWithWebIdentity: async (request) =>
      (await loadSts()).getDefaultRoleAssumerWithWebIdentity(options)(request),
  };
}

const ignore = (): void => undefined;
/** The SDK would warn that the first store has a key and the second one a profile. */
const SILENT = { trace: ignore, debug: ignore, info: ignore, warn: ignore, error: ignore };

/**
 * Tells the SDK where the credentials of a second store are. With a profile it reads no variable, because those are of the
 * first store; so a role gets the name of one that does not exist.
 */
const toProviderOptions = (files: S3CredentialFiles): S3CredentialFiles => ({
  ...files,
  // Without a value, the SDK would use the first store's token if the profile has no credentials.
  webIdentityTokenFile: files.webIdentityTokenFile ?? '',
  profile: files.profile ?? (files.roleArn === undefined ? 'default' : 'none of the profiles'),
});

async function checkRegion(read: () => Promise<string>): Promise<void> {
  try {
    await read();
  } catch (error) {
    throw new Failure(
      'configuration',
      'config-invalid',
      'no region is set for the bucket. Set AWS_REGION: most servers other than AWS accept us-east-1',
      { cause: error },
    );
  }
}

async function readCredentials<T>(read: () => Promise<T>, access: Access): Promise<T> {
  // The SDK does not report why the metadata service returned no credentials. It retries an agent in the pod by itself.
  const usesMetadata = access?.remoteCredentials === true && access.credentialVariables.length === 0;
  const shouldRetry = (error: Error): boolean =>
    isConnectError(error) || (usesMetadata && error.name === 'CredentialsProviderError');
  try {
    return await withTimeout(CREDENTIALS_TIMEOUT_MS, credentialsTimeoutError, (signal) =>
      retry(read, { ...RETRY_POLICY, shouldRetry, signal }),
    );
  } catch (error) {
    throw toCredentialsError(error, access);
  }
}

const credentialsTimeoutError = (): StoreError =>
  unreachableError(`no response within ${CREDENTIALS_TIMEOUT_MS / 1000} s`, CHECK_PROVIDER);

interface Secrets {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string | undefined;
}

/** Redacts the credentials from the server's error. Those of a file or a role are known only here. */
function redactError(error: unknown, { accessKeyId, secretAccessKey, sessionToken }: Secrets): unknown {
  if (!(error instanceof Error)) return error;
  const { text } = createRedactor([accessKeyId, secretAccessKey, sessionToken ?? '']);
  // In place, because others check its class and fields; and only if needed, because some errors are read-only.
  for (const field of ['message', 'name'] as const) {
    const redacted = text(error[field]);
    if (redacted !== error[field]) error[field] = redacted;
  }
  return error;
}

const PROBLEM = 'could not get credentials for the bucket';

/** The SDK does not report which provider it used. */
const CHECK_PROVIDER =
  'Check that the credentials server is reachable: STS, an agent in the pod, or the metadata service of this machine';

/**
 * Turns an error of the SDK's credential providers into a `Failure`: of the configuration if no server was involved, of the
 * store otherwise.
 */
function toCredentialsError(error: unknown, access: Access): unknown {
  if (!(error instanceof Error) || error instanceof Failure || isBug(error)) return error;
  const fault = describeProxyFault(error, access?.proxies);
  if (fault !== undefined) return unreachableError(fault, PROXY_ADVICE, error);
  if (error instanceof TooManyBytes) {
    const why = `the response has more than ${formatBytes(error.maxBytes)}`;
    return unreachableError(why, CHECK_PROVIDER, error);
  }
  const name = getErrorName(error);
  if (name === 'CredentialsProviderError') return noCredentialsError(error, access);
  if ('syscall' in error && error.syscall === 'open') {
    const why = 'a file specified in AWS_WEB_IDENTITY_TOKEN_FILE or the AWS configuration cannot be read';
    const message = `${PROBLEM}: ${why}${formatS3Details(error)}. Check whether it is mounted`;
    return new Failure('configuration', 'store-credentials-missing', message, { cause: error });
  }
  const [code, why, advice] = STS_ERRORS[name.replace(/Exception$/, '')] ?? explainStatus(error);
  return new StoreError(code, `${PROBLEM}: ${why}${formatS3Details(error)}`, advice, error);
}

const unreachableError = (why: string, advice: string, cause?: Error): StoreError =>
  new StoreError('unreachable', `${PROBLEM}: ${why}`, advice, cause);

function noCredentialsError(error: Error, access: Access): Failure {
  const variables = access?.credentialVariables ?? [];
  const onlyVariables = access !== undefined && !access.remoteCredentials;
  const metadata = onlyVariables ? '' : ', and the metadata service of this machine returned none';
  const why =
    variables.length > 0
      ? `, although ${variables.join(', ')} is set`
      : `: no variable for them is set${metadata}`;
  const problem = `no credentials were found for the bucket${why}${formatS3Details(error)}`;
  const advice =
    'Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give the pod a role (AWS_WEB_IDENTITY_TOKEN_FILE and ' +
    'AWS_ROLE_ARN). In the chart: backup.s3.existingSecret or serviceAccount.annotations';
  if (onlyVariables)
    return new Failure('configuration', 'store-credentials-missing', `${problem}. ${advice}`, {
      cause: error,
    });
  return new NoCredentialsError('access', problem, advice, error);
}

/** No server provided credentials, so the store has not refused any. */
class NoCredentialsError extends StoreError {
  override readonly errorCode = 'store-credentials-missing';
}

const CHECK_TRUST =
  "Check the role's trust policy: it has to allow this service account (issuer, subject, audience)";

/** The errors of STS by name, without the ending `Exception` that some have. */
const STS_ERRORS: Record<string, Explanation> = {
  AccessDenied: ['access', 'STS does not allow this token to use the role in AWS_ROLE_ARN', CHECK_TRUST],
  InvalidIdentityToken: [
    'access',
    'STS does not accept the token in AWS_WEB_IDENTITY_TOKEN_FILE',
    "Check the token's audience, and that the cluster's issuer is an identity provider of the AWS account",
  ],
  ExpiredToken: [
    'access',
    'the token in AWS_WEB_IDENTITY_TOKEN_FILE, or the session for STS, has expired',
    'Mount a projected token, which kubelet renews, and check the clock of this node',
  ],
  IDPRejectedClaim: [
    'access',
    'the identity provider rejects the token in AWS_WEB_IDENTITY_TOKEN_FILE',
    CHECK_TRUST,
  ],
  IDPCommunicationError: [
    'unreachable',
    "STS cannot reach the cluster's identity provider",
    'Check whether its issuer can be reached from AWS',
  ],
  RegionDisabled: ['access', 'STS is not active in this region', 'Activate it there, or correct AWS_REGION'],
};

function explainStatus(error: Error): Explanation {
  const status = getHttpStatus(error);
  if (status === undefined || status === 429 || status >= 500) {
    const [, why] = explainErrorName(getErrorName(error)) ?? SERVER_OVERLOADED;
    return ['unreachable', why, CHECK_PROVIDER];
  }
  return ['access', 'the request was refused', 'Check AWS_ROLE_ARN, AWS_PROFILE and what the role allows'];
}
