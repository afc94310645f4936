import { delimiter } from 'node:path';

/** The settings of the Linux namespaces that an end-to-end test file runs in. */
interface Namespaces {
  /** The control group that pods run below. */
  cgroup: string;
  /** An address of the private network, beside loopback. */
  address: string;
}

/** The images that `npm run test:e2e` prepares for all test files. */
interface Images {
  /** Files with the images that a node begins with. */
  archives: string[];
  /** The file with the image of kube-apiserver, for the nodes that ask for it. */
  kubeApiServer: string;
  /** The name of the image whose process holds a pod's namespaces. */
  pause: string;
}

const VARIABLE = 'ETCD_UPKEEP_E2E_';

/** Whether this process is in namespaces of its own. */
export const IN_NAMESPACES = process.env[`${VARIABLE}ADDRESS`] !== undefined;

/** The environment variables that pass the settings to the tests. */
export function buildNamespacesEnv({ cgroup, address }: Namespaces): Record<string, string> {
  return { [`${VARIABLE}CGROUP`]: cgroup, [`${VARIABLE}ADDRESS`]: address };
}

export function buildImagesEnv({ archives, kubeApiServer, pause }: Images): Record<string, string> {
  return {
    [`${VARIABLE}ARCHIVES`]: archives.join(delimiter),
    [`${VARIABLE}KUBE_APISERVER`]: kubeApiServer,
    [`${VARIABLE}PAUSE`]: pause,
  };
}

/** Reads the settings. Throws outside the namespaces, where a node would take the machine's port 2379. */
export function readSandbox(): Namespaces & Images {
  return {
    cgroup: read('CGROUP'),
    address: read('ADDRESS'),
    archives: read('ARCHIVES').split(delimiter),
    kubeApiServer: read('KUBE_APISERVER'),
    pause: read('PAUSE'),
  };
}

/** The control group of the hosts with systemd. They can outlive the control plane, which removes its own group. */
export const getSystemdCgroup = (pods = read('CGROUP')): string => `${pods}-systemd`;

function read(name: string): string {
  const value = process.env[`${VARIABLE}${name}`];
  if (!value) throw new Error('a node needs a network of its own: run its tests with npm run test:e2e');
  return value;
}
