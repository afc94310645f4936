import { statSync } from 'node:fs';
import { join } from 'node:path';
import { warnAboutValidity } from '../certificates.ts';
import type { EnvironmentReader } from '../environment.ts';
import { readProfiles } from '../files.ts';
import { formatValue } from '../secrets.ts';
import { readProxies } from '../sinks.ts';
import type { VariableName } from '../variables.ts';
import type { S3Access, S3Keys } from './s3-store.ts';
import { refuseUnsupportedCredentials } from './unsupported-credentials.ts';

/**
 * Reads and checks the variables of the AWS SDK. The SDK would report their problems later, one at a time, and without
 * the variable's name.
 */
export function readS3Access(env: EnvironmentReader): S3Access {
  const { read } = env;
  checkKeys(env);
  checkWebIdentity(env);
  checkProfile(env);
  const bundle = read('AWS_CA_BUNDLE');
  if (bundle !== undefined) warnAboutValidity(env, 'AWS_CA_BUNDLE', bundle.certificates);
  for (const variable of URLS) checkUrl(env, variable);
  read('AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE');
  read('AWS_REQUEST_CHECKSUM_CALCULATION');
  read('AWS_RESPONSE_CHECKSUM_VALIDATION');
  read('AWS_DEFAULTS_MODE');
  const sources = findCredentialSources(env);
  const hasProfiles = PROFILE_VARIABLES.some((variable) => readProfileFile(env, variable) !== '');
  if (sources.credentialVariables.length === 0 && !hasProfiles) refuseUnsupportedCredentials(env, 's3');
  const profile = readProfileTarget(env);
  return {
    endpoint: readEndpointVariable(env) ?? profile.s3Endpoint ?? profile.endpoint,
    region: read('AWS_REGION') ?? read('AWS_DEFAULT_REGION'),
    ca: bundle?.pem.toString('latin1'),
    proxies: readProxies(env),
    keys: readKeys(env),
    ...sources,
  };
}

export const readEndpointVariable = ({ getRaw }: EnvironmentReader): string | undefined =>
  getRaw('AWS_ENDPOINT_URL_S3') ?? getRaw('AWS_ENDPOINT_URL');

const URLS = [
  'AWS_ENDPOINT_URL_S3',
  'AWS_ENDPOINT_URL',
  'AWS_ENDPOINT_URL_STS',
  'AWS_CONTAINER_CREDENTIALS_FULL_URI',
] as const;

const SOURCES = ['AWS_ACCESS_KEY_ID', 'AWS_PROFILE', 'AWS_WEB_IDENTITY_TOKEN_FILE'] as const;
const REMOTE_SOURCES = [
  'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI',
  'AWS_CONTAINER_CREDENTIALS_FULL_URI',
] as const;

/** Finds where the SDK will search for credentials. */
function findCredentialSources({
  getRaw,
}: EnvironmentReader): Pick<S3Access, 'credentialVariables' | 'credentialsFrom' | 'remoteCredentials'> {
  const isGiven = (variable: VariableName): boolean => getRaw(variable) !== undefined;
  const credentialVariables = [...SOURCES, ...REMOTE_SOURCES].filter(isGiven);
  const noInstance = !['false', undefined].includes(getRaw('AWS_EC2_METADATA_DISABLED'));
  const remoteCredentials = REMOTE_SOURCES.some(isGiven) || (credentialVariables.length === 0 && !noInstance);
  const credentialsFrom = credentialVariables[0] ?? 'the default profile, or the role of this machine';
  return { credentialVariables, credentialsFrom, remoteCredentials };
}

