/** The rules that compare values with each other. A value can be missing or null, which means its default. */

import * as is from './definitions.ts';
import {
  matchKeys,
  matchPaths,
  matchString,
  mustBe,
  nullable,
  when,
  type Properties,
  type Schema,
} from './keywords.ts';
import { re } from './patterns.ts';

/** If all conditions match (see `matchPaths`), refuses the value at the path with a message for `mustBe`. */
function rule(conditions: Properties, path: string, message: string, alsoIf: Schema = {}): Schema {
  return when({ ...matchPaths(conditions), ...alsoIf }, matchPaths({ [path]: mustBe(message) }));
}

const { on, off, NON_EMPTY } = is;
/** Matches a flag that is on, and whose default is true. */
const notOff: Schema = { not: off };
/** Matches a flag that is off, and whose default is false. */
const offOrNull: Schema = { anyOf: [off, { type: 'null' }] };
const empty: Schema = { type: 'string', maxLength: 0 };
const emptyOrNull: Schema = { maxLength: 0 };
const noItems: Schema = { maxItems: 0 };
const someItems: Schema = { type: 'array', minItems: 1 };

const backupRules = [
  rule(
    { 'backup.enabled': off, 'backup.skipConfirmed?': offOrNull },
    'backup.skipConfirmed',
    'true if backup.enabled is false: without a backup, you cannot recover what a compaction removes or a defragmentation damages',
    { anyOf: [matchPaths({ 'compaction.enabled?': notOff }), matchPaths({ 'defrag.enabled?': notOff })] },
  ),
  rule(
    { 'backup.enabled': off, 'backup.schedule': matchString(re`\S`) },
    'backup.schedule',
    'empty if backup.enabled is false',
  ),
  ...['backup.store', 'backup.copy.store'].map((store) =>
    rule(
      {
        'backup.enabled?': notOff,
        [store]: matchString(re`^\s*(?i:s3|gs|azblob)://[^/?]`),
        'clusterName?': emptyOrNull,
      },
      'clusterName',
      'a name for this cluster: clusters that share a bucket can have the same ID',
    ),
  ),
  rule(
    {
      'backup.enabled?': notOff,
      'backup.store': matchString(re`^\s*(?i:azblob)://`),
      'backup.azure.account': empty,
      'backup.azure': {
        not: matchKeys({ existingSecret: NON_EMPTY, variable: { const: 'AZURE_STORAGE_CONNECTION_STRING' } }),
      },
      'extraEnv?': noItems,
    },
    'backup.azure.account',
    'the storage account that contains the container; or use a Secret with AZURE_STORAGE_CONNECTION_STRING',
  ),
  rule(
    {
      'backup.enabled?': notOff,
      'backup.store?': { pattern: re`^\s*(?i:file:|/)` },
      'backup.persistence.enabled?': offOrNull,
      'backup.persistence.existingClaim?': emptyOrNull,
      'backup.hostPath': empty,
      'extraVolumeMounts?': noItems,
    },
    'backup.hostPath',
    'a directory on the node; or set backup.persistence.enabled, or mount one of extraVolumes at the path of the store',
  ),
  rule(
    { 'backup.persistence.enabled?': offOrNull, 'backup.persistence.existingClaim': NON_EMPTY },
    'backup.persistence.enabled',
    'true if existingClaim is set: otherwise the PVC is not used',
  ),
  rule(
    {
      'backup.persistence.enabled': on,
      'backup.persistence.existingClaim?': emptyOrNull,
      'backup.persistence.size': empty,
    },
    'backup.persistence.size',
    'the size of the new PVC, for example 20Gi; or set existingClaim',
  ),
];

/** Refuses a mix of schemes. `mixedWith` matches endpoints of which some, but not all, have the given scheme. */
function refuseMixedSchemes(endpoints: Schema, mixedWith: (scheme: string) => Schema): Schema {
  const tlsOff = matchKeys({ tls: matchPaths({ enabled: off }) });
  const etcd = when(
    tlsOff,
    { properties: { endpoints: mixedWith('https') } },
    { properties: { endpoints: mixedWith('http') } },
  );
  return rule(
    { 'etcd.endpoints': endpoints, etcd },
    'etcd.endpoints',
    'all http:// or all https://: a run refuses a mix. Without a scheme, they are https:// if etcd.tls.enabled is true, otherwise http://',
  );
}

const refuseTlsWith = (httpEndpoints: Schema): Schema =>
  rule(
    { 'etcd.tls.enabled?': notOff, 'etcd.endpoints': httpEndpoints },
    'etcd.tls.enabled',
    'false for http:// endpoints; or change them to https://',
  );

