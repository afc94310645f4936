/** The types that several values share. A number or a boolean can also be a string, as installers pass it. */

import {
  acceptOnly,
  define,
  describe,
  emptyOr,
  matchKeys,
  matchString,
  mustBe,
  nullable,
  object,
  refuse,
  string,
  unless,
  when,
  type Schema,
} from './keywords.ts';
import {
  buildCronPattern,
  DNS_LABEL,
  DNS_NAME,
  ENDPOINT,
  HOST_LABEL,
  IMAGE,
  INT32,
  IPV4,
  IPV6_HOST,
  LABEL_NAME,
  PORT,
  padded,
  re,
  SIZE,
} from './patterns.ts';

export const NON_EMPTY: Schema = { type: 'string', minLength: 1 };

/** One of these words or their aliases, in any case. Helm's message lists only the words. */
export const keyword = (words: string[], ...aliases: string[]): Schema =>
  unless(matchString(padded(`(?i:${[...words, ...aliases].join('|')})`)), { enum: [...words, null] });

// Booleans and numbers

export const flag = define(
  'flag',
  'true or false, also as a string',
  nullable(['boolean', 'string'], { pattern: padded('(?i:true|false)') }),
);
export const on = define(
  'on',
  'true in each accepted spelling',
  when({ type: 'string' }, { pattern: padded('(?i:true)') }, { const: true }),
);
export const off = define(
  'off',
  'false in each accepted spelling',
  when({ type: 'string' }, { pattern: padded('(?i:false)') }, { const: false }),
);
export const boolean = define(
  'boolean',
  'A boolean for Kubernetes, which does not accept a string',
  nullable('boolean'),
);

export const MAX_COUNT = 999_999_999_999_999;
const MAX_INT32 = 2_147_483_647;

export const integer = (minimum: number, maximum: number, schema: Schema): Schema =>
  nullable(['integer', 'string'], { minimum, maximum, ...schema });

export const count = define(
  'count',
  'An integer that a run accepts',
  integer(0, MAX_COUNT, { pattern: padded('0*[0-9]{1,15}') }),
);
export const optionalCount = define(
  'optionalCount',
  "An integer. Empty: the program's default",
  emptyOr(count),
);
export const int32 = define(
  'int32',
  'A 32-bit integer. Kubernetes accepts more seconds, but its controllers cannot add them to a time',
  integer(0, MAX_INT32, acceptOnly({ pattern: padded(`0*${INT32}`) }, 'an integer from 0 to 2147483647')),
);
export const userId = define(
  'userId',
  'The ID of a user or a group, also as a string',
  integer(0, MAX_INT32, { pattern: '^[0-9]{1,10}$' }),
);

/** An int32 of at least `minimum`. The pattern `below` matches the smaller numbers as strings. */
const atLeast = (minimum: number, below: string, message: string): Schema =>
  refuse(
    { anyOf: [{ type: 'number', exclusiveMaximum: minimum }, matchString(padded(below))] },
    message,
    int32,
  );

export const positive = define('positive', 'An integer above 0', atLeast(1, '0+', 'an integer above 0'));
export const tenSeconds = define(
  'tenSeconds',
  'Ten seconds or more',
  atLeast(10, '0*[0-9]', 'a number of seconds, 10 or more'),
);
export const minute = define(
  'minute',
  'A minute or more, in seconds',
  atLeast(60, '0*[1-5]?[0-9]', 'a number of seconds, 60 or more'),
);
export const ratio = define(
  'part',
  '0 to 1, or a percentage',
  nullable(['number', 'string'], {
    minimum: 0,
    maximum: 1,
    pattern: padded(re`(0|1|0?\.[0-9]+|1\.0+|(0|[1-9][0-9]?(\.[0-9]+)?|100(\.0+)?)\s*%)`),
  }),
);

// Sizes

