import { cp, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Metafile } from 'esbuild';
import { type Notice, readLicenses } from './notices/notices.ts';

/** Maps packages that are published without a license file to a package from the same repository that has the file. */
const LICENSE_SOURCES: [packages: RegExp, source: string][] = [
  [/^@aws-sdk\//, '@aws-sdk/client-s3'],
  [/^@node-rs\/crc32-/, '@node-rs/crc32'],
];

/** Packages whose license text is the last section of their README. */
const LICENSE_IN_README: readonly string[] = ['data-uri-to-buffer'];

const PACKAGE = /^node_modules\/(?:.*\/node_modules\/)?(?:@[^/]+\/)?[^/]+/;

/** Lists the directories of the packages with code in a bundle, such as `node_modules/a/node_modules/b`. */
export function listBundledPackages({ outputs }: Metafile): string[] {
  const parts = Object.values(outputs).flatMap(({ inputs }) => Object.entries(inputs));
  const files = parts.flatMap(([file, { bytesInOutput }]) => (bytesInOutput > 0 ? file : []));
  return [...new Set(files.flatMap((file) => PACKAGE.exec(file)?.[0] ?? []))];
}

/** Reads the license texts of a package. `root` is the directory that contains `node_modules`. */
export async function readPackageNotice(directory: string, root: string): Promise<Notice> {
  const { name, version, license } = await readPackageJson(join(root, directory));
  let texts = readLicenses(join(root, directory));
  const source = LICENSE_SOURCES.find(([packages]) => packages.test(name))?.[1];
  if (texts.length === 0 && source !== undefined) {
    const path = join(root, 'node_modules', source);
    if ((await readPackageJson(path)).license === license) texts = readLicenses(path);
  }
  if (texts.length === 0 && LICENSE_IN_README.includes(name))
    texts = (await readFile(join(root, directory, 'README.md'), 'utf8')).split(/^License\n-+\n/m).slice(1);
  return { component: `npm: ${name} ${version}`, texts };
}

/** Copies a package with native code, and its optional package for this platform. Returns their directories. */
export async function copyNative(name: string, from: string, to: string): Promise<string[]> {
  const directory = `node_modules/${name}`;
  const { optionalDependencies = {} } = await readPackageJson(join(from, directory));
  const installed = await Promise.all(
    Object.keys(optionalDependencies).map(async (part) => {
      const found = await readdir(join(from, 'node_modules', part)).catch(() => []); // for another platform
      return found.length > 0 ? [`node_modules/${part}`] : [];
    }),
  );
  const parts = installed.flat();
  if (parts.length === 0)
    throw new Error(`${name} has no binary for this platform. Install the optional dependencies.`);
  for (const part of [directory, ...parts]) {
    const files = (await readdir(join(from, part))).filter((file) => /\.(node|js|json)$/.test(file));
    for (const file of files) await cp(join(from, part, file), join(to, part, file));
  }
  return [directory, ...parts];
}

/** The part of a package.json that is read here. */
interface PackageJson {
  name: string;
  version: string;
  license?: unknown;
  optionalDependencies?: Record<string, string>;
}

async function readPackageJson(directory: string): Promise<PackageJson> {
  return JSON.parse(await readFile(join(directory, 'package.json'), 'utf8'));
}