const hasScheme = (scheme: string): Schema => ({ pattern: re`^\s*${scheme}:` });
const endpointListRules = [
  refuseMixedSchemes({ type: 'array', items: is.endpoint }, (scheme) => ({
    allOf: [{ contains: hasScheme(scheme) }, { contains: { not: hasScheme(scheme) } }],
  })),
  refuseTlsWith({ ...someItems, items: { allOf: [is.endpoint, hasScheme('http')] } }),
];

const hasOnlyScheme = (scheme: string): Schema => ({
  pattern: re`^[\s,;]*((?i:${scheme}):[^\s,;]*[\s,;]*)+$`,
});
const endpointStringRules = [
  refuseMixedSchemes(is.endpointString, (scheme) => ({
    pattern: re`(^|[\s,;])(?i:${scheme}):`,
    not: hasOnlyScheme(scheme),
  })),
  refuseTlsWith({ allOf: [is.endpointString, hasOnlyScheme('http')] }),
];

/** Refuses a certificate without its key, and a key without its certificate, if the files come from this source. */
function requireKeyPair(source: string, isUsed: Properties): Schema[] {
  const [cert, key] = [`${source}.cert`, `${source}.key`];
  const used = { 'etcd.tls.enabled?': notOff, ...isUsed };
  return [
    rule(
      { ...used, [`${cert}?`]: { minLength: 1 }, [key]: empty },
      key,
      'set if cert is set: a certificate needs its key',
    ),
    rule(
      { ...used, [`${key}?`]: { minLength: 1 }, [cert]: empty },
      cert,
      'set if key is set: a key needs its certificate',
    ),
  ];
}

const credentialRules = [
  ...requireKeyPair('etcd.tls.hostPath', { 'etcd.tls.existingSecret?': emptyOrNull }),
  ...requireKeyPair('etcd.tls.secretKeys', { 'etcd.tls.existingSecret': NON_EMPTY }),
  rule(
    {
      'etcd.auth.username': NON_EMPTY,
      'etcd.auth.existingSecret?': emptyOrNull,
      'extraEnv?': {
        not: { type: 'array', contains: matchPaths({ 'name?': { const: 'ETCDCTL_PASSWORD' } }) },
      },
    },
    'etcd.auth.existingSecret',
    'the Secret with the password of username',
  ),
  rule(
    {
      'etcd.tls.enabled': off,
      'etcd.tls.ca': {
        type: 'object',
        anyOf: [matchKeys({ existingSecret: NON_EMPTY }), matchKeys({ existingConfigMap: NON_EMPTY })],
      },
    },
    'etcd.tls.enabled',
    'true if tls.ca is set: otherwise the CA is not used',
  ),
];

const networkPolicyRule = rule(
  { 'networkPolicy.enabled': on, 'hostNetwork?': notOff },
  'networkPolicy.enabled',
  'false with hostNetwork: policies do not apply to pods on the host network',
);

const dnsRule = when(
  matchPaths({ dnsPolicy: { const: 'None' }, 'dnsConfig?': { not: matchPaths({ nameservers: someItems }) } }),
  {
    type: 'object',
    properties: {
      dnsPolicy: mustBe(
        'other than None if dnsConfig.nameservers is empty: otherwise the pods cannot resolve names',
      ),
    },
  },
);

/** The components that read backups. */
const READERS = ['drill', 'browse'];
const readerRules = [
  ...READERS.map((reader) =>
    rule(
      { [`${reader}.enabled`]: on, 'backup.enabled': off },
      `${reader}.enabled`,
      'false if backup.enabled is false',
    ),
  ),
  // browse can get the key from recover.sh.
  rule(
    {
      'drill.enabled': on,
      'drill.ageIdentity.existingSecret?': emptyOrNull,
      'backup.enabled?': notOff,
      'backup.ageRecipients': someItems,
    },
    'drill.ageIdentity.existingSecret',
    'a Secret with an identity that decrypts the backups; or set drill.enabled to false',
  ),
];

const monitoringRules = [
  rule(
    { 'metrics.textfile.enabled': on, 'metrics.textfile.hostPath': empty, 'extraVolumeMounts?': noItems },
    'metrics.textfile.hostPath',
    'the textfile directory of node_exporter on the node; or mount one of extraVolumes at /textfile',
  ),
  rule(
    {
      'prometheusRule.enabled': on,
      'prometheusRule.runs.enabled': off,
      'prometheusRule.etcd.enabled': off,
      'prometheusRule.jobs.enabled': off,
      'prometheusRule.extraRules?': nullable('array', noItems),
    },
    'prometheusRule.enabled',
    'false if runs.enabled, etcd.enabled and jobs.enabled are false and there are no extraRules: no rule is left',
  ),
];

/** Helm prints the messages in this order. */
export const RULES: Schema[] = [
  ...backupRules,
  networkPolicyRule,
  ...endpointListRules,
  ...credentialRules,
  dnsRule,
  ...readerRules,
  ...monitoringRules,
  ...endpointStringRules,
];
