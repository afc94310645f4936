import { freePort } from '../util/free-port.ts';
import { kubernetes } from '../tools/tools.ts';
import type { ApiServer } from './apiserver.ts';
import { buildControllerManagerFlags } from './flags.ts';
import { startComponent } from '../process/component.ts';

/** Starts kube-controller-manager and kube-scheduler without waiting for them. Tests wait for their effects. */
export async function startControllers(api: ApiServer, managerArgs: string[] = []): Promise<AsyncDisposable> {
  await using stack = new AsyncDisposableStack();
  const createFlags = async (name: string) => [
    `--kubeconfig=${await api.kubeconfigFor({ name, user: `system:${name}` })}`,
    '--bind-address=127.0.0.1',
    `--secure-port=${await freePort()}`,
    '--leader-elect=false',
  ];
  const manager = 'kube-controller-manager';
  const more = buildControllerManagerFlags({ tokenKey: api.tokenKey, ca: api.authority.ca });
  stack.use(
    startComponent(
      manager,
      [await kubernetes(manager), ...(await createFlags(manager)), ...more, ...managerArgs],
      api.folder,
    ),
  );
  const scheduler = 'kube-scheduler';
  stack.use(
    startComponent(scheduler, [await kubernetes(scheduler), ...(await createFlags(scheduler))], api.folder),
  );
  return stack.move();
}
