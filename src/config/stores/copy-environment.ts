import { listMessages } from '../../errors.ts';
import { createEnvironmentReader, type Environment, type EnvironmentReader } from '../environment.ts';
import type { NameFormatter } from './parsers.ts';
import { toCopyVariableName, type VariableName } from '../variables.ts';

/** Variables that belong together: if one of them is set for the copy, none of the first store's counts for it. */
interface VariableSet {
  readonly names: readonly VariableName[];
  /** Further variables of the first store that the copy then ignores. */
  readonly replaces?: readonly VariableName[];
}

const AWS_KEYS = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY', 'AWS_SESSION_TOKEN'] as const;
const AWS_ROLE = ['AWS_ROLE_ARN', 'AWS_WEB_IDENTITY_TOKEN_FILE'] as const;
const AWS_CONTAINER = [
  'AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE',
  'AWS_CONTAINER_CREDENTIALS_FULL_URI',
  'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI',
] as const;
const AZURE_SECRETS = [
  'AZURE_STORAGE_CONNECTION_STRING',
  'AZURE_STORAGE_KEY',
  'AZURE_STORAGE_SAS_TOKEN',
] as const;
const AZURE_CERTIFICATE = [
  'AZURE_CLIENT_CERTIFICATE_PATH',
  'AZURE_CLIENT_CERTIFICATE_PASSWORD',
  'AZURE_CLIENT_SEND_CERTIFICATE_CHAIN',
] as const;
const AZURE_WORKLOAD = ['AZURE_FEDERATED_TOKEN_FILE', 'AZURE_TENANT_ID'] as const;

/** Every variable that can be set for the copy alone. */
const SETS: readonly VariableSet[] = [
  { names: ['BACKUP_STORE'] },
  { names: ['BACKUP_TIMEOUT'] },
  {
    names: [
      'BACKUP_KEEP_LAST',
      'BACKUP_KEEP_HOURLY',
      'BACKUP_KEEP_DAILY',
      'BACKUP_KEEP_WEEKLY',
      'BACKUP_KEEP_MONTHLY',
    ],
  },
  { names: [...AWS_KEYS, ...AWS_ROLE, 'AWS_PROFILE'], replaces: AWS_CONTAINER },
  {
    names: ['AWS_CONFIG_FILE', 'AWS_SHARED_CREDENTIALS_FILE'],
    replaces: [...AWS_KEYS, ...AWS_ROLE, ...AWS_CONTAINER, 'AWS_PROFILE'],
  },
  { names: ['AWS_ENDPOINT_URL', 'AWS_ENDPOINT_URL_S3'] },
  { names: ['AWS_ENDPOINT_URL_STS'] },
  { names: ['AWS_REGION', 'AWS_DEFAULT_REGION'] },
  { names: ['AWS_CA_BUNDLE'] },
  { names: ['AWS_REQUEST_CHECKSUM_CALCULATION'] },
  { names: ['GOOGLE_APPLICATION_CREDENTIALS', 'STORAGE_EMULATOR_HOST', 'GCE_METADATA_HOST'] },
  { names: ['AZURE_STORAGE_ACCOUNT', 'AZURE_STORAGE_SERVICE_ENDPOINT', ...AZURE_SECRETS] },
  {
    names: ['AZURE_CLIENT_ID', 'AZURE_CLIENT_SECRET', ...AZURE_CERTIFICATE, ...AZURE_WORKLOAD],
    replaces: AZURE_SECRETS,
  },
  { names: ['AZURE_AUTHORITY_HOST'] },
  { names: ['AZURE_POD_IDENTITY_AUTHORITY_HOST'] },
];

const NAMES = SETS.flatMap(({ names }) => names);

/** Returns whether this variable sets another one for the copy alone: `BACKUP_COPY_AWS_REGION`, for example. */
export const isForCopy = (variable: string): boolean =>
  NAMES.some((name) => toCopyVariableName(name) === variable);

/** What the copy's own variables change. */
export interface CopyVariables {
  /** Whether the copy has a value of its own for this variable, or for one that belongs to it. */
  readonly hasOwn: (name: VariableName) => boolean;
  /** Returns the first store's value of a variable. */
  readonly getInherited: (name: VariableName) => string | undefined;
  /** Puts the names of the copy's own variables into a message from `src/storage`, which knows only the plain names. */
  readonly withCopyNames: (message: string) => string;
}

/**
 * Reads variables as the second store sees them: what `BACKUP_COPY_` sets for the copy alone has its plain name there. So
 * whatever reads the first store's variables reads those of the copy, too. Problems are reported by the names that were given.
 */
export function readForCopy<T>(
  env: EnvironmentReader,
  read: (copy: EnvironmentReader, variables: CopyVariables) => T,
): T {
  const { environment, formatName, ...variables } = createCopyEnvironment(env.environment);
  const copy = createEnvironmentReader(environment, formatName);
  const value = read(copy, variables);
  for (const { variable, message } of copy.problems) {
    // Both stores can have the same problem with a variable that counts for both.
    const isKnown = env.problems.some((one) => one.variable === variable && one.message === message);
    if (!isKnown) env.problems.push({ variable, message });
  }
  const warnings = copy.warnings.filter(({ message }) => !listMessages(env.warnings).includes(message));
  for (const warning of warnings) env.warn(warning);
  return value;
}

function createCopyEnvironment(
  env: Environment,
): CopyVariables & { environment: Environment; formatName: NameFormatter } {
  const isSet = (name: VariableName): boolean => (env[toCopyVariableName(name)] ?? '') !== '';
  const own = SETS.filter(({ names }) => names.some(isSet));
  const replaced = new Set<string>(own.flatMap(({ names, replaces = [] }) => [...names, ...replaces]));
  // AKS gives a pod one token, which it can exchange for that of each identity that trusts it.
  if (
    env['AZURE_FEDERATED_TOKEN_FILE'] &&
    !isSet('AZURE_CLIENT_SECRET') &&
    !isSet('AZURE_CLIENT_CERTIFICATE_PATH')
  )
    for (const name of AZURE_WORKLOAD) replaced.delete(name);
  const shared = Object.entries(env).filter(([name]) => !replaced.has(name));
  const set = NAMES.filter(isSet).map((name) => [name, env[toCopyVariableName(name)]] as const);
  const hasOwn = (name: string): boolean => own.some(({ names }) => names.some((one) => one === name));
  const formatName: NameFormatter = (name) => (hasOwn(name) ? toCopyVariableName(name) : name);
  return {
    formatName,
    environment: Object.fromEntries([...shared, ...set]),
    hasOwn,
    getInherited: (name) => env[name] || undefined,
    withCopyNames: (message) => message.replaceAll(/\b[A-Z][A-Z0-9_]+\b/g, formatName),
  };
}
