import type { EnvironmentReader } from '../environment.ts';
import type { CopyVariables } from './copy-environment.ts';
import { findProfileFile, type ProfileTarget, readEndpointVariable, readProfileTarget } from './s3-access.ts';
import type { S3Access, S3CredentialFiles, S3OwnSettings } from './s3-store.ts';

/**
 * Completes the access to a second store in S3. The AWS SDK reads the first store's variables by itself, so it must be given
 * every setting that differs.
 * @param first the access to the first store, if that is in S3 too
 */
export function readCopyS3Access(
  copy: EnvironmentReader,
  { hasOwn, getInherited }: CopyVariables,
  access: S3Access,
  first: S3Access | undefined,
): S3Access {
  const hasOwnFiles = hasOwn('AWS_CONFIG_FILE');
  const hasOwnCredentials = hasOwn('AWS_ACCESS_KEY_ID') || hasOwnFiles;
  const hasOwnEndpoint = hasOwn('AWS_ENDPOINT_URL');
  const hasOwnSts = hasOwn('AWS_ENDPOINT_URL_STS');
  const hasOwnChecksums = hasOwn('AWS_REQUEST_CHECKSUM_CALCULATION');
  if (!hasOwnCredentials && !hasOwnEndpoint && !hasOwnSts && !hasOwnChecksums) return access;
  const hasOwnProfile = hasOwnFiles || (hasOwnCredentials && copy.getRaw('AWS_PROFILE') !== undefined);
  const profile: ProfileTarget = hasOwnProfile ? readProfileTarget(copy) : {};
  const profileEndpoint = hasOwnEndpoint ? undefined : (profile.s3Endpoint ?? profile.endpoint);
  const endpoint = hasOwnCredentials ? (profileEndpoint ?? readEndpointVariable(copy)) : access.endpoint;
  const isElsewhere =
    hasOwnEndpoint || profileEndpoint !== undefined || !isSameS3Server(endpoint, (first ?? access).endpoint);
  const general = copy.getRaw('AWS_ENDPOINT_URL');
  const sts = hasOwnSts
    ? copy.getRaw('AWS_ENDPOINT_URL_STS')
    : (profile.stsEndpoint ??
      findInheritedSts(copy, endpoint, first) ??
      (isElsewhere
        ? findGeneralEndpoint([general, profile.endpoint, getInherited('AWS_ENDPOINT_URL')], endpoint)
        : general));
  return {
    ...access,
    endpoint,
    region: access.region ?? profile.region,
    own: {
      endpoint,
      // An inherited AWS_CA_BUNDLE is for the first store's server, so it must not replace the CAs of another one.
      keepsPublicCas: isElsewhere && !hasOwn('AWS_CA_BUNDLE'),
      ...(hasOwnChecksums && { checksums: parseChecksumMode(copy.read('AWS_REQUEST_CHECKSUM_CALCULATION')) }),
      ...(hasOwnCredentials && { credentials: readCredentialFiles(copy, hasOwnFiles) }),
      ...((hasOwnCredentials || hasOwnSts) && { sts: { endpoint: sts } }),
    },
  };
}

/** Returns AWS_ENDPOINT_URL_STS, unless it belongs to the first store and the copy is on another server. */
function findInheritedSts(
  { getRaw }: EnvironmentReader,
  endpoint: string | undefined,
  first: S3Access | undefined,
): string | undefined {
  const sts = getRaw('AWS_ENDPOINT_URL_STS');
  if (sts === undefined || first === undefined || isSameS3Server(endpoint, first.endpoint)) return sts;
  if (isAws(sts)) return isAws(endpoint) ? sts : undefined;
  // A first store with keys needs no STS, so a separate one must be for the copy.
  return first.keys !== undefined && !isSameS3Server(sts, first.endpoint) ? sts : undefined;
}

/** An endpoint for all services is also the STS, but only if it is the copy's own server. AWS has separate hosts for STS. */
const findGeneralEndpoint = (
  candidates: readonly (string | undefined)[],
  endpoint: string | undefined,
): string | undefined => candidates.find((one) => !isAws(one) && isSameS3Server(one, endpoint));

function readCredentialFiles(copy: EnvironmentReader, hasOwnFiles: boolean): S3CredentialFiles {
  const { getRaw, report, formatName } = copy;
  const [roleArn, webIdentityTokenFile] = [getRaw('AWS_ROLE_ARN'), getRaw('AWS_WEB_IDENTITY_TOKEN_FILE')];
  if (roleArn !== undefined && webIdentityTokenFile === undefined)
    report(
      'AWS_WEB_IDENTITY_TOKEN_FILE',
      `is not set, but ${formatName('AWS_ROLE_ARN')} is; they should be set together`,
    );
  return {
    profile: getRaw('AWS_PROFILE'),
    ...(hasOwnFiles && {
      filepath: findProfileFile(copy, 'AWS_SHARED_CREDENTIALS_FILE'),
      configFilepath: findProfileFile(copy, 'AWS_CONFIG_FILE'),
    }),
    roleArn,
    webIdentityTokenFile,
  };
}

const parseChecksumMode = (mode = ''): S3OwnSettings['checksums'] =>
  mode.toUpperCase() === 'WHEN_REQUIRED' ? 'WHEN_REQUIRED' : 'WHEN_SUPPORTED';

/** Returns whether an endpoint belongs to AWS. Undefined stands for the SDK's default endpoint. */
export const isAws = (endpoint: string | undefined): boolean =>
  endpoint === undefined ||
  /\.(?:amazonaws\.com(?:\.cn)?|api\.aws)$/.test(URL.parse(endpoint)?.hostname ?? '');

/** Returns whether two endpoints accept the same credentials: they have one host and port, or both belong to AWS. */
export const isSameS3Server = (one: string | undefined, other: string | undefined): boolean =>
  isAws(one) ? isAws(other) : URL.parse(one ?? '')?.host === URL.parse(other ?? '')?.host;
