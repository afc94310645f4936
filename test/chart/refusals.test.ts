import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CHART, pickHelm, runHelm } from '../support/kubernetes/chart.ts';
import { assertMentions } from '../support/util/mentions.ts';

/** Values that the schema accepts and a template refuses. */

const NFS = { name: 'nfs', nfs: { server: 'nfs.example.com', path: '/etcd' } };
const DRILL = { drill: { enabled: true } };
const OFF = { enabled: false };
const heartbeat = { existingSecret: 'monitor' };
const ETCD_ALERTS = ['QuotaUsage', 'Fragmentation', 'Alarm', 'NotCompacted', 'DefragmentationLong'];
const alerts = Object.fromEntries(ETCD_ALERTS.map((name) => [`Etcd${name}`, OFF]));

const mount = (name: string, mountPath: string) => ({
  extraVolumes: [{ name, emptyDir: {} }],
  extraVolumeMounts: [{ name, mountPath }],
});

/** The values, and the names that the message must mention. */
const REFUSED: [values: object, ...names: string[]][] = [
  [mount('mine', '/backups'), '/backups', 'mine', 'backup.hostPath'],
  [
    { backup: { persistence: { enabled: true }, store: 'file:///srv/etcd' }, ...mount('mine', '/srv/etcd/') },
    '/srv/etcd',
    'mine',
  ],
  [{ etcd: { tls: { existingSecret: 'etcd' } }, ...mount('mine', '/pki') }, '/pki', 'extraVolumeMounts'],
  [{ etcd: { tls: { ca: { existingSecret: 'ca' } } }, ...mount('mine', '/etcd-ca') }, '/etcd-ca'],
  [{ backup: { s3: { ca: { existingSecret: 'ca' } } }, ...mount('mine', '/store-ca') }, '/store-ca'],
  [{ metrics: { textfile: { enabled: true } }, ...mount('mine', '/textfile') }, 'metrics.textfile.hostPath'],
  [{ ...DRILL, ...mount('mine', '/drill') }, '/drill', 'mine'],
  [{ extraVolumes: [NFS], extraVolumeMounts: [1, 2].map(() => ({ name: 'nfs', mountPath: '/a' })) }, '/a'],
  [mount('backups', '/more'), 'backups', 'extraVolumes'],
  [{ ...DRILL, ...mount('drill', '/more') }, 'drill', 'extraVolumes'],
  [{ extraVolumes: [NFS, NFS] }, 'nfs', 'extraVolumes'],
  [{ extraVolumeMounts: [{ name: 'nfs', mountPath: '/nfs' }] }, 'nfs', 'extraVolumes'],
  [{ ...DRILL, extraVolumeMounts: [{ name: 'etcd-ca', mountPath: '/ca' }] }, 'etcd-ca', 'drill'],
  [{ extraEnv: ['1', '2'].map((value) => ({ name: 'HTTPS_PROXY', value })) }, 'extraEnv', 'HTTPS_PROXY'],
  [{ ...DRILL, extraEnv: ['1', '1'].map((value) => ({ name: 'MINE', value })) }, 'extraEnv', 'MINE'],
  [{ hostAliases: ['a', 'b'].map((name) => ({ ip: '10.0.0.1', hostnames: [name] })) }, '10.0.0.1'],
  [{ backup: { hostPath: '' }, ...mount('certs', '/etc/ssl') }, '/backups', 'backup.hostPath'],
  [{ backup: { copy: { store: 'file:///copies' } } }, '/copies', 'backup.copy.store'],
  [{ backup: { files: ['/etc/kubernetes/pki'] } }, 'backup.files', 'backup.ageRecipients'],
  [{ heartbeat, backup: { schedule: '@hourly', heartbeat } }, 'backup.heartbeat.secretKey'],
  [{ backup: { timeout: '23h61m' } }, 'backup.timeout', '24h'],
  [{ compaction: { retention: '3651d' } }, 'compaction.retention', '3650d'],
  [{ podSecurityContext: { runAsNonRoot: true } }, 'runAsNonRoot'],
  [{ securityContext: { runAsNonRoot: true } }, 'runAsNonRoot'],
  ...[
    { podSecurityContext: { runAsNonRoot: true, runAsUser: 0 } },
    { podSecurityContext: { runAsNonRoot: true }, securityContext: { runAsUser: 0 } },
  ].map((values): [object, string] => [
    { ...values, etcd: { tls: OFF }, backup: { persistence: { enabled: true } } },
    'runAsNonRoot',
  ]),
  [{ prometheusRule: { enabled: true, runs: OFF, jobs: OFF, alerts } }, 'prometheusRule.extraRules'],
  [{ drill: { enabled: true, kubernetes: { enabled: true } } }, 'drill.kubernetes.image', 'v1.20.0'],
  [{ browse: { enabled: true } }, 'drill.kubernetes.image', 'v1.20.0'],
];

test('the templates refuse values that cannot work, and name them', async (t) => {
  // The version that Helm assumes if it was built without its release flags.
  const command = ['template', 'etcd-upkeep', CHART, '--kube-version=1.20.0'];
  const messages: string[] = [];
  for (const [index, [values, ...names]] of REFUSED.entries()) {
    const output = await runHelm(command, { helm: pickHelm(index), values }).then(() => '', String);
    const [, message] = /execution error at \(.*?\):\s+(.*?)(?:\n\nUse --debug|$)/s.exec(output) ?? [];
    assert.ok(message, `${JSON.stringify(values)}: ${output}`);
    assertMentions(message, ...names);
    messages.push(`${JSON.stringify(values)}\n${message}`);
  }
  t.assert.snapshot(messages.join('\n\n'));
});
