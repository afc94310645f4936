import { randomBytes } from 'node:crypto';
import { chmod, link, lstat, mkdir, open, readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { ArchivedFile } from '../../backup/files.ts';
import { Failure } from '../../errors.ts';
import { escapeControls } from '../../util/format.ts';
import { exists, ignoreErrors, syncDirectory } from '../../util/fs.ts';
import {
  createUnprovisionedMember,
  ETCD_CA_KEY,
  isLocalAddress,
  parseCertificate,
  parseIdentity,
  PEER_CERTIFICATE,
  PKI,
} from '../host/find-control-plane.ts';
import type { LocalMember } from '../host/member.ts';
import type { Node } from '../host/paths.ts';
import { refusalError } from '../plan/errors.ts';
import { extractAddress, parseInitialCluster } from '../plan/members.ts';
import { formatParagraphs } from '../plan/text.ts';
import type { Snapshot } from '../source.ts';

/** What a restore does with the BACKUP_FILES on a new machine. */
interface FilePlan {
  /** The files can change the member's name and address. */
  member: LocalMember;
  /** The files that the node lacks, and the restore creates. */
  files: ArchivedFile[];
  /** Paragraphs for the plan. */
  text: string;
}

/** kubeadm's certificates that contain the name and the address of their node, without the extension. */
const NODE_CERTIFICATES = [`${PKI}/apiserver`, `${PKI}/etcd/server`, `${PKI}/etcd/peer`];
/** The CA that signs each certificate that kubeadm can issue again. */
const ISSUERS: Readonly<Record<string, string>> = {
  [`${PKI}/apiserver`]: `${PKI}/ca`,
  [`${PKI}/apiserver-kubelet-client`]: `${PKI}/ca`,
  [`${PKI}/front-proxy-client`]: `${PKI}/front-proxy-ca`,
  [`${PKI}/apiserver-etcd-client`]: `${PKI}/etcd/ca`,
  [`${PKI}/etcd/server`]: `${PKI}/etcd/ca`,
  [`${PKI}/etcd/peer`]: `${PKI}/etcd/ca`,
  [`${PKI}/etcd/healthcheck-client`]: `${PKI}/etcd/ca`,
};
/** The files that kubeadm init writes. It refuses those of another installation. */
const KUBEADM_OUTPUT = /^\/etc\/kubernetes\/((manifests|stopped-for-restore|tmp)(\/|$)|[^/]+\.conf$)/;

const stripExtension = (path: string): string => path.replace(/\.(crt|key|pub)$/, '');

/**
 * Decides which files of a backup a new machine gets. It changes nothing.
 * @param detected the member by the node's own certificate, or else by its host name and address
 * @param initialCluster names this machine if it has a single member
 * @throws Failure `configuration` if neither the node nor the backup has etcd's certificates
 */
export async function planFiles(
  node: Node,
  detected: LocalMember,
  snapshot: Snapshot,
  initialCluster: string | undefined,
): Promise<FilePlan> {
  const hasCertificate = await exists(node.toLocalPath(PEER_CERTIFICATE));
  const hasPki = hasCertificate || (await exists(node.toLocalPath(ETCD_CA_KEY)));
  const problems: string[] = [];
  const archived =
    (await snapshot.readFiles?.().catch((error: unknown) => {
      if (!hasPki || !(error instanceof Failure) || error.kind !== 'backup') throw error;
      problems.push(`No files are unpacked: ${error.message}`);
    })) ?? [];
  const contents = new Map(archived.map(({ path, content }) => [path, content]));
  if (!hasPki && !contents.has(ETCD_CA_KEY) && !contents.has(PEER_CERTIFICATE))
    throw new Failure(
      'configuration',
      'restore-keys-missing',
      `there is no etcd on this node, and ${snapshot.name} does not include ${PKI}. On a new machine, copy that directory ` +
        'here, or use a backup with BACKUP_FILES. Otherwise run the command on a control-plane node, or add --into DIR',
    );
  const oldCertificate = contents.get(PEER_CERTIFICATE);
  const old = oldCertificate && parseIdentity(oldCertificate);
  const keepsOld = old && (isLocalAddress(old.address) || !contents.has(ETCD_CA_KEY));
  const member = hasCertificate
    ? detected
    : (parseOwnMember(initialCluster) ?? (keepsOld ? createUnprovisionedMember(old) : detected));
  const address = extractAddress(member.peerUrls);
  const hasMoved = old !== undefined && (old.name !== member.name || old.address !== address);

  const isReissued = (path: string): boolean => {
    const name = stripExtension(path);
    if (!contents.has(`${ISSUERS[name]}.key`)) return false;
    const certificate = parseCertificate(contents.get(`${name}.crt`) ?? new Uint8Array());
    return (
      (hasMoved && NODE_CERTIFICATES.includes(name)) || !(certificate && certificate.validToDate > new Date())
    );
  };
  const leftOut = archived.filter(({ path }) => KUBEADM_OUTPUT.test(path) || isReissued(path));
  const wanted = archived.filter((file) => !leftOut.includes(file));
  const missing: ArchivedFile[] = [];
  const different: string[] = [];
  for (const file of wanted) {
    const state = await compareFile(node.root, file);
    if (state === 'missing') missing.push(file);
    if (state === 'different') different.push(file.path);
  }
  // A key does not work with another certificate than its own.
  const files = missing.filter(({ path }) => !different.map(stripExtension).includes(stripExtension(path)));

  const oldNames = parseCertificate(contents.get(`${PKI}/apiserver.crt`) ?? new Uint8Array())?.subjectAltName;
  const paragraphs = [
    ...problems,
    formatList(
      'These files from the backup will be created. Check the paths, because backups are not signed:',
      files.map(formatFile),
    ),
    formatList(
      'These files differ from the backup, and stay as they are. To use the files from the backup, move them away first:',
      different,
    ),
    formatList(
      'These files are not unpacked, because kubeadm init creates them:',
      leftOut.map(({ path }) => path),
    ),
    hasMoved &&
      `The files are from ${old.name} (${old.address}), and this machine is ${member.name} (${address}). Other nodes and ` +
        `kubeconfigs still use the old control-plane endpoint: point it to this machine, and keep it in the API server's ` +
        `certificate, which had: ${oldNames ?? 'unknown names'}`,
    !hasCertificate &&
      !keepsOld &&
      initialCluster === undefined &&
      'To give this machine another name or address, add --initial-cluster NAME=https://ADDRESS:2380.',
    !isLocalAddress(address) &&
      `${address} is not an address of this machine. Assign it before kubeadm init.` +
        (hasCertificate
          ? ` Or stop here, remove ${NODE_CERTIFICATES.map((name) => `${name}.*`).join(' ')}, and run the same command again.`
          : ''),
  ];
  return { member, files, text: formatParagraphs(...paragraphs) };
}

function parseOwnMember(initialCluster: string | undefined): LocalMember | undefined {
  const [only, ...others] = initialCluster === undefined ? [] : parseInitialCluster(initialCluster);
  const [url] = only?.peerUrls ?? [];
  if (only === undefined || url === undefined || others.length > 0) return undefined;
  return createUnprovisionedMember({ name: only.name, address: extractAddress(url) });
}

/** Formats a list. Control characters are escaped, so that a name cannot add lines to the plan. */
const formatList = (heading: string, items: readonly string[]): string =>
  items.length === 0 ? '' : [heading, ...items.map(escapeControls)].join('\n  ');

const formatFile = ({ path, mode, content }: ArchivedFile): string =>
  `${mode.toString(8).padStart(4, '0')}  ${path}${content === undefined ? '/' : ''}`;

/**
 * Compares an archived file with the node's. Modes are not compared.
 * @param root the directory with the node's files
 * @throws Failure `refused` if a parent is a symlink or a file, because the write would go to another path
 */
async function compareFile(
  root: string,
  { path, content }: ArchivedFile,
): Promise<'missing' | 'same' | 'different'> {
  for (const parent of listParents(path)) {
    const status = await ignoreErrors(['ENOENT'], () => lstat(join(root, parent)));
    if (status === undefined) return 'missing';
    if (!status.isDirectory())
      throw refusalError(
        'restore-node-misconfigured',
        `${path} cannot be unpacked: ${parent} is a symlink or a file. Make it a directory, and run the same command again`,
      );
  }
  const status = await ignoreErrors(['ENOENT'], () => lstat(join(root, path)));
  if (status === undefined) return 'missing';
  if (content === undefined) return status.isDirectory() ? 'same' : 'different';
  const isSame =
    status.isFile() && status.size === content.length && (await readFile(join(root, path))).equals(content);
  return isSame ? 'same' : 'different';
}

/** Lists the parent directories from the top down, without `/`. */
const listParents = (path: string): string[] =>
  dirname(path) === '/' ? [] : [...listParents(dirname(path)), dirname(path)];

/** Creates the files that are missing, each atomically and durably. It replaces nothing, and can be repeated. */
export async function unpackFiles(root: string, files: readonly ArchivedFile[]): Promise<void> {
  for (const file of files) {
    if ((await compareFile(root, file)) !== 'missing') continue;
    const target = join(root, file.path);
    await mkdir(dirname(target), { recursive: true, mode: 0o755 });
    if (file.content === undefined) {
      await mkdir(target, { mode: file.mode });
      await chmod(target, file.mode); // regardless of the umask
    } else await createFile(target, file.content, file.mode);
    await syncDirectory(dirname(target));
  }
}

async function createFile(path: string, content: Uint8Array, mode: number): Promise<void> {
  const temporary = join(dirname(path), `.etcd-upkeep-${randomBytes(4).toString('hex')}`);
  try {
    await using file = await open(temporary, 'wx', 0o600);
    await file.writeFile(content);
    await file.chmod(mode);
    await file.sync();
    await link(temporary, path); // unlike a rename, this fails if the file exists
  } finally {
    await rm(temporary, { force: true });
  }
}
