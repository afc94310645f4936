/** The values for metrics, alerts and the dashboard. */

import * as is from './definitions.ts';
import {
  define,
  describe,
  emptyOr,
  list,
  mustBe,
  nullable,
  object,
  string,
  when,
  type Properties,
} from './keywords.ts';
import { PROMETHEUS_DURATION, padded, re } from './patterns.ts';

const threshold = define(
  'limit',
  'Above 0, up to 1, or a percentage',
  nullable(['number', 'string'], {
    exclusiveMinimum: 0,
    maximum: 1,
    pattern: padded(re`(1|1\.0+|0?\.[0-9]*[1-9][0-9]*|([1-9][0-9]?(\.[0-9]+)?|100(\.0+)?)\s*%)`),
  }),
);
const lookback = define(
  'time',
  'A number of hours or minutes that Prometheus can look back',
  is.integer(1, 99_999, { pattern: '^0*[1-9][0-9]{0,4}$' }),
);
const severity = define('severity', 'A value for the severity label', nullable('string', { minLength: 1 }));
const alertDuration = define(
  'alertDuration',
  'A Prometheus duration: 15m, 1h30m, 1d. Empty or 0: none',
  nullable(['string', 'integer'], { minimum: 0, maximum: 0, pattern: PROMETHEUS_DURATION }),
);
const alertLabels = define(
  'alertLabels',
  'Labels with names that every version of Prometheus accepts',
  nullable('object', {
    additionalProperties: false,
    patternProperties: { '^[a-zA-Z_][a-zA-Z0-9_]*$': nullable('string') },
  }),
);

const alertSettings = { enabled: is.flag, labels: alertLabels, annotations: is.annotations };
const alert = define('alert', object({ ...alertSettings, severity, for: alertDuration }));
const alertAfterThreshold = define(
  'alertAfterThreshold',
  'An alert without `for`: its threshold is a duration',
  object({ ...alertSettings, severity }),
);
const quotaAlert = object({
  ...alertSettings,
  severities: describe(
    'The severity of each of the three alerts. Empty: omit that alert',
    object({ info: nullable('string'), warning: nullable('string'), critical: nullable('string') }),
  ),
  for: alertDuration,
});

const alerts = object({
  EtcdUpkeepNoSuccess: alert,
  EtcdUpkeepNotSeen: alertAfterThreshold,
  EtcdUpkeepRunFailed: alert,
  EtcdUpkeepRunPartial: alert,
  EtcdUpkeepDataLoss: alert,
  EtcdUpkeepNearlyFull: alert,
  EtcdUpkeepBackupShrank: alert,
  EtcdUpkeepRunSlow: alert,
  EtcdUpkeepCopyFailed: alert,
  EtcdUpkeepStoreLimited: alert,
  EtcdUpkeepCertificateExpiring: alert,
  EtcdUpkeepBackupNoSuccess: alert,
  EtcdUpkeepBackupNotSeen: alertAfterThreshold,
  EtcdUpkeepBackupFailed: alert,
  EtcdUpkeepBackupCopyFailed: alert,
  EtcdUpkeepGuardCannotCheck: alert,
  EtcdUpkeepGuardNotSeen: alertAfterThreshold,
  EtcdQuotaUsage: quotaAlert,
  EtcdFragmentation: alert,
  EtcdAlarm: alert,
  EtcdNotCompacted: alert,
  EtcdDefragmentationLong: alertAfterThreshold,
  EtcdUpkeepJobNoSuccess: alert,
  EtcdUpkeepJobFailed: alert,
  EtcdUpkeepBackupJobNoSuccess: alert,
  EtcdUpkeepBackupJobFailed: alert,
  EtcdUpkeepGuardJobNoSuccess: alert,
  EtcdUpkeepDrillFailed: alert,
  EtcdUpkeepDryRun: alertAfterThreshold,
});

const notRecorded = define(
  'notRecorded',
  mustBe('omitted if record is set: a rule either records or alerts'),
);
const ruleDuration = define('ruleDuration', 'A Prometheus duration: 15m, 1h30m, 1d', {
  ...is.NON_EMPTY,
  pattern: PROMETHEUS_DURATION,
});
const stringMap = define('ruleTexts', { type: 'object', additionalProperties: { type: 'string' } });
const rule = define('rule', 'A Prometheus rule', {
  type: 'object',
  additionalProperties: false,
  required: ['expr'],
  ...when(
    { required: ['record'] },
    {
      properties: {
        alert: notRecorded,
        for: notRecorded,
        keep_firing_for: notRecorded,
        annotations: notRecorded,
      },
    },
    { required: ['alert'] },
  ),
  properties: {
    alert: is.NON_EMPTY,
    record: is.NON_EMPTY,
    expr: is.NON_EMPTY,
    for: ruleDuration,
    keep_firing_for: ruleDuration,
    labels: stringMap,
    annotations: stringMap,
  },
});

/** The keys of an optional object that can be in another namespace. */
const objectSettings = {
  enabled: is.flag,
  labels: is.labels,
  annotations: is.annotations,
  namespace: is.namespace,
};

const prometheusRule = object({
  ...objectSettings,
  additionalRuleLabels: alertLabels,
  runbookUrl: describe(
    'The URL of a page. Each alert appends its own #anchor',
    string(re`^https?://[^#\s]+$`),
  ),
  runs: object({
    enabled: is.flag,
    allClusters: is.flag,
    noSuccessHours: lookback,
    shrunkTo: threshold,
    certificateDays: is.positive,
    slow: object({
      factor: nullable(['number', 'string'], { minimum: 1, pattern: re`^[1-9][0-9]*(\.[0-9]+)?$` }),
      seconds: is.count,
    }),
  }),
  etcd: object({
    enabled: is.flag,
    job: describe('A regular expression for the job label', string('^[^"\'`\\\\\\s]+$')),
    quota: object({ info: threshold, warning: threshold, critical: threshold }),
    fragmentation: object({
      ratio: threshold,
      minBytes: describe(
        'A number of bytes, because Prometheus does not support units',
        is.integer(0, is.MAX_COUNT, { pattern: '^0*[0-9]{1,15}$' }),
      ),
    }),
    compaction: object({ hours: lookback, minRevisions: is.count }),
    defragMinutes: lookback,
  }),
  jobs: object({ enabled: is.flag }),
  guard: object({ noCheckMinutes: describe('Empty: derived from guard.schedule', emptyOr(is.positive)) }),
  backup: object({ noSuccessMinutes: describe('Empty: derived from backup.schedule', emptyOr(lookback)) }),
  alerts: describe('Settings of individual alerts, by name', alerts),
  extraRules: list(rule),
});

export const MONITORING_VALUES: Properties = {
  metrics: object({
    pushgatewayUrl: describe(
      'http://host:port or https://host:port, with or without a path. No password',
      is.httpUrl(re`[^?#\s]*`, 'http://host:port or https://host:port, without a user, a password, ? or #'),
    ),
    textfile: object({ enabled: is.flag, hostPath: is.optionalHostFile }),
  }),
  heartbeat: is.secret,
  notify: object({ ...is.secretKeys, when: is.keyword(['problem', 'always']) }),
  prometheusRule,
  dashboard: object(objectSettings),
};
