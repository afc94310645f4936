import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { ArchivedFile } from '../../backup/files.ts';
import type { Snapshot } from '../data/snapshot.ts';
import type { K3sServer } from '../host/member.ts';
import type { Node } from '../host/paths.ts';
import { readText } from '../host/systemd.ts';
import { refusalError } from '../plan/errors.ts';

// k3s keeps its certificate authorities and encryption keys in etcd, encrypted with the server's token. So the token is
// the only file that a restore needs.

export const getTokenPath = ({ directory }: K3sServer): string => join(directory, 'token');

/** A token is a password, or `K10<hash of the CA>::server:<password>`. */
const toPassword = (token: string): string => token.trim().replace(/^K10\w*::[^:]*:/, '');

/** The password of this server's token. Undefined on a new machine. */
export async function readPassword(node: Node, server: K3sServer): Promise<string | undefined> {
  return toPassword(server.token ?? (await readText(node, getTokenPath(server))) ?? '') || undefined;
}

/** `storageKey` in k3s' pkg/cluster/encrypt.go */
const toBootstrapKey = (password: string): string =>
  `/bootstrap/${createHash('sha256').update(password).digest('hex').slice(0, 12)}`;

/**
 * Checks that the token opens the backup. Otherwise k3s would find that out only after it has replaced the data.
 * @param keys the backup's keys below /bootstrap/
 * @returns the token file of the backup, if this machine needs it
 * @throws Failure `refused`
 */
export async function planToken(
  node: Node,
  server: K3sServer,
  snapshot: Snapshot,
  keys: readonly string[],
): Promise<ArchivedFile[]> {
  const { program, directory, token } = server;
  const path = getTokenPath(server);
  if (keys.length === 0)
    throw refusalError(
      'restore-other-cluster',
      `${snapshot.name} is not a backup of ${program}: it has no key below /bootstrap/. Nothing was changed`,
    );
  const fits = (password: string): boolean => keys.includes(toBootstrapKey(password));
  const own = await readPassword(node, server);
  if (own !== undefined && fits(own)) return [];
  const archived = own === undefined ? ((await snapshot.readFiles?.()) ?? []) : [];
  const file = archived.find(({ content }) => content && fits(toPassword(Buffer.from(content).toString())));
  if (file !== undefined) return [{ ...file, path, mode: 0o600 }];
  const copy = `copy the old file to ${path}, unless the backup includes it`;
  const [problem, remedy] =
    token !== undefined
      ? [`the token in the settings of ${program} is another one`, 'Set the old token there']
      : own !== undefined
        ? [`${path} has another one`, `Stop ${program}, rename ${directory}, and ${copy}`]
        : ['this machine has none', `Copy the old file to ${path}`];
  throw refusalError(
    'restore-keys-missing',
    `${snapshot.name} needs the token that its cluster had at that time, and ${problem}. Nothing was changed. If this ` +
      `node should run that cluster: ${remedy}. Then run the same command again`,
  );
}
