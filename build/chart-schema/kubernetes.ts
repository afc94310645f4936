/** The values that go into Kubernetes objects: names, metadata, fields of the pods and network policies. */

import * as is from './definitions.ts';
import {
  define,
  describe,
  explainedString,
  list,
  matchKeys,
  matchString,
  mustBe,
  nullable,
  object,
  refuse,
  string,
  when,
  type Properties,
  type Schema,
} from './keywords.ts';
import { DNS_LABEL, DNS_NAME, IMAGE_DIGEST, IMAGE_TAG, IPV4, PORT, re } from './patterns.ts';

const namePart = define(
  'namePart',
  'Part of a Kubernetes name: lowercase letters, digits, dashes and dots. It starts and ends with a letter or digit. Empty: none',
  string(`^(${DNS_NAME})?$`),
);
const volumeName = define('volumeName', 'Lowercase letters, digits and dashes, at most 63', {
  ...matchString(`^${DNS_LABEL}$`),
  maxLength: 63,
});
const address = define(
  'address',
  'An IPv4 or IPv6 address',
  matchString(`^(${IPV4}|[0-9a-fA-F:]*:[0-9a-fA-F:.]*)$`),
);
const pullSecrets = define(
  'pullSecrets',
  list(
    describe(
      'The name of a Secret, or {name: ...}',
      nullable(
        ['string', 'object'],
        when({ type: 'object' }, matchKeys({ name: is.objectName }), is.objectName),
      ),
    ),
  ),
);

const image = object({
  repository: describe(
    'An image without tag or digest',
    refuse(
      matchString('(:[^/]*|@.*)$'),
      'the repository only: set the tag in image.tag, and the digest in image.digest',
      is.image,
    ),
  ),
  tag: explainedString(`^(${IMAGE_TAG}(@${IMAGE_DIGEST})?)?$`, 'a tag such as 1.2.3, or 1.2.3@sha256:DIGEST'),
  digest: string(`^(${IMAGE_DIGEST})?$`),
  pullPolicy: { enum: ['Always', 'IfNotPresent', 'Never', '', null] },
});

const envVariable: Schema = {
  type: 'object',
  required: ['name'],
  properties: {
    name: describe('Printable characters except =', matchString('^[ -<>-~]+$')),
    value: { type: 'string' },
    valueFrom: { type: 'object' },
  },
  ...when(
    { required: ['value', 'valueFrom'], properties: { value: { minLength: 1 } } },
    { properties: { value: mustBe('omitted if valueFrom is set') } },
  ),
};

const toleration = define('toleration', 'As in a pod', {
  type: 'object',
  additionalProperties: false,
  properties: {
    key: { type: 'string' },
    operator: { enum: ['', 'Exists', 'Equal', 'Lt', 'Gt'] },
    value: is.labelValue,
    effect: { enum: ['', 'NoSchedule', 'PreferNoSchedule', 'NoExecute'] },
    tolerationSeconds: { type: 'integer' },
  },
  allOf: [
    when(
      { properties: { key: { const: '' }, operator: { not: { const: 'Exists' } } } },
      matchKeys({ operator: mustBe('Exists if there is no key') }),
    ),
    when(
      { required: ['operator', 'value'], properties: { operator: { const: 'Exists' } } },
      { properties: { value: refuse(is.NON_EMPTY, 'omitted if the operator is Exists') } },
    ),
    when(
      { required: ['tolerationSeconds'], properties: { effect: { not: { const: 'NoExecute' } } } },
      matchKeys({ effect: mustBe('NoExecute if tolerationSeconds is set') }),
    ),
  ],
});

const user = { runAsUser: is.userId, runAsGroup: is.userId, runAsNonRoot: is.boolean };

const SEARCH_LABEL = '_?[a-z0-9]([-_a-z0-9]*[a-z0-9])?';
const dnsConfig = object({
  nameservers: list(address, { maxItems: 3 }),
  searches: list(
    describe('A lowercase domain, with or without a trailing dot', {
      ...matchString(re`^${SEARCH_LABEL}(\.${SEARCH_LABEL})*\.?$`),
      maxLength: 254,
    }),
    { maxItems: 32 },
  ),
  options: list({
    type: 'object',
    required: ['name'],
    additionalProperties: false,
    properties: { name: is.NON_EMPTY, value: { type: 'string' } },
  }),
});

