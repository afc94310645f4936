import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { ignoreErrors } from '../../util/fs.ts';
import type { ControlPlane } from '../host/member.ts';
import type { Node } from '../host/paths.ts';
import { refusalError } from '../plan/errors.ts';

/** The flags of Kubernetes components that name their own certificates. */
const CERTIFICATE_FLAGS = ['tls-cert-file', 'etcd-certfile', 'kubelet-client-certificate'];

/**
 * Checks that the certificates of the control plane are valid.
 * @returns the earliest expiry; undefined if there are no certificates
 * @throws Failure `refused` if a certificate is not valid now
 */
export async function checkCertificates(
  node: Node,
  { member, pods, k3s }: ControlPlane,
  now: Date,
): Promise<Date | undefined> {
  if (k3s) return undefined; // it renews its certificates at each start
  const paths = [...pods.values()].flatMap(({ getFlag, toHostPath }) =>
    CERTIFICATE_FLAGS.flatMap((name) => getFlag(name) || []).map(toHostPath),
  );
  let earliest: Date | undefined;
  for (const path of [member.tls?.cert, member.peerTls?.cert, ...paths]) {
    const text = path && (await ignoreErrors(['ENOENT'], () => readFile(node.toLocalPath(path))));
    if (!text) continue;
    const { validFromDate, validToDate } = new X509Certificate(text);
    if (validFromDate > now || validToDate < now)
      throw refusalError(
        'certificate-expiring',
        `the certificate ${path} is valid from ${formatDay(validFromDate)} to ${formatDay(validToDate)}, but the date on ` +
          `this node is ${formatDay(now)}: the control plane would not start again. Nothing was changed. Correct the clock, or renew the certificate ` +
          '(kubeadm certs renew all), and run the same command again',
      );
    if (earliest === undefined || validToDate < earliest) earliest = validToDate;
  }
  return earliest;
}

const formatDay = (time: Date): string => time.toISOString().slice(0, 10);
