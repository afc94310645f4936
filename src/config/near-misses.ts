import { isAlmostEqual, isMisspelling, splitName } from '../util/spelling.ts';
import { getVariable, isKnown, toCopyVariableName, type VariableName } from './variables.ts';
import type { ConfigProblem, Environment, EnvironmentReader } from './environment.ts';
import { isForCopy } from './stores/copy-environment.ts';

/** Switches that can prevent a change to the cluster. */
const SWITCHES: readonly VariableName[] = [
  'DRY_RUN',
  'COMPACTION_ENABLED',
  'COMPACTION_SHORTEN_WHEN_FULL',
  'DEFRAG_ENABLED',
  'DEFRAG_MOVE_LEADER',
  'DEFRAG_SINGLE_MEMBER',
  'ALARM_DISARM',
];

const KEEP_RULES = ['LAST', 'HOURLY', 'DAILY', 'WEEKLY', 'MONTHLY'].map((rule) => `BACKUP_KEEP_${rule}`);

/** Variables without which a run removes more, or stores secrets in plain text. */
const SAFEGUARDS = [
  ...SWITCHES,
  'COMPACTION_RETENTION',
  'DEFRAG_MAX_PAUSE',
  'BACKUP_HOLD',
  'BACKUP_AGE_RECIPIENTS',
  ...KEEP_RULES,
  ...KEEP_RULES.map(toCopyVariableName),
];

/** Words that people write instead of ours. */
const SYNONYMS: Readonly<Record<string, RegExp>> = {
  COMPACTION: /^COMPACT$/,
  DEFRAG: /^DEFRAGMENT(ATION)?$/,
  ENABLED: /^(DISABLED?|SKIP|NO)$/,
  RETENTION: /^(RETAIN|KEEP|REVISIONS)$/,
  LAST: /^(LATEST|COUNT)$/,
  HOURLY: /^HOURS?$/,
  DAILY: /^DAYS?$/,
  WEEKLY: /^WEEKS?$/,
  MONTHLY: /^MONTHS?$/,
};

/** Names with a word more or less than ours. Others with such a difference often belong to other tools: `HELM_DRY_RUN`. */
const ALIASES: Readonly<Record<string, RegExp>> = {
  DRY_RUN: /^(BACKUP|COMPACTION|DEFRAG)_DRY_?RUN$|^DRY_?RUN_(ENABLED?|MODE)$/,
  COMPACTION_ENABLED: /^COMPACTION$/,
  DEFRAG_ENABLED: /^DEFRAG$/,
  ALARM_DISARM: /^ALARM_DISARM_ENABLED?$/,
  COMPACTION_RETENTION: /^COMPACTION_RETENTION_(REVISIONS|TIME|HOURS|DAYS)$/,
  BACKUP_AGE_RECIPIENTS: /^BACKUP_AGE_(RECIPIENTS?_FILE|(PUBLIC_|PUB)?KEYS?)$/,
  BACKUP_HOLD: /^BACKUP_HOLD_REASON$/,
  BACKUP_KEEP_LAST: /^BACKUP_KEEP$/,
};

const TRUE = /^(true|yes|y|on|1)$/i;
const FALSE = /^(false|no|n|off|0)$/i;

interface NearMiss {
  readonly intended: string;
  /** The value requests what the default does anyway, so ignoring it changes nothing. */
  readonly isHarmless: boolean;
}

/** Finds the safeguard that an unknown variable was probably meant to set. */
export function findNearMiss(variable: string, value: string): NearMiss | undefined {
  const words = splitName(variable.replace(/^(ETCD[_-]?)?UPKEEP[_-]/i, ''));
  const name = words.join('_');
  const isRecipient = /^(BACKUP|AGE)_/.test(name) && /^\W*age1[a-z0-9]{20}/.test(value);
  const exact = SAFEGUARDS.find((one) => one.replaceAll('_', '') === words.join(''));
  const intended = isRecipient
    ? 'BACKUP_AGE_RECIPIENTS'
    : (exact ?? SAFEGUARDS.find((one) => resembles(words, one) || ALIASES[one]?.test(name)));
  if (intended === undefined) return undefined;
  if (exact === undefined && intended.includes('_KEEP_') && !/^\d/.test(value)) return undefined;
  const asSwitch = SWITCHES.find((one) => one === intended);
  if (asSwitch === undefined) return { intended, isHarmless: false };
  if (!TRUE.test(value) && !FALSE.test(value))
    return exact === undefined && value !== 'auto' ? undefined : { intended, isHarmless: false };
  const isNegated = words.some((word) => SYNONYMS['ENABLED']?.test(word));
  return { intended, isHarmless: String(TRUE.test(value) !== isNegated) === getVariable(asSwitch).default };
}

/** Returns whether the words are those of a variable, in any order and with typos. */
function resembles(words: readonly string[], variable: string): boolean {
  const right = variable.split('_');
  // With a separator too many or too few, only the whole names can be compared.
  if (words.length !== right.length) return isAlmostEqual(words.join(''), variable);
  return right.every((one) => words.some((word) => isMisspelling(word, one) || SYNONYMS[one]?.test(word)));
}