/** The fields that `extraPodSpec` cannot have, each with the reason or the value to use instead. */
const RESERVED_POD_FIELDS = {
  containers: 'it would replace the container of the run',
  initContainers: 'it would replace the containers of the drill',
  ephemeralContainers: 'kubectl debug adds them to a running pod',
  volumes: 'set it with extraVolumes',
  restartPolicy: 'set the number of retries with backoffLimit',
  activeDeadlineSeconds: 'set it with activeDeadlineSeconds or drill.activeDeadlineSeconds',
  terminationGracePeriodSeconds: 'set it with terminationGracePeriodSeconds',
  serviceAccountName: 'set it with serviceAccount.name',
  serviceAccount: 'set it with serviceAccount.name',
  automountServiceAccountToken: 'the pods do not use the Kubernetes API, so no token is mounted',
  enableServiceLinks: 'the pods do not use the variables of Services',
  hostNetwork: 'set it with hostNetwork; a drill never uses the host network',
  dnsPolicy: 'set it with dnsPolicy',
  dnsConfig: 'set it with dnsConfig',
  hostAliases: 'set it with hostAliases',
  imagePullSecrets: 'set it with imagePullSecrets',
  nodeSelector: 'set it with nodeSelector',
  tolerations: 'set it with tolerations',
  affinity: 'set it with affinity',
  priorityClassName: 'set it with priorityClassName',
  securityContext: 'set it with podSecurityContext',
};

const port = define('port', '1 to 65535', {
  type: ['integer', 'string'],
  minimum: 1,
  maximum: 65_535,
  pattern: `^${PORT}$`,
});
const objects = list({ type: 'object' });
const egress = define('egress', object({ ports: list(port), to: objects }));
const networkPolicy = object({
  enabled: is.flag,
  etcd: egress,
  store: egress,
  copy: egress,
  credentials: egress,
  proxy: egress,
  pushgateway: egress,
  heartbeat: egress,
  notify: egress,
  dns: egress,
  extraEgress: list(
    describe(
      'A rule with ports, to, or both. Without them, it would open everything. The API server drops other fields',
      { type: 'object', additionalProperties: false, properties: { ports: objects, to: objects } },
    ),
  ),
});

export const KUBERNETES_VALUES: Properties = {
  global: describe(
    'Other charts can have their values here, too',
    nullable('object', {
      properties: {
        imageRegistry: describe(
          'A host, with or without a port and a path. No scheme. Empty: none',
          string(re`^(([A-Za-z0-9.-]+|\[[0-9A-Fa-f:]+\])(:[0-9]+)?(/[a-z0-9._-]+)*/?)?$`),
        ),
        imagePullSecrets: pullSecrets,
      },
    }),
  ),
  enabled: describe('Not used here. A chart that depends on this one can use it as its condition', {
    enum: [true, null],
  }),
  nameOverride: namePart,
  fullnameOverride: namePart,
  image,
  imagePullSecrets: pullSecrets,
  commonLabels: is.labels,
  commonAnnotations: is.annotations,
  cronJobLabels: is.labels,
  cronJobAnnotations: is.annotations,
  jobLabels: is.labels,
  jobAnnotations: is.annotations,
  podLabels: is.labels,
  podAnnotations: is.annotations,
  extraEnv: list(envVariable),
  extraVolumes: list({ type: 'object', ...matchKeys({ name: volumeName }) }),
  extraVolumeMounts: list({
    type: 'object',
    ...matchKeys({ name: { ...volumeName, type: 'string' }, mountPath: is.NON_EMPTY }),
  }),
  hostNetwork: is.flag,
  dnsPolicy: { enum: ['', 'Default', 'ClusterFirst', 'ClusterFirstWithHostNet', 'None', null] },
  dnsConfig,
  hostAliases: list({
    type: 'object',
    additionalProperties: false,
    ...matchKeys({
      ip: address,
      hostnames: { type: 'array', minItems: 1, items: matchString(`^${DNS_NAME}$`) },
    }),
  }),
  nodeSelector: is.labels,
  tolerations: list(toleration),
  affinity: nullable('object'),
  priorityClassName: is.objectName,
  podSecurityContext: nullable('object', { properties: { ...user, fsGroup: is.userId } }),
  securityContext: nullable('object', {
    properties: {
      ...user,
      readOnlyRootFilesystem: is.boolean,
      allowPrivilegeEscalation: is.boolean,
      privileged: is.boolean,
    },
  }),
  resources: is.resources,
  extraPodSpec: nullable('object', {
    properties: Object.fromEntries(
      Object.entries(RESERVED_POD_FIELDS).map(([field, reason]) => [field, mustBe(`omitted: ${reason}`)]),
    ),
  }),
  serviceAccount: object({ create: is.flag, name: is.objectName, annotations: is.annotations }),
  networkPolicy,
  extraObjects: list(
    describe(
      'An object, or a string with one or more objects. Both can contain templates',
      nullable(['object', 'string'], { required: ['apiVersion', 'kind'] }),
    ),
  ),
};
