import type { X509Certificate } from 'node:crypto';
import { readIfExists } from '../../util/fs.ts';
import { parseCertificate } from '../host/find-control-plane.ts';
import { refusalError } from '../plan/errors.ts';
import type { Target } from '../target.ts';

/** The flags of Kubernetes components that name their own certificates, and their CAs. */
const CERTIFICATE_FLAGS = ['tls-cert-file', 'etcd-certfile', 'kubelet-client-certificate'];
const CA_FLAGS = ['etcd-cafile', 'client-ca-file'];

/**
 * Checks that the certificates of the control plane and their CAs are valid.
 * @returns the earliest expiry; undefined if there are no certificates
 * @throws Failure `refused` if a certificate is not valid now
 */
export async function checkCertificates(target: Target, now: Date): Promise<Date | undefined> {
  if (target.k3s) return undefined; // it renews its certificates at each start
  const isValid = (one: X509Certificate): boolean => one.validFromDate <= now && now <= one.validToDate;
  const expiries: number[] = [];
  const requireValid = (what: string, choices: X509Certificate[], remedy: string): void => {
    const certificate = choices.find(isValid) ?? choices[0];
    if (certificate === undefined) return;
    const { validFromDate, validToDate } = certificate;
    if (!isValid(certificate))
      throw refusalError(
        'certificate-expiring',
        `${what} is valid from ${formatDay(validFromDate)} to ${formatDay(validToDate)}, but the date on this node is ` +
          `${formatDay(now)}: the control plane would not start again. Nothing was changed. Correct the clock, or ${remedy}. ` +
          'If etcd still fails, run the same command again',
      );
    expiries.push(validToDate.getTime());
  };

  const files = await readFiles(target, 'cert', CERTIFICATE_FLAGS);
  const own = files.flatMap(({ all }) => all);
  for (const { path, all } of await readFiles(target, 'ca', CA_FLAGS)) {
    // A bundle can keep an expired CA beside its successor.
    const issuers = all.filter((ca) => own.some((one) => one.checkIssued(ca)));
    requireValid(`the CA ${path}`, issuers, 'renew the CA on every node');
  }
  for (const { path, all } of files)
    requireValid(
      `the certificate ${path}`,
      all.slice(0, 1),
      'renew the certificate (kubeadm certs renew all)',
    );
  return expiries.length > 0 ? new Date(Math.min(...expiries)) : undefined;
}

/** Reads etcd's files of one kind, and those in the flags of the other components. */
function readFiles({ node, member, pods }: Target, kind: 'cert' | 'ca', flags: string[]) {
  const ofPods = [...pods.values()].flatMap(({ getFlag, toHostPath }) =>
    flags.flatMap((name) => getFlag(name) || []).map(toHostPath),
  );
  const paths = [member.tls, member.peerTls].flatMap((tls) => tls?.[kind] ?? []);
  return Promise.all(
    [...paths, ...ofPods].map(async (path) => {
      const blocks = (await readIfExists(node.toLocalPath(path)))?.split(/(?=-----BEGIN )/) ?? [];
      return { path, all: blocks.flatMap((pem) => parseCertificate(Buffer.from(pem)) ?? []) };
    }),
  );
}

const formatDay = (time: Date): string => time.toISOString().slice(0, 10);
