import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { Cluster } from '../support/etcd/cluster.ts';
import { CONTROL_PLANE } from '../support/kubernetes/kubeadm.ts';

/** Objects that an operator creates before the chart is installed. */

/** A namespace that enforces a level of Pod Security. */
export function buildNamespace(name: string, level: 'restricted' | 'baseline' | 'privileged'): object {
  const labels = { 'pod-security.kubernetes.io/enforce': level };
  return { apiVersion: 'v1', kind: 'Namespace', metadata: { name, labels } };
}

/** A volume of the storage class `local` in a directory of the node. kubelet applies fsGroup to it. */
export function buildLocalVolume(name: string, path: string): object {
  const expression = { key: CONTROL_PLANE, operator: 'Exists' };
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name },
    spec: {
      accessModes: ['ReadWriteOnce'],
      storageClassName: 'local',
      capacity: { storage: '1Gi' },
      persistentVolumeReclaimPolicy: 'Retain',
      local: { path },
      nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [expression] }] } },
    },
  };
}

/** The Secret with what a client of that etcd needs, under the names that the chart expects. */
export async function buildEtcdSecret(namespace: string, name: string, { access }: Cluster): Promise<object> {
  const { tls } = access;
  if (tls === undefined) throw new Error('that etcd has no certificates');
  const files = { 'ca.crt': tls.ca, 'tls.crt': tls.cert, 'tls.key': tls.key };
  const stringData: Record<string, string> = {};
  for (const [key, path] of Object.entries(files)) stringData[key] = await readFile(path, 'utf8');
  return buildSecret(namespace, name, stringData);
}

export function buildSecret(namespace: string, name: string, stringData: Record<string, string>): object {
  return { apiVersion: 'v1', kind: 'Secret', metadata: { name, namespace }, stringData };
}

/** An EncryptionConfiguration for Secrets, with a new key that is named `key1`. */
export function buildEncryptionConfig(provider = 'secretbox'): string {
  const keys = [{ name: 'key1', secret: randomBytes(32).toString('base64') }];
  const resources = [{ resources: ['secrets'], providers: [{ [provider]: { keys } }, { identity: {} }] }];
  return JSON.stringify({
    apiVersion: 'apiserver.config.k8s.io/v1',
    kind: 'EncryptionConfiguration',
    resources,
  });
}

/** A CustomResourceDefinition that accepts any content. */
export function buildCrd(kind: string, group: string, annotations: object = {}): object {
  const names = { kind, plural: `${kind.toLowerCase()}s` };
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  return {
    apiVersion: 'apiextensions.k8s.io/v1',
    kind: 'CustomResourceDefinition',
    metadata: { name: `${names.plural}.${group}`, annotations },
    spec: {
      group,
      names,
      scope: 'Namespaced',
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  };
}
