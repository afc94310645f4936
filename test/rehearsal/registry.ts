import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { once } from 'node:events';
import { join } from 'node:path';
import { type Component, startComponent } from '../support/process/component.ts';
import { createAuthority } from '../support/tls/pki.ts';
import { dockerRegistry } from '../support/tools/tools.ts';

// A registry on loopback. In the rehearsal's machines it has the names of the real ones, so the workflows run unchanged.

export const ADDRESS = '127.77.0.1';
const NAMES = ['ghcr.io', 'quay.io', 'registry-1.docker.io'];
export const HOSTS = `${ADDRESS} ${NAMES.join(' ')}\n`;

/** Writes the settings and certificates into the directory, and returns the path of the CA's. */
export async function configureRegistry(folder: string): Promise<string> {
  const authority = await createAuthority(folder);
  const { cert, key } = await authority.server({ name: 'registry', hosts: NAMES });
  const settings = {
    version: '0.1',
    storage: { filesystem: { rootdirectory: join(folder, 'storage') } },
    http: { addr: `${ADDRESS}:443`, tls: { certificate: cert, key } },
  };
  await writeFile(join(folder, 'config.yaml'), JSON.stringify(settings));
  return authority.ca;
}

export async function startRegistry(folder: string): Promise<Component> {
  const registry = startComponent(
    'registry',
    [await dockerRegistry(), 'serve', join(folder, 'config.yaml')],
    folder,
  );
  await registry.waitUntil('listening', async () => {
    const socket = connect(443, ADDRESS);
    await once(socket, 'connect');
    return socket.destroy().destroyed;
  });
  return registry;
}
