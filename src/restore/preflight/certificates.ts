import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { Failure } from '../../errors.ts';
import { ignoring } from '../../storage/file/system.ts';
import type { ControlPlane } from '../host/member.ts';
import type { Node } from '../host/paths.ts';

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
      const text = path && (await ignoring(['ENOENT'], () => readFile(node.toLocalPath(onNode(path)))));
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
