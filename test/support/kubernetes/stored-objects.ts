import type { Cluster } from '../etcd/cluster-handle.ts';

export interface StoredObject {
  apiVersion: string;
  kind: string;
  metadata: { name: string; namespace?: string };
  [field: string]: unknown;
}

const WHEN = '2026-01-01T00:00:00Z';

/**
 * Writes an object directly into etcd, for objects that an API server would refuse or act on at once. API servers read
 * JSON even if they write protobuf.
 */
export async function putObject(etcd: Cluster, key: string, object: StoredObject): Promise<void> {
  const own = { uid: crypto.randomUUID(), creationTimestamp: WHEN };
  const text = JSON.stringify({ ...object, metadata: { ...object.metadata, ...own } });
  await etcd.etcdctlWithInput(text, 'put', `/registry/${key}`);
}

/** An APIService that another server implements: its key and the object. */
export function buildApiService(
  group: string,
  service: { namespace: string; name: string; port: number },
): [key: string, object: StoredObject] {
  const metadata = { name: `v1.${group}` };
  const spec = {
    group,
    version: 'v1',
    groupPriorityMinimum: 1000,
    versionPriority: 10,
    insecureSkipTLSVerify: true,
    service,
  };
  return [
    `apiregistration.k8s.io/apiservices/${metadata.name}`,
    { apiVersion: 'apiregistration.k8s.io/v1', kind: 'APIService', metadata, spec },
  ];
}

/** A CRD with versions v1 and v2 and a conversion webhook. v2 is the storage version. */
export function buildCrd(resource: {
  group: string;
  plural: string;
  kind: string;
  converter: string;
}): [key: string, object: StoredObject] {
  const { group, plural, kind, converter } = resource;
  const metadata = { name: `${plural}.${group}` };
  const names = { plural, singular: kind.toLowerCase(), kind, listKind: `${kind}List` };
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  const webhook = { clientConfig: { url: converter }, conversionReviewVersions: ['v1'] };
  const spec = {
    group,
    scope: 'Namespaced',
    names,
    versions: ['v1', 'v2'].map((name) => ({ name, served: true, storage: name === 'v2', schema })),
    conversion: { strategy: 'Webhook', webhook },
  };
  const conditions = ['NamesAccepted', 'Established'].map((type) => ({
    type,
    status: 'True',
    reason: type,
    message: '',
    lastTransitionTime: WHEN,
  }));
  const status = { acceptedNames: names, storedVersions: ['v1', 'v2'], conditions };
  return [
    `apiextensions.k8s.io/customresourcedefinitions/${metadata.name}`,
    {
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata,
      spec,
      status,
    },
  ];
}
