import { existsSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { installMissing, unpackPackage } from '../support/tools/debian.ts';
import { buildImagesEnv } from '../support/kubernetes/sandbox.ts';
import { PACKAGE_FOLDER } from './etcd-hosts.ts';
import { PAUSE, prepareImages } from './images.ts';

const PACKAGES = {
  containerd: '/usr/bin/containerd',
  runc: '/usr/sbin/runc',
  'containernetworking-plugins': '/usr/lib/cni/ptp',
  iproute2: '/usr/sbin/ip',
  systemd: '/lib/systemd/systemd',
  busybox: '/bin/busybox',
  zstd: '/usr/bin/zstd',
  curl: '/usr/bin/curl',
  'libcap2-bin': '/usr/sbin/setcap',
};

/** Installs packages and builds the images of the end-to-end tests. Returns the environment that names them. */
export async function prepareEndToEnd(): Promise<Record<string, string>> {
  if (process.getuid?.() !== 0)
    throw new Error('the end-to-end tests make namespaces: run them as root, on Linux');
  await installMissing('the end-to-end test', PACKAGES);
  if (!existsSync(`${PACKAGE_FOLDER}/usr/bin/etcd`)) {
    await mkdir(PACKAGE_FOLDER, { recursive: true });
    await unpackPackage('etcd-server', PACKAGE_FOLDER);
  }
  return buildImagesEnv({ ...(await prepareImages()), pause: PAUSE });
}
