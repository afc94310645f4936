import type { S3Client } from '@aws-sdk/client-s3';
import type * as Sts from '@aws-sdk/nested-clients/sts';

interface StsOptions {
  /** For the SDK's other clients, such as SSO. */
  readonly clientConfig: { readonly ignoreConfiguredEndpointUrls: boolean };
  readonly roleAssumer: ReturnType<typeof Sts.getDefaultRoleAssumer>;
  readonly roleAssumerWithWebIdentity: ReturnType<typeof Sts.getDefaultRoleAssumerWithWebIdentity>;
}

const load = () => import('@aws-sdk/nested-clients/sts');

/**
 * Returns the options that make the SDK's credential providers use one STS, whatever the environment names. `clientConfig`
 * alone is not enough: the SDK drops it for a profile with `web_identity_token_file`.
 * @param endpoint undefined for the STS of AWS
 */
export function pinSts({ config }: S3Client, endpoint: string | undefined): StsOptions {
  const clientConfig = { ignoreConfiguredEndpointUrls: true };
  const options = {
    ...clientConfig,
    ...(endpoint !== undefined && { endpoint, useFipsEndpoint: false, useDualstackEndpoint: false }),
    parentClientConfig: { ...config },
  };
  return {
    clientConfig,
    roleAssumer: async (source, request) => (await load()).getDefaultRoleAssumer(options)(source, request),
    roleAssumerWithWebIdentity: async (request) =>
      (await load()).getDefaultRoleAssumerWithWebIdentity(options)(request),
  };
}