/** Reads the keys, and warns if a profile is set, too. */
function readKeys({ getRaw, warn, formatName }: EnvironmentReader): S3Keys | undefined {
  const [accessKeyId, secretAccessKey] = [getRaw('AWS_ACCESS_KEY_ID'), getRaw('AWS_SECRET_ACCESS_KEY')];
  if (accessKeyId === undefined || secretAccessKey === undefined) return undefined;
  if (getRaw('AWS_PROFILE') !== undefined) {
    warn(
      `the credentials for the bucket are those in ${formatName('AWS_ACCESS_KEY_ID')}, not those of ${formatName('AWS_PROFILE')}, as with the aws command; ` +
        'unset the one that is not needed',
    );
  }
  const sessionToken = getRaw('AWS_SESSION_TOKEN');
  return { accessKeyId, secretAccessKey, ...(sessionToken !== undefined && { sessionToken }) };
}

const NOT_SHOWN = 'is (not shown); it';

/** The keys go into HTTP headers, and the error for a line break there names no variable. */
function checkKeys({ getRaw, report, formatName }: EnvironmentReader): void {
  for (const [one, other] of [
    ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'],
    ['AWS_SECRET_ACCESS_KEY', 'AWS_ACCESS_KEY_ID'],
  ] as const) {
    if (getRaw(one) !== undefined || getRaw(other) === undefined) continue;
    report(one, `is not set, but ${formatName(other)} is; they should be set together`);
  }
  for (const variable of ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN'] as const) {
    const value = getRaw(variable);
    if (value === undefined || /^[\x21-\x7e]+$/.test(value)) continue;
    report(
      variable,
      `${NOT_SHOWN} should be one word, but has a line break, a space or another invalid character (a Secret made ` +
        'with echo ends in a line break: use printf, or kubectl create secret --from-literal)',
    );
  }
}

function checkWebIdentity({ getRaw, read, report, formatName }: EnvironmentReader): void {
  if (read('AWS_WEB_IDENTITY_TOKEN_FILE') === undefined) return;
  if (getRaw('AWS_ROLE_ARN') === undefined) {
    report(
      'AWS_ROLE_ARN',
      `is not set, but ${formatName('AWS_WEB_IDENTITY_TOKEN_FILE')} is; they should be set together`,
    );
  }
  read('AWS_ROLE_ARN');
}

/** The URL is never shown: if a part of it is missing, a password may be anywhere. */
function checkUrl({ getRaw, report, formatName }: EnvironmentReader, variable: (typeof URLS)[number]): void {
  const text = getRaw(variable);
  if (text === undefined) return;
  const url = /^https?:\/\/[^/]/i.test(text) ? URL.parse(text) : null;
  if (url === null || /\s/.test(text)) {
    return report(variable, `${NOT_SHOWN} should be a URL that begins with http:// or https://`);
  }
  if (url.username !== '' || url.password !== '') {
    report(
      variable,
      `${NOT_SHOWN} should not contain a user name or a password: credentials belong in ${formatName('AWS_ACCESS_KEY_ID')} and ${formatName('AWS_SECRET_ACCESS_KEY')}`,
    );
  }
}

/**
 * Checks that the profile in AWS_PROFILE exists. The SDK ignores a file that it cannot read and a profile that is in no
 * file, and then only reports that it has no credentials.
 */
function checkProfile(env: EnvironmentReader): void {
  const { formatName } = env;
  const before = env.problems.length;
  const contents = PROFILE_VARIABLES.map((variable) => {
    const text = readProfileFile(env, variable);
    checkTokenFiles(env, variable, text);
    return text;
  });
  const profile = env.read('AWS_PROFILE');
  if (profile === undefined || env.problems.length > before) return;
  if (contents.some((text) => listProfileNames(text).includes(profile))) return;
  env.report(
    'AWS_PROFILE',
    `is ${formatValue('public', profile)}; it should be a profile in the file of ${formatName('AWS_CONFIG_FILE')} or ${formatName('AWS_SHARED_CREDENTIALS_FILE')}, but no such profile exists`,
  );
}

const listProfileNames = (text: string): string[] =>
  Array.from(text.matchAll(/^\s*\[\s*(?:profile\s+)?["']?([^\]"']+?)["']?\s*\]/gm), ([, name = '']) => name);