export const zero = define('zero', 'Zero as a string: 0, 0.0, 0Gi', matchString(re`^\s*[0.]+([^0-9.]|$)`));
export const size = define(
  'size',
  "A size that a run accepts: 100Mi, 2Gi, or a number of bytes. Empty: the program's default",
  nullable(['string', 'integer'], {
    minimum: 0,
    maximum: MAX_COUNT,
    ...acceptOnly(
      { pattern: padded(`${SIZE}?`) },
      'a size without fractional bytes, for example 104857600, 100Mi or 1.5Gi',
    ),
  }),
);
const quantity = define(
  'quantity',
  'A Kubernetes quantity, 0 or more: 100m, 0.5, 2Gi, 1e9',
  nullable(['string', 'number'], {
    minimum: 0,
    ...acceptOnly(
      { pattern: re`^([0-9]+(\.[0-9]*)?|\.[0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]{1,2})?$` },
      'a quantity in Kubernetes format, for example 100m, 0.5 or 2Gi',
    ),
  }),
);
export const volumeSize = define(
  'volumeSize',
  'Disk space, as a Kubernetes quantity: 20Gi',
  nullable(
    ['string', 'number'],
    refuse(
      { anyOf: [{ type: 'number', maximum: 0 }, zero, matchString('[num]$')] },
      'a size above 0 in Kubernetes format, for example 20Gi',
      unless(matchString(padded(re`[0-9]+(\.[0-9]+)?\s*([kMGTPE]|(?i:[kmgtpe]i?b|[kmgtpe]i))`)), quantity),
    ),
  ),
);
export const quantities = define('quantities', nullable('object', { additionalProperties: quantity }));
export const resources = define(
  'resources',
  'As in a container',
  nullable('object', { properties: { requests: quantities, limits: quantities } }),
);

// Durations and schedules

const duration = define(
  'duration',
  'A duration: 90s, 1h30m, 1d, 10 min. M alone is refused, because it could be a month',
  {
    pattern: re`^\s*([0-9]+(\.[0-9]+)?\s*(m|(?i:ns|us|µs|ms|s|secs?|seconds?|mins?|minutes?|h|hours?|d|days?))\s*)+$`,
  },
);
export const wait = define(
  'wait',
  'A duration up to 24h: 90s, 10m, 1h30m. 0: do not wait',
  acceptOnly(
    { anyOf: [{ enum: [0, '0'] }, nullable('string', { allOf: [duration] })] },
    'a duration with units, up to 24h, for example 90s or 10m; or 0',
  ),
);
export const timeout = define(
  'timeout',
  'A duration above 0, up to 24h: 90s, 10m, 1h30m',
  acceptOnly(
    nullable('string', { allOf: [duration, { pattern: '[1-9]' }] }),
    'a duration with units, above 0 and up to 24h, for example 90s, 10m or 1h30m',
  ),
);

export const retention = describe(
  'A number of revisions, or a duration above 0: 30m, 72h, 7d',
  when(
    matchString('[a-zA-Z]'),
    acceptOnly(
      { allOf: [duration, { pattern: '[1-9]' }], not: { pattern: re`[0-9]\s*(?i:[mnuµ]s)` } },
      'a number of revisions, or a duration above 0 in s, m, h or d, for example 30m, 72h or 7d',
    ),
    count,
  ),
);

const cronMacro = acceptOnly(
  {
    pattern: padded(
      re`(@(yearly|annually|monthly|weekly|daily|midnight|hourly|every (([0-9]{1,6}(\.[0-9]+)?|\.[0-9]+)(ns|us|µs|ms|s|m|h))+))?`,
    ),
  },
  'one of @hourly, @daily, @weekly, @monthly, @yearly in lowercase, or @every with a duration, for example @every 24h',
);
const cronFields = Object.entries({
  'minute, the first field, is 0 to 59': '[0-5]?[0-9]',
  'hour, the second field, is 0 to 23': '[01]?[0-9]|2[0-3]',
  'day of the month, the third field, is 1 to 31': '0?[1-9]|[12][0-9]|3[01]',
  'month, the fourth field, is 1 to 12, JAN to DEC':
    '0?[1-9]|1[0-2]|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)',
  'day of the week, the fifth field, is 0 (Sunday) to 6, SUN to SAT':
    '0?[0-6]|(?i:sun|mon|tue|wed|thu|fri|sat)',
}).map(([field, value], index) =>
  acceptOnly(
    { pattern: buildCronPattern(index, value) },
    `a schedule whose ${field}, *, or a list, range or step of these`,
  ),
);
const cronExpression = when(
  { pattern: padded(re`[^\s"]+(\s+[^\s"]+){4}`) },
  { allOf: cronFields },
  mustBe(
    'five fields and no quotes: minute, hour, day of the month, month, day of the week. Set the time zone in timeZone',
  ),
);
export const schedule = define(
  'schedule',
  'A schedule that kube-apiserver accepts, with optional surrounding spaces. Empty: the chart chooses one',
  nullable('string', when({ pattern: re`^\s*(@|$)` }, cronMacro, cronExpression)),
);

// Names, labels and paths