/** Variables of etcdctl (some from its v2 API) that would change the connection, and what to do instead. */
export const REFUSED_VARIABLES: Readonly<Record<string, string>> = {
  ETCDCTL_INSECURE_SKIP_TLS_VERIFY:
    'is not supported, because an unverified server can be a fake one; set ETCDCTL_CACERT to its CA',
  ETCDCTL_INSECURE_TRANSPORT: 'is not supported; use https:// or http:// in ETCDCTL_ENDPOINTS',
  ETCDCTL_DISCOVERY_SRV:
    'is not supported; list the members in ETCDCTL_ENDPOINTS (one that responds is enough)',
  ETCDCTL_DISCOVERY_SRV_NAME: 'is not supported; list the members in ETCDCTL_ENDPOINTS',
  ETCDCTL_INSECURE_DISCOVERY: 'is not supported; list the members in ETCDCTL_ENDPOINTS',
  ETCDCTL_KEEPALIVE_TIME: 'is not supported; unset it (connections are monitored without it)',
  ETCDCTL_KEEPALIVE_TIMEOUT: 'is not supported; unset it (connections are monitored without it)',
  ETCDCTL_MAX_REQUEST_BYTES: 'is not supported; unset it (no request here is large)',
  ETCDCTL_MAX_RECV_BYTES:
    'is not supported; unset it (every response here is small: a snapshot arrives in chunks)',
  ETCDCTL_AUTH_JWT_TOKEN: 'is not supported; use ETCDCTL_USER and ETCDCTL_PASSWORD, or a client certificate',
  ETCDCTL_ENDPOINT: 'belongs to the v2 API; use ETCDCTL_ENDPOINTS',
  ETCDCTL_PEERS: 'belongs to the v2 API; use ETCDCTL_ENDPOINTS',
  ETCDCTL_CA_FILE: 'belongs to the v2 API; use ETCDCTL_CACERT',
  ETCDCTL_CERT_FILE: 'belongs to the v2 API; use ETCDCTL_CERT',
  ETCDCTL_KEY_FILE: 'belongs to the v2 API; use ETCDCTL_KEY',
  ETCDCTL_USERNAME: 'belongs to the v2 API; use ETCDCTL_USER',
};

/** Variables of etcdctl for its output or its own commands. A shell may have them set. */
const IGNORED = new Set([
  'ETCDCTL_API',
  'ETCDCTL_DEBUG',
  'ETCDCTL_HEX',
  'ETCDCTL_WATCH_KEY',
  'ETCDCTL_WATCH_RANGE_END',
  'ETCDCTL_WRITE_OUT',
]);

/** Variables that Kubernetes sets in each pod for a Service, which may be called `backup`, for example. */
const SERVICE_LINK =
  /_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$/;

const REFUSAL_PREFIX = 'refused:';

/** Adds problems to an environment, so that a run refuses them, and tells its sinks, as for a misspelt name. */
export const addRefusals = (env: Environment, problems: readonly ConfigProblem[]): Environment => ({
  ...env,
  ...Object.fromEntries(problems.map(({ variable, message }) => [REFUSAL_PREFIX + variable, message])),
});

/**
 * Finds misspelt names. One that begins with `ETCDCTL_` is refused: with `ETCDCTL_CACERTS`, for example, the connection
 * would use no CA. Our own prefixes are common words, so there it only warns, unless the run would lack a safeguard.
 */
export function checkUnknownVariables({ environment, names, report, warn }: EnvironmentReader): void {
  for (const variable of names) {
    if (variable.startsWith(REFUSAL_PREFIX)) {
      report(variable.slice(REFUSAL_PREFIX.length), environment[variable] ?? '');
      continue;
    }
    if (isKnown(variable) || isForCopy(variable) || SERVICE_LINK.test(variable) || IGNORED.has(variable))
      continue;
    const nearMiss = findNearMiss(
      variable,
      environment[variable]?.replaceAll(/^[\s"']+|[\s"']+$/g, '') ?? '',
    );
    if (variable.startsWith('ETCDCTL_')) {
      report(
        variable,
        REFUSED_VARIABLES[variable] ?? 'is not an etcdctl variable; correct its name or unset it',
      );
    } else if (nearMiss !== undefined) {
      const { intended, isHarmless } = nearMiss;
      if (isHarmless || names.includes(intended))
        warn(`${variable} is unknown and has no effect; the variable is called "${intended}"`);
      else
        report(
          variable,
          `is unknown, and the run would ignore it. Did you mean ${intended}? Set that, or unset this one`,
        );
    } else if (/^(BACKUP|COMPACTION|DEFRAG|METRICS|HEARTBEAT|OBJECT)_/.test(variable)) {
      warn(
        `${variable} is unknown and has no effect; check its spelling, or whether it needs a newer version`,
      );
    }
  }
}