/**
 * Refuses token files that are pipes, for example: the SDK would wait for the other end, and no signal could end the
 * process. A missing file is allowed, because its profile may not be used.
 */
function checkTokenFiles({ report }: EnvironmentReader, variable: ProfileVariable, text: string): void {
  for (const [, path = ''] of text.matchAll(/^[^\S\n]*web_identity_token_file[^\S\n]*=[^\S\n]*(.*\S)/gm)) {
    if (!isOtherThanFile(path)) continue;
    report(variable, `specifies the web_identity_token_file ${path}; it should be a regular file`);
  }
}

function isOtherThanFile(path: string): boolean {
  try {
    return !statSync(path).isFile();
  } catch {
    return false;
  }
}

const PROFILE_VARIABLES = ['AWS_CONFIG_FILE', 'AWS_SHARED_CREDENTIALS_FILE'] as const;
type ProfileVariable = (typeof PROFILE_VARIABLES)[number];

/** Returns the path in the variable, or that of its default file in `~/.aws`. */
export function findProfileFile({ getRaw }: EnvironmentReader, variable: ProfileVariable): string {
  const home = getRaw('HOME');
  const name = variable === 'AWS_CONFIG_FILE' ? 'config' : 'credentials';
  return getRaw(variable) ?? (home === undefined ? '/dev/null' : join(home, '.aws', name));
}

/** A file in `~/.aws` is optional, so one that cannot be read counts as empty. */
function readProfileFile(env: EnvironmentReader, variable: ProfileVariable): string {
  if (env.getRaw(variable) !== undefined) return env.read(variable) ?? '';
  try {
    return readProfiles(findProfileFile(env, variable));
  } catch {
    return '';
  }
}

/** Where an AWS profile sends requests. */
export interface ProfileTarget {
  readonly region?: string | undefined;
  /** `endpoint_url`, for all services. */
  readonly endpoint?: string | undefined;
  /** The endpoints for S3 and STS, from the profile's `services` section. */
  readonly s3Endpoint?: string | undefined;
  readonly stsEndpoint?: string | undefined;
}

/** Reads the profile in AWS_PROFILE, or the default one. */
export function readProfileTarget(env: EnvironmentReader): ProfileTarget {
  const name = env.getRaw('AWS_PROFILE') ?? 'default';
  const config = readProfileFile(env, 'AWS_CONFIG_FILE');
  const profile = {
    ...(name === 'default' && parseSection(config, name)),
    ...parseSection(config, `profile ${name}`),
    ...parseSection(readProfileFile(env, 'AWS_SHARED_CREDENTIALS_FILE'), name),
  };
  const services = parseSection(config, `services ${profile['services'] ?? ''}`);
  return {
    region: profile['region'],
    endpoint: profile['endpoint_url'],
    s3Endpoint: services['s3.endpoint_url'],
    stsEndpoint: services['sts.endpoint_url'],
  };
}

/** Returns the settings of one section of an INI file. An indented setting below `s3 =` gets the prefix `s3.`. */
function parseSection(text: string, wanted: string): Record<string, string> {
  const settings: Record<string, string> = {};
  let [section, prefix] = ['', ''];
  for (const line of text.split('\n').map((one) => one.replace(/(?:^|\s)[;#].*/s, '').trimEnd())) {
    const header = /^\s*\[(.*)\]$/.exec(line)?.[1];
    if (header !== undefined) [section, prefix] = [header.replaceAll(/["']/g, '').trim(), ''];
    const [, indent, key, value] = /^(\s*)(\w+)\s*=\s*(.*)$/.exec(line) ?? [];
    if (section !== wanted || key === undefined || value === undefined) continue;
    if (value === '') prefix = `${key}.`;
    else settings[indent === '' ? key : `${prefix}${key}`] = value;
  }
  return settings;
}
