import { appendFileSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatNotices, NOTICES_FILE, type Notice } from './notices.ts';

// Usage: image.ts ROOT APP
// Adds the components in ROOT, which image-root.sh has filled, to the notices file of the bundle in APP.

export const ETCDUTL_NOTICES = join(import.meta.dirname, 'etcdutl.txt');

const readIfPresent = (path: string): string[] => (existsSync(path) ? [readFileSync(path, 'utf8')] : []);

/**
 * Returns the committed notices of etcdutl.
 * @throws unless they cover every Go module in the binary, in its exact version
 */
export function readEtcdutlNotices(binary: string): string {
  // Go embeds the lines that `go version -m` prints as plain text.
  const modules = [...readFileSync(binary, 'latin1').matchAll(/^dep\t(\S+)\t(\S+)/gm)];
  if (modules.length === 0) throw new Error(`${binary} lists no Go modules`);
  const notices = readFileSync(ETCDUTL_NOTICES, 'utf8');
  const missing = new Set(modules.map(([, path, version]) => `${path} ${version}`));
  for (const [, module = ''] of notices.matchAll(/^etcdutl: (.*)$/gm)) missing.delete(module);
  if (missing.size > 0)
    throw new Error(`etcdutl has no license text for ${[...missing].join(', ')}. Run: npm run notices`);
  return notices;
}

/** Reads the copyright file of each Debian package in `root`, and the base image's licenses that those files refer to. */
export function collectDebianNotices(root: string): Notice[] {
  const statuses = join(root, 'var/lib/dpkg/status.d');
  const packages = readdirSync(statuses).map((name) => {
    const version = /^Version: (.*)$/m.exec(readFileSync(join(statuses, name), 'utf8'))?.[1];
    return {
      component: `Debian: ${name} ${version} (source code: https://snapshot.debian.org/binary/${name}/)`,
      texts: readIfPresent(join(root, 'usr/share/doc', name, 'copyright')),
    };
  });
  const copyrights = packages.flatMap(({ texts }) => texts).join('\n');
  const paths = new Set(copyrights.match(/\/usr\/share\/common-licenses\/[\w.-]*\w/g));
  return [...packages, ...[...paths].map((path) => ({ component: path, texts: readIfPresent(path) }))];
}

if (import.meta.main) {
  const [, , root = '', app = ''] = process.argv;
  // This file also has the licenses of the libraries in Node, such as V8 and OpenSSL.
  const node = { component: `Node.js ${process.version}`, texts: readIfPresent('/usr/local/LICENSE') };
  const etcdutl = readEtcdutlNotices(join(root, 'usr/local/bin/etcdutl'));
  appendFileSync(join(app, NOTICES_FILE), etcdutl + formatNotices([node, ...collectDebianNotices(root)]));
}
