import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ETCDUTL_NOTICES } from './image.ts';
import { formatNotices, type Notice, readLicenses } from './notices.ts';

// `npm run notices` rewrites etcdutl.txt. That file is committed, so that an image build needs neither Go nor its proxy.

/** The version of the etcd image in the Dockerfile, such as `3.6.16`. */
export function readEtcdVersion(): string {
  const dockerfile = readFileSync(join(import.meta.dirname, '../../Dockerfile'), 'utf8');
  return /^FROM \S+:v([\d.]+)(?:@\S+)? AS pinned-etcd$/m.exec(dockerfile)?.[1] ?? '';
}

/** Downloads the sources of etcdutl, and reads the licenses of the packages that it links. */
export function collectEtcdutlNotices(): Notice[] {
  const etcdutl = 'go.etcd.io/etcd/etcdutl/v3';
  const cwd = mkdtempSync(join(tmpdir(), 'notices-'));
  const go = (args: string[], GOARCH = ''): string => {
    const env = { ...process.env, GOOS: 'linux', GOARCH, CGO_ENABLED: '0' };
    return execFileSync('go', args, { cwd, env, encoding: 'utf8', stdio: 'pipe' }).trim();
  };
  try {
    go(['mod', 'init', 'notices']);
    go(['get', '-tool', `${etcdutl}@v${readEtcdVersion()}`]);
    const format = '{{if .Module}}{{.Module.Path}} {{.Module.Version}}\t{{.Module.Dir}}\t{{.Dir}}{{end}}';
    const packages = ['amd64', 'arm64'].flatMap((arch) =>
      go(['list', '-deps', '-f', format, etcdutl], arch).split('\n'),
    );
    const modules = new Map([['Go standard library', new Set(readLicenses(go(['env', 'GOROOT'])))]]);
    for (const line of packages.toSorted()) {
      const [module = '', root = '', directory = ''] = line.split('\t');
      const texts = modules.get(module) ?? new Set(readLicenses(root));
      // Code that a module copied from another project has its own license file.
      for (let path = directory; path.length > root.length; path = dirname(path))
        for (const text of readLicenses(path)) texts.add(text);
      modules.set(module, texts);
    }
    return [...modules].map(([module, texts]) => ({ component: `etcdutl: ${module}`, texts: [...texts] }));
  } finally {
    rmSync(cwd, { recursive: true });
  }
}

if (import.meta.main) writeFileSync(ETCDUTL_NOTICES, formatNotices(collectEtcdutlNotices()));
