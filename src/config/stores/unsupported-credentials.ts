import type { EnvironmentReader } from '../environment.ts';
import type { NameFormatter } from './parsers.ts';
import { toCopyVariableName } from '../variables.ts';

/** Describes what to set instead of an unsupported variable. */
type Alternative = (formatName: NameFormatter) => string;

const AWS_KEYS: Alternative = (name) => `${name('AWS_ACCESS_KEY_ID')} and ${name('AWS_SECRET_ACCESS_KEY')}`;
const GOOGLE_FILE: Alternative = (name) =>
  `${name('GOOGLE_APPLICATION_CREDENTIALS')}, the path of a file with credentials`;
const AZURE_KEY: Alternative = (name) => name('AZURE_STORAGE_KEY');
const AZURE_APPLICATION: Alternative = (name) =>
  `${name('AZURE_CLIENT_SECRET')} or ${name('AZURE_CLIENT_CERTIFICATE_PATH')}`;

/** Variables from which other tools take credentials, and what to set instead. */
const UNSUPPORTED = {
  s3: { AWS_ACCESS_KEY: AWS_KEYS, AWS_SECRET_KEY: AWS_KEYS },
  gcs: {
    CLOUDSDK_AUTH_ACCESS_TOKEN: GOOGLE_FILE,
    CLOUDSDK_AUTH_ACCESS_TOKEN_FILE: GOOGLE_FILE,
    CLOUDSDK_AUTH_CREDENTIAL_FILE_OVERRIDE: GOOGLE_FILE,
    CLOUDSDK_AUTH_IMPERSONATE_SERVICE_ACCOUNT: GOOGLE_FILE,
    GOOGLE_ACCESS_TOKEN: GOOGLE_FILE,
    GOOGLE_APPLICATION_CREDENTIALS_JSON: GOOGLE_FILE,
    GOOGLE_CREDENTIALS: GOOGLE_FILE,
    GOOGLE_IMPERSONATE_SERVICE_ACCOUNT: GOOGLE_FILE,
    GOOGLE_OAUTH_ACCESS_TOKEN: GOOGLE_FILE,
  },
  azure: {
    AZURE_ACCOUNT_KEY: AZURE_KEY,
    AZURE_ACCOUNT_SAS: (name) => name('AZURE_STORAGE_SAS_TOKEN'),
    AZURE_CLIENT_CERTIFICATE: (name) => name('AZURE_CLIENT_CERTIFICATE_PATH'),
    AZURE_PASSWORD: AZURE_APPLICATION,
    AZURE_STORAGE_ACCESS_KEY: AZURE_KEY,
    AZURE_STORAGE_ACCOUNT_KEY: AZURE_KEY,
    AZURE_USERNAME: AZURE_APPLICATION,
    // The managed identities of App Service, Azure Arc and Cloud Shell.
    IDENTITY_ENDPOINT: AZURE_APPLICATION,
    MSI_ENDPOINT: AZURE_APPLICATION,
  },
} satisfies Record<string, Record<string, Alternative>>;

type Cloud = keyof typeof UNSUPPORTED;

/** Refuses credentials that would be ignored. Call it before falling back to the identity of the machine. */
export function refuseUnsupportedCredentials(
  { names, report, formatName }: EnvironmentReader,
  cloud: Cloud,
): void {
  for (const [variable, instead] of Object.entries(UNSUPPORTED[cloud]))
    if (names.includes(variable))
      report(variable, `is not supported; unset it, or set ${instead(formatName)}`);
}

/** Refuses such credentials for the second store, which would otherwise use those of the first store. */
export function refuseUnsupportedCopyCredentials({ names, report }: EnvironmentReader, cloud: Cloud): void {
  for (const [variable, instead] of Object.entries(UNSUPPORTED[cloud])) {
    if (!names.includes(toCopyVariableName(variable))) continue;
    report(toCopyVariableName(variable), `is not supported; unset it, or set ${instead(toCopyVariableName)}`);
  }
}
