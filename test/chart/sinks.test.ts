import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { listContainers, isCronJob, getPods, renderCronJob, renderPod } from '../support/kubernetes/chart.ts';
import { renderEach } from './batch-render.ts';
import { ALL_KINDS } from './values.ts';

test("only the job's pod mounts the node's directory for the metrics file", async () => {
  const values = {
    metrics: { textfile: { enabled: true, hostPath: '/srv/textfile' } },
    drill: { enabled: true },
  };
  const pod = await renderPod({ values });
  const volume = { name: 'textfile', hostPath: { path: '/srv/textfile', type: 'DirectoryOrCreate' } };
  assert.deepEqual(
    pod.volumes?.filter(({ name }) => name === 'textfile'),
    [volume],
  );
  const mount = { name: 'textfile', mountPath: '/textfile' };
  assert.ok(pod.containers[0].volumeMounts?.some((each) => isDeepStrictEqual(each, mount)));
  assert.doesNotMatch(JSON.stringify(await renderCronJob({ values }, 'drill')), /textfile/i);
  const own = {
    metrics: { textfile: { enabled: true, hostPath: '' } },
    extraVolumes: [{ name: 'mine', emptyDir: {} }],
    extraVolumeMounts: [{ name: 'mine', mountPath: '/textfile' }],
  };
  assert.ok((await renderPod({ values: own })).volumes?.every(({ name }) => name !== 'textfile'));
});

test('runs, backups, the guard and the drill get the webhook, from the values or extraEnv, and browse does not', async () => {
  const extraEnv = [
    { name: 'NOTIFY_ON', value: 'always' },
    { name: 'NOTIFY_WEBHOOK_URL', value: 'https://chat.example.com/hook' },
  ];
  const notify = { existingSecret: 'chat', when: 'always' };
  const rows = [{ notify }, { extraEnv }, { notify, extraEnv }];
  for (const manifests of await renderEach(
    rows.map((row) => ({ ...ALL_KINDS, backup: { schedule: '@hourly' }, ...row })),
  )) {
    const found = manifests.filter(isCronJob).flatMap(({ metadata, spec }) =>
      listContainers(spec.jobTemplate.spec.template.spec).flatMap((container) => {
        const names = ('env' in container ? container.env : []).map(({ name }) => name);
        const own = names.filter((name) => name.startsWith('NOTIFY_'));
        if (own.length === 0) return [];
        assert.deepEqual(own, ['NOTIFY_ON', 'NOTIFY_WEBHOOK_URL']);
        return `${metadata.name}/${container.name}`;
      }),
    );
    assert.deepEqual(found.toSorted(), [
      'etcd-upkeep-backup/etcd-upkeep',
      'etcd-upkeep-drill/drill',
      'etcd-upkeep-drill/fetch',
      'etcd-upkeep-drill/watchdog',
      'etcd-upkeep-guard/etcd-upkeep',
      'etcd-upkeep/etcd-upkeep',
    ]);
  }
});

test("a pod on the host network uses the cluster's DNS if, and only if, one of its addresses is a Service", async () => {
  const CLUSTER = 'ClusterFirstWithHostNet';
  const metrics = { pushgatewayUrl: 'http://pushgateway.monitoring.svc:9091' };
  const bucket = { store: 's3://bucket/etcd', s3: { endpoint: 'https://MinIO.minio.svc.cluster.local.' } };
  const cases: [values: object, policy?: string][] = [
    [{ metrics }, CLUSTER],
    [{ backup: bucket }, CLUSTER],
    [{ backup: { copy: bucket } }, CLUSTER],
    [{ etcd: { endpoints: ['https://10.0.0.1:2379', 'https://etcd.etcd.svc:2379'] } }, CLUSTER],
    [{ extraEnv: [{ name: 'HEARTBEAT_URL', value: 'http://kuma.ops.svc/api/push/1' }] }, CLUSTER],
    [{ extraEnv: [{ name: 'https_proxy', value: 'squid.ops.svc:3128' }] }, CLUSTER],
    [{ extraEnv: [{ name: 'NO_PROXY', value: '.svc,.cluster.local' }] }],
    [{ metrics: { pushgatewayUrl: 'http://push.svc.example.com' } }],
    [{ metrics, hostAliases: [{ ip: '10.0.0.1', hostnames: ['pushgateway.monitoring.svc'] }] }],
    [{ metrics, hostNetwork: false }],
    [{ metrics, dnsPolicy: 'Default' }, 'Default'],
  ];
  const rows = await renderEach(
    cases.map(([row]) => ({ clusterName: 'c', drill: { enabled: true }, ...row })),
  );
  assert.deepEqual(
    rows.map((manifests) => getPods(manifests).run['dnsPolicy']),
    cases.map(([, policy]) => policy),
  );
});
