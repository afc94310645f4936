import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Manifest, render } from '../support/kubernetes/chart.ts';
import { renderSubchart } from './wrapper.ts';
import { formatKindAndName } from './server.ts';

const LONG =
  'from {{ printf "%s, with so many words that YAML would fold them in the middle of what is a template" .Release.Name }}';

const MAP = {
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name: '{{ include "etcd-upkeep.fullname" . }}-map' },
  data: {
    plain: "it's as it is: # 'quoted' \"twice\"",
    level: '{{ .Values.logLevel }}',
    long: LONG,
    quoted: 'it\'s {{ "it\'s" }}',
    lines: 'first\n  second {{ .Release.Namespace }}\n',
    '{{ .Release.Name }}.key': 'yes',
  },
};
const TEXT = `apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-text
  labels:
    {{- include "etcd-upkeep.labels" . | nindent 4 }}
data:
  {{- range .Values.etcd.endpoints }}
  endpoint: {{ . | quote }}
  {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: second}
`;
const RULE = {
  apiVersion: 'example.com/v1',
  kind: 'Thing',
  metadata: { name: 'thing' },
  spec: {
    large: 10_000_000,
    small: 0.00001,
    on: false,
    list: ['{{ .Release.Name }}', 1, { a: '{{ 1 }}' }],
    empty: [],
  },
};

async function added(extraObjects: unknown): Promise<Manifest[]> {
  const standard = new Set((await render()).map(formatKindAndName));
  const all = await render({ values: { extraObjects } });
  return all.filter((manifest) => !standard.has(formatKindAndName(manifest)));
}

test('each string of a map in extraObjects is a template, and nothing else changes', async () => {
  assert.deepEqual(await added([MAP]), [
    {
      ...MAP,
      metadata: { name: 'etcd-upkeep-map' },
      data: {
        plain: MAP.data.plain,
        level: 'info',
        long: 'from etcd-upkeep, with so many words that YAML would fold them in the middle of what is a template',
        quoted: "it's it's",
        lines: 'first\n  second kube-system\n',
        'etcd-upkeep.key': 'yes',
      },
    },
  ]);
  const spec = { ...RULE.spec, list: ['etcd-upkeep', 1, { a: '1' }] };
  assert.deepEqual(await added([RULE]), [{ ...RULE, spec }]);
});

test("a string in extraObjects can hold several objects, and use the chart's values and helpers", async () => {
  const [first, second, ...others] = await added([TEXT]);
  assert.deepEqual(
    [first?.metadata.name, second?.metadata.name, others.length],
    ['etcd-upkeep-text', 'second', 0],
  );
  assert.equal(first?.metadata.labels['app.kubernetes.io/name'], 'etcd-upkeep');
  assert.match(JSON.stringify(first), /"endpoint":"https:\/\/127\.0\.0\.1:2379"/);
});

test('each of extraObjects is a separate document, and empty ones are omitted', async () => {
  assert.equal((await added([MAP, TEXT, '', null, '{{ if false }}x{{ end }}', RULE])).length, 4);
  assert.deepEqual(await added([]), []);
  assert.deepEqual(await added(null), []);
});

test('extraObjects render the same in a subchart with Helm 3', async () => {
  const values = { extraObjects: [MAP, TEXT, RULE] };
  assert.deepEqual(await renderSubchart({ helm: '3.22', values }), await render({ values }));
});
