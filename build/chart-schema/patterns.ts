/** Regular expressions in Go's syntax: parts that several values share, and those that are too long to read in one line. */

/** Keeps the backslashes of a pattern. */
export const re = String.raw;

/** Matches a complete string, with optional surrounding spaces. */
export const padded = (pattern: string): string => re`^\s*${pattern}\s*$`;

const oneOf = (...patterns: string[]): string => `(${patterns.join('|')})`;

export const DNS_LABEL = '[a-z0-9]([-a-z0-9]*[a-z0-9])?';
export const DNS_NAME = re`${DNS_LABEL}(\.${DNS_LABEL})*`;
export const LABEL_NAME = '[A-Za-z0-9]([-_.A-Za-z0-9]{0,61}[A-Za-z0-9])?';
export const PROMETHEUS_DURATION = `^(0|${['y', 'w', 'd', 'h', 'm', 's', 'ms'].map((unit) => `([0-9]+${unit})?`).join('')})$`;

/** 1 to 65535. */
export const PORT = '([1-9][0-9]{0,3}|[1-5][0-9]{4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5])';

/** 0 to 2147483647. */
export const INT32 = oneOf(
  '[0-9]{1,9}|1[0-9]{9}|20[0-9]{8}|21[0-3][0-9]{7}|214[0-6][0-9]{6}|2147[0-3][0-9]{5}|21474[0-7][0-9]{4}',
  '214748[0-2][0-9]{3}|2147483[0-5][0-9]{2}|21474836[0-3][0-9]|214748364[0-7]',
);

const OCTET = '(25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])';
export const IPV4 = re`${OCTET}(\.${OCTET}){3}`;
export const IPV6_HOST = re`\[[0-9a-fA-F:.]+\]`;
export const CIDR = oneOf(
  `${IPV4}/([12]?[0-9]|3[0-2])`,
  '[0-9a-fA-F:]*:[0-9a-fA-F:]*/([1-9]?[0-9]|1[01][0-9]|12[0-8])',
);

export const HOST_LABEL = '[A-Za-z0-9_]([A-Za-z0-9_-]*[A-Za-z0-9_])?';
/** The last label is not a number, so that a wrong IPv4 address does not pass as a name. */
const HOST_NAME = re`(${HOST_LABEL}\.)*[A-Za-z0-9_-]*[A-Za-z_-][A-Za-z0-9_-]*\.?`;
const HOST = oneOf(IPV6_HOST, IPV4, HOST_NAME);
/** Without a scheme and a port, a name needs a dot or is localhost. */
export const ENDPOINT = oneOf(
  `(?i:https?)://${HOST}(:${PORT})?`,
  `${HOST}:${PORT}`,
  oneOf(IPV6_HOST, IPV4, re`${HOST_LABEL}\.(${HOST_NAME})?`, '(?i:localhost)'),
);

export const STORE_URL = oneOf(
  re`(?i:file:)///[^?#%\s]+`,
  re`(?i:file:)?/[^/?#%\s][^?#%\s]*`,
  re`(?i:s3)://[a-zA-Z0-9][a-zA-Z0-9._-]{1,253}[a-zA-Z0-9](/[^?#]*)?(\?[^#]*)?`,
  '(?i:gs)://[a-z0-9][a-z0-9._-]{1,220}[a-z0-9](/[^?#]*)?',
  '(?i:azblob)://[a-z0-9]+(-[a-z0-9]+)*(/[^?#]*)?',
);

const BINARY_SIZE = oneOf(
  ...Object.entries({ ki: 12, mi: 9, gi: 6, ti: 3 }).map(
    ([unit, digits]) => re`[0-9]{1,${digits}}(\.(0|5|25|75))?\s*(?i:${unit})`,
  ),
);
/** Each unit allows only as many decimals as give an integer number of bytes. */
export const SIZE = oneOf(
  re`[0-9]{1,15}\s*(?i:b|bytes?)?`,
  re`[0-9]{1,12}(\.[0-9]{1,3})?\s*(k|(?i:kb))`,
  re`[0-9]{1,9}(\.[0-9]{1,6})?\s*(M|(?i:mb))`,
  re`[0-9]{1,6}(\.[0-9]{1,9})?\s*(G|(?i:gb))`,
  re`[0-9]{1,3}(\.[0-9]{1,9})?\s*(T|(?i:tb))`,
  `${BINARY_SIZE}(?i:b)?`,
);

const SECONDS = re`\s*(?i:s|secs?|seconds?)`;
const MINUTES = re`\s*(m|(?i:mins?|minutes?))`;
export const UP_TO_AN_HOUR = oneOf(
  `([1-9][0-9]{0,2}|[12][0-9]{3}|3[0-5][0-9]{2}|3600)${SECONDS}`,
  re`([1-9]|[1-5][0-9])${MINUTES}(\s*[1-5]?[0-9]${SECONDS})?`,
  `60${MINUTES}`,
  re`1\s*(?i:h|hours?)`,
);

const REGISTRY = re`([a-zA-Z0-9]([-.a-zA-Z0-9]*[a-zA-Z0-9])?|\[[0-9a-fA-F:]+\])(:[0-9]+)?`;
const IMAGE_NAME = re`[a-z0-9]+((\.|_{1,2}|-+)[a-z0-9]+)*`;
export const IMAGE_TAG = '[A-Za-z0-9_][-.A-Za-z0-9_]{0,127}';
export const IMAGE_DIGEST = 'sha256:[0-9a-f]{64}';
export const IMAGE = `^(${REGISTRY}/)?${IMAGE_NAME}(/${IMAGE_NAME})*(:${IMAGE_TAG})?(@${IMAGE_DIGEST})?$`;

/** The flags of kube-apiserver that `drill.kubernetes.extraArgs` cannot set. It reads an underscore as a dash. */
export const RESERVED_FLAGS = oneOf(
  'etcd-servers.*|etcd-prefix|etcd-compaction-interval',
  'bind-address|advertise-address|external-hostname|secure-port|permit-.*',
  'cert-dir|tls-(cert|private|sni).*|client-ca-file|requestheader-.*|proxy-client-.*',
  'service-account-.*|oidc-.*|authentication-.*|token-auth-file|authorization-.*|anonymous-auth',
  'endpoint-reconciler-type|service-cluster-ip-range|admission-control.*|enable-admission-plugins',
  'audit-webhook.*|tracing-config-file|egress-selector-config-file|encryption-provider-config.*',
).replaceAll('-', '[-_]');

/** Matches a cron schedule whose field at this index is a list of values, ranges and steps. */
export function buildCronPattern(index: number, value: string): string {
  const item = `([*?]|(${value})(-(${value}))?)(/0*[1-9][0-9]{0,8})?`;
  const earlierFields = index === 0 ? '' : re`(\S+\s+){${index}}`;
  return re`^\s*${earlierFields}${item}(,${item})*(\s|$)`;
}
