import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { formatError } from '../../errors.ts';
import type { EnvironmentReader } from '../environment.ts';
import { readProxies } from '../sinks.ts';
import { type GcsAccess, type GoogleKey, readGoogleKey } from './gcs-store.ts';
import { refuseUnsupportedCredentials } from './unsupported-credentials.ts';

const ENDPOINT = 'https://storage.googleapis.com';

/**
 * Reads how to reach Google Cloud Storage, in the order of Google's own tools: an emulator, a file with credentials, the
 * identity of the pod or of the machine. https://cloud.google.com/docs/authentication/application-default-credentials
 */
export function readGcsAccess(env: EnvironmentReader): GcsAccess {
  const emulator = env.read('STORAGE_EMULATOR_HOST');
  const proxies = readProxies(env);
  if (emulator !== undefined) {
    return {
      endpoint: emulator,
      credentials: { kind: 'none' },
      credentialsFrom: 'STORAGE_EMULATOR_HOST',
      proxies,
    };
  }
  return { endpoint: ENDPOINT, ...readCredentials(env), proxies };
}

function readCredentials(env: EnvironmentReader): Pick<GcsAccess, 'credentials' | 'credentialsFrom'> {
  const { read, getRaw } = env;
  const variable = 'GOOGLE_APPLICATION_CREDENTIALS';
  const key = read(variable);
  if (key !== undefined) return { credentials: { kind: 'key', key }, credentialsFrom: variable };
  // A file that cannot be read is reported. The identity of the machine is not used in its place.
  if (getRaw(variable) !== undefined) return { credentials: { kind: 'none' }, credentialsFrom: variable };
  const own = readGcloudKey(env);
  if (own !== undefined) {
    return {
      credentials: { kind: 'key', key: own },
      credentialsFrom: 'what gcloud auth application-default login wrote',
    };
  }
  refuseUnsupportedCredentials(env, 'gcs');
  return {
    credentials: { kind: 'metadata', host: read('GCE_METADATA_HOST') },
    credentialsFrom: 'the identity of this pod or machine',
  };
}

/** Reads what `gcloud auth application-default login` wrote. The file is optional, but one that exists must be usable. */
function readGcloudKey({ read, report, formatName }: EnvironmentReader): GoogleKey | undefined {
  const [own, home] = [read('CLOUDSDK_CONFIG'), read('HOME')];
  const directory = own ?? (home && join(home, '.config/gcloud'));
  const path = directory && join(directory, 'application_default_credentials.json');
  if (path === undefined || !existsSync(path)) return undefined;
  try {
    return readGoogleKey(path);
  } catch (error) {
    const variable = own === undefined ? 'HOME' : 'CLOUDSDK_CONFIG';
    report(
      variable,
      `has gcloud's login in ${path}; it ${formatError(error)}. Log in again, or set ${formatName('GOOGLE_APPLICATION_CREDENTIALS')}`,
    );
    return undefined;
  }
}