export const namespace = define(
  'namespace',
  "Empty: the release's namespace",
  string(`^(${DNS_LABEL})?$`, { maxLength: 63 }),
);
export const objectName = define(
  'objectName',
  "The name of an object in the release's namespace. Empty: none",
  string(`^(${DNS_NAME})?$`, { maxLength: 253 }),
);
export const secretKey = define(
  'secretKey',
  'A key of a Secret',
  string(re`^\.?[-_a-zA-Z0-9][-._a-zA-Z0-9]*$`, { maxLength: 253 }),
);
export const optionalSecretKey = define(
  'optionalSecretKey',
  'A key of a Secret. Empty: none',
  emptyOr(secretKey),
);
/** One key of one Secret. */
export const secretKeys = { existingSecret: objectName, secretKey };
export const secret = object(secretKeys);

const metadata = (prefix: string, value: Schema): Schema =>
  nullable('object', {
    patternProperties: { [`^(${prefix}/)?${LABEL_NAME}$`]: value },
    additionalProperties: mustBe(
      'under a valid key: up to 63 letters, digits, dashes, dots and underscores, optionally prefixed with a domain and a slash',
    ),
  });
export const labelValue = define('labelValue', 'The value of a label', string(`^(${LABEL_NAME})?$`));
export const labels = define('labels', 'Labels', metadata(DNS_NAME, labelValue));
export const annotations = define(
  'annotations',
  'Annotations',
  metadata('[A-Za-z0-9]([-.A-Za-z0-9]*[A-Za-z0-9])?', nullable('string')),
);

export const hostFile = define(
  'hostFile',
  'An absolute path on the node',
  nullable(
    'string',
    acceptOnly(
      { allOf: [{ pattern: '^/.+$' }, { not: matchString(re`/\.\.(/|$)`) }] },
      "an absolute path on the node, without '..'",
    ),
  ),
);
export const optionalHostFile = define(
  'optionalHostFile',
  'An absolute path on the node. Empty: none',
  emptyOr(hostFile),
);
export const image = define(
  'image',
  'An image, with or without a tag or a digest',
  nullable('string', {
    minLength: 1,
    ...acceptOnly(
      { anyOf: [{ const: '' }, { pattern: IMAGE }] },
      'an image reference with a lowercase path, without https:// or spaces',
    ),
  }),
);

// Servers

const portInAddress = define('portInAddress', 'An address without a port, or with a port from 1 to 65535', {
  pattern: re`^\s*(https?://)?([^/:\[\]]*|\[[^/\]]*\])(:${PORT})?\s*(/.*)?$`,
});

/** An HTTP or HTTPS URL without credentials whose path matches the pattern, or the empty string. */
export const httpUrl = (path: string, message: string): Schema =>
  nullable(
    'string',
    acceptOnly(
      {
        anyOf: [{ const: '' }, { allOf: [portInAddress, { pattern: re`^https?://[^/?#@\s]+(/${path})?$` }] }],
      },
      message,
    ),
  );

export const endpoint = define(
  'endpoint',
  'https://host:port, http://host:port or host:port. The default port is 2379',
  {
    type: 'string',
    ...acceptOnly(
      {
        allOf: [
          portInAddress,
          { pattern: padded(re`(https?://)?(${IPV6_HOST}|${HOST_LABEL}(\.${HOST_LABEL})*\.?)(:[0-9]+)?/?`) },
          { pattern: re`://|[.:]|^\s*localhost/?\s*$` },
          // A host that ends in a number must be an IPv4 address.
          {
            anyOf: [
              { pattern: padded(`(https?://)?${IPV4}(:[0-9]+)?/?`) },
              { not: { pattern: re`(^|[./\s])[0-9]+\.?(:[0-9]+)?/?\s*$` } },
            ],
          },
        ],
      },
      'https://host:port, for example https://10.0.0.1:2379: without a path, a user or a password',
    ),
  },
);
export const endpointString = define(
  'endpointString',
  'Endpoints in one string, separated by commas, semicolons or spaces',
  matchString(re`^[\s,;]*(${ENDPOINT}/?([\s,;]+|$))+$`),
);

export const ca = define('ca', 'A CA from a Secret or from a ConfigMap', {
  ...object({ existingSecret: objectName, existingConfigMap: objectName, key: secretKey }),
  ...when(matchKeys({ existingSecret: NON_EMPTY, existingConfigMap: NON_EMPTY }), {
    properties: {
      existingConfigMap: mustBe('empty if existingSecret is set: the CA can have only one source'),
    },
  }),
});
