import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { parse } from 'yaml';
import { Failure } from '../errors.ts';
import { at, listAt, textAt } from '../kubernetes/fields.ts';
import { ignoring } from '../storage/file/system.ts';
import type { ControlPlane } from './member.ts';
import type { Node } from './node.ts';
import { canRead, type SealedValue } from './sealed.ts';

// Whether the control plane can start on the restored data. Both faults would show only when the old data are out of use.

/** The flags of etcd and the API server that name certificates they show to others. */
const CERTIFICATE_FLAGS = [
  'cert-file',
  'peer-cert-file',
  'tls-cert-file',
  'etcd-certfile',
  'kubelet-client-certificate',
];

/**
 * Finds out until when all certificates of the control plane are valid.
 * @returns the earliest end; undefined if there are none
 * @throws Failure `refused` if one of them is not valid now
 */
export async function checkCertificates(
  node: Node,
  { pods }: Pick<ControlPlane, 'pods'>,
  now: Date,
): Promise<Date | undefined> {
  let earliest: Date | undefined;
  for (const { flag, onNode } of pods.values())
    for (const name of CERTIFICATE_FLAGS) {
      const path = flag(name);
      const text = path && (await ignoring(['ENOENT'], () => readFile(node.here(onNode(path)))));
      if (!path || !text) continue;
      const { validFromDate, validToDate } = new X509Certificate(text);
      if (validFromDate > now || validToDate < now)
        throw new Failure(
          'refused',
          `the certificate ${onNode(path)} is valid from ${dayOf(validFromDate)} to ${dayOf(validToDate)}, and here it is ` +
            `${dayOf(now)}: the control plane would not start again. Nothing was changed. Correct the clock, or renew it ` +
            '(kubeadm certs renew all), and run the same command again',
        );
      if (earliest === undefined || validToDate < earliest) earliest = validToDate;
    }
  return earliest;
}

const dayOf = (time: Date): string => time.toISOString().slice(0, 10);

/** One encrypted Secret for each key, which is named as `provider:name`. */
export type SealedSecrets = ReadonlyMap<string, SealedValue>;

/**
 * Compares the keys that a backup's Secrets are encrypted with and those that the API server has, and reads one Secret.
 * @throws Failure `refused` if one is missing, or another one has its name: no Secret could be read
 */
export async function checkEncryption(
  node: Node,
  { pods }: Pick<ControlPlane, 'pods'>,
  used: SealedSecrets,
): Promise<void> {
  const server = pods.get('kube-apiserver');
  if (server === undefined || used.size === 0) return;
  const path = server.flag('encryption-provider-config');
  const known =
    path === undefined
      ? new Map<string, Buffer[]>()
      : keysIn(await readFile(node.here(server.onNode(path)), 'utf8'));
  const missing = [...used].flatMap(([name, value]) =>
    known.get(name)?.some((secret) => canRead(secret, value) !== false) ? [] : [name],
  );
  if (missing.length === 0) return;
  throw new Failure(
    'refused',
    `the backup has Secrets that are encrypted with the key ${missing.join(', ')}, which ` +
      `${path ?? 'the API server, without --encryption-provider-config,'} does not have, or has with another secret: no Secret ` +
      'could be read. Nothing was changed. Add the key that was in use then to the file, and run the same command again',
  );
}

/** Entries for other resources can have keys of the same name. */
function keysIn(text: string): Map<string, Buffer[]> {
  const keys = new Map<string, Buffer[]>();
  const add = (name: string, secret: string): void => {
    keys.set(name, [...(keys.get(name) ?? []), Buffer.from(secret, 'base64')]);
  };
  for (const resource of listAt(parse(text, { merge: true, logLevel: 'error' }), 'resources'))
    for (const provider of listAt(resource, 'providers')) {
      for (const kind of ['aescbc', 'aesgcm', 'secretbox'])
        for (const key of listAt(provider, kind, 'keys'))
          add(`${kind}:${textAt(key, 'name')}`, textAt(key, 'secret'));
      if (at(provider, 'kms') !== undefined) add(`kms:${textAt(provider, 'kms', 'name')}`, '');
    }
  return keys;
}
