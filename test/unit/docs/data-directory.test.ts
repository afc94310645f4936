import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { read } from '../../support/docs/pages.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

// How docs/restore-by-hand.md finds the node's data directory. test/e2e/restore.test.ts follows the page on a node.

const [FUNCTIONS] = /^flag\(\)[^]*?(?=^if )/m.exec(read('docs/restore-by-hand.md')) ?? assert.fail();

const KUBEADM = `spec:
  containers:
  - command:
    - etcd
    - --data-dir=/var/lib/etcd
    livenessProbe:
      httpGet:
        path: /livez
    name: etcd
    volumeMounts:
    - mountPath: /var/lib/etcd
      name: etcd-data
    - mountPath: /etc/kubernetes/pki/etcd
      name: etcd-certs
  hostNetwork: true
  volumes:
  - hostPath:
      path: /etc/kubernetes/pki/etcd
      type: DirectoryOrCreate
    name: etcd-certs
  - hostPath:
      path: /var/lib/etcd
      type: DirectoryOrCreate
    name: etcd-data
`;
const [FLAG, HOST_PATH, MOUNT_NAME] = ['=/var/lib/etcd', ' path: /var/lib/etcd', 'name: etcd-data'];

const LAYOUTS: Record<string, [manifest: string, directory: string]> = {
  'the default': [KUBEADM, '/var/lib/etcd/'],
  'another hostPath': [KUBEADM.replace(HOST_PATH, '$&-new'), '/var/lib/etcd-new/'],
  'another path everywhere': [KUBEADM.replaceAll('/var/lib/etcd', '/data/'), '/data/'],
  'another path only in the container': [
    KUBEADM.replaceAll(/(=|Path: )\/var\/lib\/etcd/g, '$1/data'),
    '/var/lib/etcd/',
  ],
  'a directory below the mount': [KUBEADM.replace(FLAG, '$&/new'), '/var/lib/etcd/new/'],
  'a subPath': [KUBEADM.replace(MOUNT_NAME, '$&\n      subPath: new'), '/var/lib/etcd/new/'],
  'quotes and comments': [KUBEADM.replace(HOST_PATH, ' #$&\n      path: "/data" # new'), '/data/'],
  'a new volume beside the old one': [
    `${KUBEADM.replace(MOUNT_NAME, 'name: new')}  - name: new\n    hostPath:\n      path: /data\n`,
    '/data/',
  ],
  'a mount of the parent directory': [
    KUBEADM.replace('mountPath: /etc/kubernetes/pki/etcd', 'mountPath: /var/lib'),
    '/var/lib/etcd/',
  ],
  'a mount inside another one': [
    KUBEADM.replace(FLAG, '$&/new')
      .replace('mountPath: /var/lib/etcd', '$&/new')
      .replace('mountPath: /etc/kubernetes/pki/etcd', 'mountPath: /var/lib/etcd'),
    '/var/lib/etcd/',
  ],
  'volumes before containers': [
    KUBEADM.replace(/( {2}containers:[^]*)( {2}volumes:[^]*)/, '$2$1'),
    '/var/lib/etcd/',
  ],
  'flow style': [KUBEADM.replaceAll(/hostPath:\s+(.*)\s+(.*)/g, 'hostPath: {$1, $2}'), '/var/lib/etcd/'],
  'no volume for --data-dir': [KUBEADM.replace(FLAG, '$&-new'), ''],
};

for (const [layout, [manifest, directory]] of Object.entries(LAYOUTS))
  test(`with ${layout}, the restore by hand finds ${directory || 'no directory'}`, async () => {
    await using scratch = await scratchFolder('manifest');
    const pod = join(scratch.path, 'etcd.yaml');
    await writeFile(pod, manifest);
    const script = `pod=${pod}\n${FUNCTIONS}on_node "$(flag data-dir)"`;
    assert.equal(execFileSync('bash', ['-euc', script], { encoding: 'utf8' }).trim(), directory);
  });
