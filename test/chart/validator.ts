import type { Manifest } from '../support/kubernetes/chart.ts';
import { request } from '../support/util/http-request.ts';
import type { ApiServer } from '../support/kubernetes/apiserver.ts';

const COLLECTIONS: Record<string, string> = {
  CronJob: 'apis/batch/v1/namespaces/kube-system/cronjobs',
  PersistentVolumeClaim: 'api/v1/namespaces/kube-system/persistentvolumeclaims',
  ServiceAccount: 'api/v1/namespaces/kube-system/serviceaccounts',
};

/** The API server's error for an object, if it would refuse it. */
export type Validator = (object: Manifest) => Promise<string | undefined>;

/** Validates over HTTP, ten times faster than kubectl. Kinds that are not listed above are accepted. */
export async function createValidator(api: ApiServer): Promise<Validator> {
  const { authority } = api;
  const name = 'verdict';
  const admin = await authority.client({ name, commonName: name, organization: 'system:masters' });
  const tls = { ca: authority.ca, ...admin };
  return async (object) => {
    const path = COLLECTIONS[object.kind];
    if (path === undefined) return undefined;
    const { status, text } = await request(`${api.url}/${path}?dryRun=All&fieldValidation=Strict`, {
      tls,
      body: JSON.stringify(object),
      headers: { 'content-type': 'application/json' },
    });
    return status < 300 ? undefined : text;
  };
}
