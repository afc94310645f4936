import assert from 'node:assert/strict';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { CHART, HELM_VERSIONS, type RenderOptions, render } from '../support/kubernetes/chart.ts';
import { type DryRun, startDryRun } from './dry-run.ts';

/** The user's volumes, mounts and variables must not duplicate or shadow those of the chart. */

let dryRun: DryRun;
before(async () => {
  dryRun = await startDryRun();
});
after(() => dryRun[Symbol.asyncDispose]());

const DRILL = { drill: { enabled: true } };

test("extraVolumeMounts can mount extra volumes and the chart's own", async () => {
  const values = {
    ...DRILL,
    metrics: { textfile: { enabled: true, hostPath: '' } },
    extraVolumes: [
      { name: 'certs', secret: { secretName: 'certs' } },
      { name: 'node-exporter', hostPath: { path: '/srv' } },
    ],
    extraVolumeMounts: [
      { name: 'certs', mountPath: '/certs', readOnly: true },
      { name: 'certs', mountPath: '/etc/ssl/one.pem', subPath: 'one.pem' },
      { name: 'node-exporter', mountPath: '/textfile' },
      { name: 'backups', mountPath: '/elsewhere' },
    ],
  };
  await dryRun.apply({ values });
  await dryRun.applyOnServer({ values });
});

const NFS = { name: 'nfs', nfs: { server: 'nfs.example.com', path: '/etcd' } };
const mounted = (name: string, mountPath: string) => ({
  extraVolumes: [{ name, emptyDir: {} }],
  extraVolumeMounts: [{ name, mountPath }],
});
const SECRETS = join(CHART, 'ci/s3-values.yaml');

/** Values that an API server would refuse, or that would shadow something -> the chart's message. */
const REFUSED: Record<string, [options: RenderOptions, message: RegExp]> = {
  'a second volume where the backups are': [
    { values: { extraVolumes: [NFS], extraVolumeMounts: [{ name: 'nfs', mountPath: '/backups' }] } },
    /\/backups is mounted twice, from the volumes backups and nfs.*set backup\.hostPath to ""/,
  ],
  'one where a claim is, written otherwise': [
    {
      values: {
        backup: { persistence: { enabled: true }, store: 'file:///srv/etcd' },
        ...mounted('mine', '/srv/etcd/'),
      },
    },
    /\/srv\/etcd is mounted twice/,
  ],
  'one over the certificates': [
    { values: { etcd: { tls: { existingSecret: 'etcd' } }, ...mounted('mine', '/pki') } },
    /\/pki is mounted twice, from the volumes pki and mine.*Change the mountPath in extraVolumeMounts\.$/m,
  ],
  'one over the CA': [
    { values: { etcd: { tls: { ca: { existingSecret: 'ca' } } }, ...mounted('mine', '/etcd-ca') } },
    /\/etcd-ca is mounted twice/,
  ],
  'one over the CA of the store': [
    {
      file: SECRETS,
      values: { backup: { s3: { ca: { existingSecret: 'ca' } } }, ...mounted('m', '/store-ca') },
    },
    /\/store-ca is mounted twice/,
  ],
  'one over the metrics': [
    { values: { metrics: { textfile: { enabled: true } }, ...mounted('mine', '/textfile') } },
    /\/textfile is mounted twice.*set metrics\.textfile\.hostPath to ""/,
  ],
  'one over what a drill works in': [
    { values: { ...DRILL, ...mounted('mine', '/drill') } },
    /\/drill is mounted twice, from the volumes drill and mine/,
  ],
  'two of extraVolumeMounts at one place': [
    {
      values: {
        extraVolumes: [NFS],
        extraVolumeMounts: ['/a', '/a'].map((mountPath) => ({ name: 'nfs', mountPath })),
      },
    },
    /\/a is mounted twice, from the volumes nfs and nfs/,
  ],
  'a volume under a name of the chart': [
    { values: mounted('backups', '/more') },
    /Two volumes are named backups.*Rename the one in extraVolumes/,
  ],
  'a volume under a name of the drill': [
    { values: { ...DRILL, ...mounted('drill', '/more') } },
    /Two volumes are named drill/,
  ],
  'a volume twice': [{ values: { extraVolumes: [NFS, NFS] } }, /Two volumes are named nfs/],
  'a volume that is none': [
    { values: { extraVolumeMounts: [{ name: 'nfs', mountPath: '/nfs' }] } },
    /mounts the volume nfs, but the pod of the run does not have it\. Add it to extraVolumes/,
  ],
  'a volume of the run in a drill': [
    { values: { ...DRILL, extraVolumeMounts: [{ name: 'etcd-ca', mountPath: '/ca' }] } },
    /mounts the volume etcd-ca, but the pod of the drill does not have it/,
  ],
  'a volume without a name': [
    { values: { extraVolumes: [{ emptyDir: {} }] } },
    /\/extraVolumes\/0': missing property 'name'/,
  ],
  'a variable twice': [
    { values: { extraEnv: ['1', '2'].map((value) => ({ name: 'HTTPS_PROXY', value })) } },
    /extraEnv has HTTPS_PROXY twice.*Remove one entry\./,
  ],
  'a variable twice, in the drill too': [
    { values: { ...DRILL, extraEnv: ['1', '1'].map((value) => ({ name: 'A', value })) } },
    /extraEnv has A twice/,
  ],
};

describe('duplicates', () => {
  for (const helm of HELM_VERSIONS) {
    for (const [what, [options, message]] of Object.entries(REFUSED)) {
      test(`helm ${helm} refuses ${what}`, () => assert.rejects(render({ helm, ...options }), { message }));
    }
  }
});
