import { globSync, readFileSync, statSync, writeFileSync } from 'node:fs';

/** `npm version 1.2.3` runs this after it has updated package.json and the lock file. */
const { npm_old_version: before = '', npm_new_version: after = '' } = process.env;
/** .ci/check-release checks the same files. Not CHANGELOG.md, whose upgrade steps keep their versions. */
const FILES = ['Dockerfile', 'README.md', '{bin,chart,docs,krew,systemd}/**'];

// Does not match part of an IP address, such as 10.0.1.0.
const version = new RegExp(`(?<![\\d.])${before.replaceAll('.', '\\.')}(?!\\.?\\d)`, 'g');
for (const path of globSync(FILES).filter((found) => statSync(found).isFile())) {
  const text = readFileSync(path, 'utf8');
  const updated = text.replaceAll(version, after);
  if (updated !== text) writeFileSync(path, updated);
}
