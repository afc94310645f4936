import type { ApiServer } from './apiserver.ts';

/** Creates or changes objects. */
export async function apply(api: Pick<ApiServer, 'kubectlWithInput'>, ...objects: object[]): Promise<void> {
  const list = { apiVersion: 'v1', kind: 'List', items: objects };
  await api.kubectlWithInput(JSON.stringify(list), 'apply', '--filename=-');
}
