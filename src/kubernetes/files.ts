import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { rm, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { Failure, isBug, formatError } from '../errors.ts';
import { readRegular } from '../util/bounded.ts';
import { decodeText } from '../util/encoding.ts';
import type { Encryption } from './encryption.ts';
import { getString } from '../util/json.ts';

/** The port of a kube-apiserver in the same pod. */
export const SERVER_PORT = 6443;
/** The local port of a forwarded API server. On a control plane, the cluster's own server has the usual port. */
export const FORWARDED_PORT = 16_443;

/** The certificate that kube-apiserver creates for itself, in the directory of `--cert-dir`. */
const OWN_CERTIFICATE = 'apiserver.crt';
const USER = 'etcd-upkeep';

/**
 * Writes the files with which a kube-apiserver over a restored etcd starts: a key pair, which it requires; a token that may
 * read everything and change nothing; and an egress configuration that leads nowhere. Without that, the server would call
 * what the restored data names (APIServices, webhooks, nodes), in the live cluster.
 */
export async function writeServerFiles(
  directory: string,
  port: number,
  encryption: Encryption | undefined,
): Promise<void> {
  const token = randomBytes(32).toString('hex');
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const authority = { 'certificate-authority': OWN_CERTIFICATE };
  const files: Record<string, string | Buffer> = {
    'service-account.key': privateKey.export({ type: 'sec1', format: 'pem' }),
    'service-account.pub': publicKey.export({ type: 'spki', format: 'pem' }),
    'tokens.csv': `${token},${USER},${USER}\n`,
    'policy.jsonl': POLICY.map((spec) => `${JSON.stringify({ ...POLICY_KIND, spec })}\n`).join(''),
    'egress-selector.json': JSON.stringify(buildEgressConfig(join(resolve(directory), 'nowhere.sock'))),
    kubeconfig: JSON.stringify(buildKubeconfig('drill', `https://127.0.0.1:${port}`, authority, token)),
    ...(encryption && { 'encryption.json': JSON.stringify(encryption.config) }),
  };
  for (const [name, content] of Object.entries(files)) await writePrivateFile(join(directory, name), content);
}

/** Writes a private file. An old one is removed first: it could be a link, or have a mode that lets others read it. */
async function writePrivateFile(path: string, content: string | Buffer): Promise<void> {
  await rm(path, { force: true });
  await writeFile(path, content, { mode: 0o600, flag: 'wx' });
}

const POLICY_KIND = { apiVersion: 'abac.authorization.kubernetes.io/v1beta1', kind: 'Policy' };
/** One rule for all resources, one for `/readyz`, `/version` and other paths. */
const POLICY = [
  { user: USER, namespace: '*', resource: '*', apiGroup: '*', readonly: true },
  { user: USER, nonResourcePath: '*', readonly: true },
];

/** Sends every connection to the cluster or its control plane to a proxy whose socket does not exist. */
function buildEgressConfig(udsName: string): object {
  const connection = { proxyProtocol: 'HTTPConnect', transport: { uds: { udsName } } };
  return {
    apiVersion: 'apiserver.k8s.io/v1beta1',
    kind: 'EgressSelectorConfiguration',
    egressSelections: ['cluster', 'controlplane'].map((name) => ({ name, connection })),
  };
}

/** Address and credentials of an API server. */
export interface ApiAccess {
  /** The https URL, without a path. */
  server: string;
  /** The file with the CA of the server's certificate; kube-apiserver writes it when it starts. */
  caFile: string;
  token: string;
}

const MAX_BYTES = 2 ** 20;
const TIMEOUT_MS = 30_000;

/** The CA in a kubeconfig: the path of its file, or its content. */
type Authority = { 'certificate-authority': string } | { 'certificate-authority-data': string };

/** Returns a kubeconfig with one cluster, one user and one context, all with that name. To be written as JSON, which is YAML. */
export function buildKubeconfig(name: string, server: string, authority: Authority, token: string): object {
  return {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name, cluster: { server, ...authority } }],
    users: [{ name, user: { token } }],
    contexts: [{ name, context: { cluster: name, user: name } }],
    'current-context': name,
  };
}

/** Reads a kubeconfig that the command `apiserver` wrote. @throws Failure `configuration` for any other */
export async function readKubeconfig(path: string, signal: AbortSignal): Promise<ApiAccess> {
  try {
    const text = decodeText(await readConfigFile(path, signal));
    return parseAccess(JSON.parse(text), dirname(path));
  } catch (error) {
    signal.throwIfAborted();
    if (isBug(error)) throw error;
    const message = `the kubeconfig ${path} cannot be used: ${formatError(error)}; it should be the file that the apiserver command wrote`;
    throw new Failure('configuration', 'file-unusable', message, { cause: error });
  }
}

/** Reads one of the API server's files. */
export const readConfigFile = (path: string, signal: AbortSignal): Promise<Buffer> =>
  readRegular(path, MAX_BYTES, AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]));

function parseAccess(config: unknown, directory: string): ApiAccess {
  const server = getString(config, 'clusters', 0, 'cluster', 'server');
  const caFile = getString(config, 'clusters', 0, 'cluster', 'certificate-authority');
  const token = getString(config, 'users', 0, 'user', 'token');
  if (!/^https:\/\/[^/]+$/.test(server)) throw new Error('it specifies no server that begins with https://');
  if (caFile === '') throw new Error('it specifies no certificate-authority');
  if (token === '') throw new Error('it has no token');
  return { server, caFile: resolve(directory, caFile), token };
}
