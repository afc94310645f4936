import { createHash } from 'node:crypto';
import { access, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { readEtcdVersion } from '../../../build/notices/update-etcdutl.ts';
import { buildTool } from './build-tool.ts';
import { assertNotUnitTier } from './unit-tier.ts';
import { REPOSITORY } from '../util/repository.ts';
import { plainEnv, PREPARE_TIMEOUT_MS, runProgram } from '../process/run-program.ts';
import {
  ACTIONLINT,
  AWS_CLI,
  AZURITE,
  BUILDKIT,
  CRICTL,
  defineAge,
  DOCKER_COMPOSE,
  DOCKER_REGISTRY,
  ETCD_3_3,
  type EtcdVersion,
  defineEtcdctl,
  defineEtcd,
  defineEtcdutl,
  FAILING_ETCD,
  FAKE_GCS,
  HELM_DOCS,
  type HelmVersion,
  defineHelm,
  K3S,
  KINE,
  type KubernetesProgram,
  type KubernetesVersion,
  defineKubernetes,
  MINIO,
  MINIO_CLIENT,
  NODE_EXPORTER,
  PROMETHEUS,
  PROMTOOL,
  PUSHGATEWAY,
  RCLONE,
  type Tool,
  VERSITYGW,
} from './tool-list.ts';

export type { EtcdVersion, HelmVersion, KubernetesProgram, KubernetesVersion } from './tool-list.ts';

export const CACHE = join(REPOSITORY, '.cache/tools');

/** Replaces pinned versions, for example `{"age-1.4": "1.5.0"}`. */
const OTHER_VERSIONS: Record<string, string> = JSON.parse(process.env['TEST_TOOL_VERSIONS'] ?? '{}');

const found = new Map<string, Promise<string>>();

/** The path of the etcd server of that version. */
export function etcdBinary(version: EtcdVersion): Promise<string> {
  return findTool(defineEtcd(version));
}

/** The server with its own fail points, which it serves at the address in GOFAIL_HTTP. */
export function failingEtcd(): Promise<string> {
  return findTool(FAILING_ETCD);
}

/** Only for long tests: no tier prepares it. */
export function etcd33(): Promise<string> {
  return findTool(ETCD_3_3);
}

/** Only for long tests: no tier prepares it. */
export function kine(): Promise<string> {
  return findTool(KINE);
}

/** Only for long tests: no tier prepares it. */
export function k3s(): Promise<string> {
  return findTool(K3S);
}

/** These are only for long tests, and need micromamba. */
export const minio = (): Promise<string> => findTool(MINIO);
export const minioClient = (): Promise<string> => findTool(MINIO_CLIENT);
export const rclone = (): Promise<string> => findTool(RCLONE);
export const awsCli = (): Promise<string> => findTool(AWS_CLI);

export function etcdctl(version: EtcdVersion = '3.6'): Promise<string> {
  return findTool(defineEtcdctl(version));
}

/** The path of etcdutl. etcd 3.4 has none, and uses `etcdctl snapshot restore`. */
export function etcdutl(version: Exclude<EtcdVersion, '3.4'> = '3.6'): Promise<string> {
  return findTool(defineEtcdutl(version));
}

/** The path of etcdutl in the exact version that the image has. */
export function imageEtcdutl(): Promise<string> {
  return findTool({ ...defineEtcdutl('3.6'), version: readEtcdVersion() });
}

export function helm(version: HelmVersion = '4.3'): Promise<string> {
  return findTool(defineHelm(version));
}

export function helmDocs(): Promise<string> {
  return findTool(HELM_DOCS);
}

export function actionlint(): Promise<string> {
  return findTool(ACTIONLINT);
}

export function versitygw(): Promise<string> {
  return findTool(VERSITYGW);
}

export function fakeGcs(): Promise<string> {
  return findTool(FAKE_GCS);
}

export function azurite(): Promise<string> {
  return findTool(AZURITE);
}

/** age or age-keygen, the standard commands. */
export function age(name: 'age' | 'age-keygen' = 'age'): Promise<string> {
  return findTool(defineAge(name));
}

export function dockerCompose(): Promise<string> {
  return findTool(DOCKER_COMPOSE);
}

export const crictl = (): Promise<string> => findTool(CRICTL);

export const buildkit = (): Promise<string> => findTool(BUILDKIT);

export const dockerRegistry = (): Promise<string> => findTool(DOCKER_REGISTRY);

export function prometheus(): Promise<string> {
  return findTool(PROMETHEUS);
}

export function promtool(): Promise<string> {
  return findTool(PROMTOOL);
}

export function nodeExporter(): Promise<string> {
  return findTool(NODE_EXPORTER);
}

export function pushgateway(): Promise<string> {
  return findTool(PUSHGATEWAY);
}

export function kubernetes(program: KubernetesProgram, version?: KubernetesVersion): Promise<string> {
  return findTool(defineKubernetes(program, version));
}

/** The tests' own generator of bbolt databases. */
export const boltMaker = (): Promise<string> => findOwnTool('bolt-maker', 'bolt/maker');

/** The tests' own file system that refuses some calls. */
export const fuseFolder = (): Promise<string> => findOwnTool('fuse-folder', 'stores/fuse-folder');

/** Has no version except its source, so that each change of it is built again. */
function findOwnTool(name: string, directory: string): Promise<string> {
  const known = found.get(name) ?? buildFromSource(name, join(REPOSITORY, 'test/support', directory));
  found.set(name, known);
  return known;
}

async function buildFromSource(name: string, folder: string): Promise<string> {
  assertNotUnitTier(name);
  const hash = createHash('sha256');
  for (const file of (await readdir(folder)).toSorted())
    hash.update(`${file}\0`).update(await readFile(join(folder, file)));
  const version = hash.digest('hex').slice(0, 12);
  const cached = join(CACHE, `${name}-${version}`);
  if (!(await exists(cached)))
    await buildTool({ name, version, versionArgs: [], package: '', folder }, cached);
  return cached;
}

/**
 * Finds a tool at `ETCD_3_6_BIN` (`HELM_4_3_BIN`, ...), then on the PATH in the required version, then in the cache.
 * Otherwise builds it into the cache. Throws if the variable names another version.
 */
function findTool(pinned: Tool): Promise<string> {
  const wanted = { ...pinned, version: OTHER_VERSIONS[`${pinned.name}-${pinned.version}`] ?? pinned.version };
  const key = `${wanted.name}-${wanted.version}`;
  const known = found.get(key) ?? find(wanted, key);
  found.set(key, known);
  return known;
}

async function find(wanted: Tool, key: string): Promise<string> {
  assertNotUnitTier(wanted.name);
  const variable = `${key.toUpperCase().replaceAll(/[-.]/g, '_')}_BIN`;
  const named = process.env[variable];
  if (named) {
    const given = await readVersion(named, wanted);
    if (fits(given, wanted)) return named;
    const what = given ?? 'not a program that runs';
    throw new Error(`${variable}=${named} is ${what}, wanted is ${wanted.name} ${wanted.version}`);
  }
  if (fits(await readVersion(wanted.name, wanted), wanted)) {
    // The complete path, because tests link and copy tools, and run them with another PATH.
    return (await runProgram('sh', ['-c', 'command -v "$0"', wanted.name])).trim();
  }
  const target = join(CACHE, key);
  const programs = wanted.npm ? 'node_modules/.bin' : wanted.needsEnvironment && 'bin';
  const cached = programs ? join(target, programs, wanted.name) : target;
  if (await exists(cached)) return cached;
  await buildTool(wanted, target).catch((error: unknown) => {
    const message = `${wanted.name} ${wanted.version} could not be built; point ${variable} at one instead`;
    throw new Error(message, { cause: error });
  });
  const built = await readVersion(cached, wanted);
  if (fits(built, wanted)) return cached;
  throw new Error(
    `${cached} was built as ${built ?? 'something that does not run'}; set ${variable} instead`,
  );
}

function fits(given: string | undefined, { version, orLater }: Tool): boolean {
  if (!orLater) return `${given}.`.startsWith(`${version}.`);
  const [major, minor] = `${given}`.split('.');
  const [wantedMajor, wantedMinor] = version.split('.');
  return major === wantedMajor && Number(minor) >= Number(wantedMinor);
}

/** The version of a binary (`3.6.16`), or undefined where it is missing or does not run. */
async function readVersion(
  path: string,
  { version, versionArgs, banner, package: name }: Tool,
): Promise<string | undefined> {
  const options = { env: plainEnv(), timeoutMs: PREPARE_TIMEOUT_MS };
  if (versionArgs.length === 0) {
    const modules = await runProgram('go', ['version', '-m', path], options).catch(() => '');
    return new RegExp(`\\s${name}\\s+v(\\d+\\.\\d+\\.\\d+)`).exec(modules)?.[1];
  }
  // Some tools print their version to standard error.
  const both = ['-c', 'exec "$0" "$@" 2>&1', path, ...versionArgs];
  const output = await runProgram('sh', both, options).catch(() => '');
  if (banner !== undefined) return output.includes(banner) ? version : undefined;
  // MinIO's version is a date.
  return /\d+\.\d+\.\d+|(?<=[A-Z]\.)\d{4}-\d\d-\d\d/.exec(output)?.[0].replaceAll('-', '.');
}

function exists(path: string): Promise<boolean> {
  return access(path).then(
    () => true,
    () => false,
  );
}
