import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join, dirname, normalize } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import { CODES, explainCode } from '../../../src/codes.ts';
import { COMMANDS } from '../../../src/cli.ts';
import { loadConfig } from '../../../src/config/config.ts';
import { OWN_VARIABLES } from '../../../src/config/variables.ts';
import { type EndSignal, toExitCode, Failure, type FailureKind, Interrupted } from '../../../src/errors.ts';
import { parseChanges } from '../../../build/chart-docs.ts';
import { formatCodesPage } from '../../../build/code-docs.ts';
import packageJson from '../../../package.json' with { type: 'json' };
import {
  EXAMPLES,
  PAGES,
  read,
  listAnchors,
  listLinks,
  listMentionedPages,
  checkLink,
  REFERRING_FILES,
  listRepositoryLinks,
} from '../../support/docs/pages.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { SERVICES, COMPOSE_TEXT, expandDefaults } from '../../support/docs/compose-file.ts';
import { assertMentions } from '../../support/util/mentions.ts';

/** All kinds: one that is missing here does not compile. */
const KINDS = {
  configuration: true,
  unreachable: true,
  backup: true,
  step: true,
  refused: true,
  locked: true,
  interrupted: true,
} satisfies Record<FailureKind, true>;
const SIGNALS: readonly EndSignal[] = ['SIGTERM', 'SIGINT', 'SIGHUP'];

/** Reads the cells of a page's tables, row by row. */
const readRows = (page: string): string[][] =>
  Array.from(read(page).matchAll(/^\| (.+) \|$/gm), ([, row = '']) => row.split(/(?<!\\) ?\| ?/));

const listCodeSpans = (cell: string): string[] =>
  Array.from(cell.matchAll(/`([^`]+)`/g), ([, code = '']) => code);

const sortUnique = (values: Iterable<string>): string[] => [...new Set(values)].toSorted();

test('every variable is in docs/configuration.md with its default, and no other', () => {
  const documented = readRows('docs/configuration.md').flatMap(([names = '', defaults = '']) => {
    // Words describe a default that depends on something else.
    const isInWords = defaults.replaceAll(/`[^`]*`/g, '').trim() !== '';
    return listCodeSpans(names).map(
      (name, index) => [name, isInWords ? undefined : listCodeSpans(defaults)[index]] as const,
    );
  });
  const ours = Object.entries<{ parse: unknown; default?: string }>(OWN_VARIABLES).map(
    ([name, variable]) => [name, variable.default] as const,
  );
  const proxies = { HTTPS_PROXY: undefined, HTTP_PROXY: undefined, NO_PROXY: undefined };
  assert.deepEqual(Object.fromEntries(documented), { ...Object.fromEntries(ours), ...proxies });
  assert.equal(new Set(documented.map(([name]) => name)).size, documented.length, 'each of them once');
});

test('docs/configuration.md lists the values of variables that take only a few', () => {
  for (const name of ['BACKUP_COMPRESSION', 'LOG_LEVEL'] as const) {
    const [, , values = ''] =
      readRows('docs/configuration.md').find(([first]) => first === `\`${name}\``) ?? [];
    assert.throws(
      () => OWN_VARIABLES[name].parse('x'),
      ({ message }: Error) => message.includes(`[${listCodeSpans(values).join(', ')}]`),
    );
  }
});

test('the examples of retention in docs/backups.md show the rules that a run applies', () => {
  const [, ...examples] = readRows('docs/backups.md').filter((cells) => cells.length === 6);
  assert.ok(examples.length > 0);
  for (const [given = '', ...counts] of examples) {
    const env = Object.fromEntries(listCodeSpans(given).map((rule) => `BACKUP_KEEP_${rule}`.split('=')));
    const { last, hourly, daily, weekly, monthly } = loadConfig(env).backup.keep;
    assert.deepEqual([last, hourly, daily, weekly, monthly], counts.map(Number), given);
  }
});

test('every exit code is in the table of docs/commands.md, and no other', () => {
  const codes = [
    0,
    toExitCode(new Error('a bug')),
    ...SIGNALS.map((signal) => toExitCode(new Interrupted(signal))),
    ...Object.keys(KINDS).flatMap((kind) =>
      isKind(kind) ? [toExitCode(new Failure(kind, 'internal-error', ''))] : [],
    ),
  ];
  const documented = readRows('docs/commands.md').flatMap(([code = '']) =>
    /^\d+(, \d+)*$/.test(code) ? code.split(', ') : [],
  );
  assert.deepEqual(sortUnique(documented), sortUnique(codes.map(String)));
});

test('every command is in the table of docs/commands.md, and no other', () => {
  const documented = readRows('docs/commands.md').flatMap((cells) =>
    cells.length === 3 ? listCodeSpans(cells[0] ?? '') : [],
  );
  assert.deepEqual(sortUnique(documented), sortUnique(Object.keys(COMMANDS)));
});

test('every image of ours that a page or example names has the version of this source', () => {
  const versions = [...PAGES, ...EXAMPLES].flatMap((page) =>
    Array.from(read(page).matchAll(/\/etcd-upkeep:([\w.-]*\w)/g), ([, version = '']) => `${page} ${version}`),
  );
  assert.ok(versions.length > 5);
  assert.deepEqual(
    versions.filter((named) => !named.endsWith(` ${packageJson.version}`)),
    [],
  );
});

test('no command in a page, example or script downloads code from the repository, whose name can be unowned', () => {
  const files = [
    ...PAGES,
    ...EXAMPLES,
    ...REFERRING_FILES,
    'bin/kubectl-etcd_upkeep',
    'chart/files/node-script.sh',
  ];
  const download = /\b(curl|wget|git clone|npx|npm install|krew install)\b.*github(usercontent)?\.com\/.*/g;
  assert.deepEqual(
    files.flatMap((file) => read(file).match(download) ?? []),
    [],
  );
});

test('the changelog has a section for only one version', () => {
  const changelog = read('CHANGELOG.md');
  assert.equal(changelog.match(/^## \[\d/gm)?.length, 1);
});

test('Chart.yaml has the changes of its version, and an icon that exists', () => {
  const { version, icon, annotations } = parse(read('chart/Chart.yaml'));
  const changes = parseChanges(read('CHANGELOG.md'), version);
  assert.ok(changes.length > 0);
  assert.deepEqual(parse(annotations['artifacthub.io/changes']), changes, 'npm run docs writes them');
  const [, path = ''] = icon.split('https://raw.githubusercontent.com/no.owner/etcd-upkeep/main/');
  assert.ok(existsSync(join(REPOSITORY, path)) && path.endsWith('.svg'), icon);
});

test('docs/codes.md has every code as npm run docs writes it', () => {
  const page = read('docs/codes.md');
  assert.equal(page, formatCodesPage());
  assertMentions(page, ...CODES.map((code) => `\`${code}\``));
});

test('every link in the remedy of a code has a target', () => {
  const links = CODES.flatMap((code) => explainCode(code).pages);
  assert.deepEqual(findProblems('docs/troubleshooting.md', links), []);
});

test('every source file that a page names exists, unless the page marks it as new', () => {
  const missing = PAGES.flatMap((page) => {
    const named =
      read(page)
        .replaceAll(/^.*\(new\).*$/gm, '')
        .match(/(?<=`)(?:src|test|chart|\.ci|\.github)\/[\w./-]+(?=`)/g) ?? [];
    return named.filter((path) => !existsSync(join(REPOSITORY, path))).map((path) => `${page}: ${path}`);
  });
  assert.deepEqual(missing, []);
});

test('no block to paste is longer than five lines, except in the manual restore', () => {
  const blocks = PAGES.flatMap((page) => {
    const text = page === 'docs/restore-by-hand.md' ? '' : read(page);
    return Array.from(text.matchAll(/^ *```(\w*)\n([^]*?)\n *```$/gm), ([, language, code = '']) => ({
      page,
      language,
      code,
    }));
  });
  assert.ok(blocks.length > 40);
  assert.deepEqual(
    blocks.filter(
      ({ language, code }) => language !== 'text' && language !== 'mermaid' && code.split('\n').length > 5,
    ),
    [],
  );
});

function isKind(kind: string): kind is FailureKind {
  return Object.hasOwn(KINDS, kind);
}

const findProblems = (file: string, links: readonly string[]): string[] =>
  links.flatMap((link) => {
    const problem = checkLink(link, file);
    return problem === undefined ? [] : [`${file}: ${link}: ${problem}`];
  });

const listLinkedPages = (page: string): string[] =>
  listLinks(read(page))
    .map((link) => normalize(join(dirname(page), link.replace(/#.*/, ''))))
    .filter((linked) => PAGES.includes(linked));

test('every link on every page has a target', () => {
  const links = PAGES.map((page) => [page, listLinks(read(page))] as const);
  assert.ok(links.flatMap(([, found]) => found).length > 150, 'links are found at all');
  assert.deepEqual(
    links.flatMap(([page, found]) => findProblems(page, found)),
    [],
  );
});

test('every URL of this repository has a target, in any file', () => {
  const files = [...PAGES, ...REFERRING_FILES];
  const links = files.map((file) => [file, listRepositoryLinks(read(file))] as const);
  assert.ok(links.flatMap(([, found]) => found).length > 20, 'addresses are found at all');
  assert.deepEqual(
    links.flatMap(([file, found]) => findProblems(file, found)),
    [],
  );
});

test('every page of docs/ that help texts, chart and forms name exists', () => {
  const mentioned = REFERRING_FILES.map((file) => [file, listMentionedPages(read(file))] as const);
  assert.ok(
    mentioned.some(([, found]) => found.length > 0),
    'the search finds pages',
  );
  assert.deepEqual(
    mentioned.flatMap(([, found]) => found.flatMap((page) => checkLink(page, 'README.md') ?? [])),
    [],
  );
});

test('the notes of the chart lead to the runbook, and the alerts to their sections', () => {
  assertMentions(read('chart/templates/NOTES.txt'), 'docs/restore.md');
  assert.match(read('chart/values.yaml'), /^ +runbookUrl: \S+\/blob\/main\/docs\/monitoring\.md$/m);
});

test('every page can be reached from the README', () => {
  const found = new Set(['README.md']);
  // A set also visits what is added meanwhile.
  for (const page of found) for (const linked of listLinkedPages(page)) found.add(linked);
  assert.deepEqual(
    PAGES.filter((page) => page.startsWith('docs/') && !found.has(page)),
    [],
  );
});

test('heading anchors are generated as on GitHub', () => {
  const text = [
    "# A long defragmentation, and kubelet's patience",
    '## `run_once` & [a link](x.md#y)',
    '## 3. Build',
    '## 3. Build',
    '```sh',
    '# no heading',
    '```',
  ].join('\n');
  assert.deepEqual(
    [...listAnchors(text)],
    ['a-long-defragmentation-and-kubelets-patience', 'run_once--a-link', '3-build', '3-build-1'],
  );
});

test('the link check finds a broken link', () => {
  const site = 'https://github.com/no.owner/etcd-upkeep';
  assert.match(checkLink('docs/nowhere.md', 'README.md') ?? '', /there is no docs\/nowhere\.md/);
  assert.match(checkLink('restore.md#6-rest', 'docs/drill.md') ?? '', /has no heading #6-rest/);
  assert.match(checkLink('#nowhere', 'docs/drill.md') ?? '', /has no heading #nowhere/);
  assert.match(checkLink(`${site}/blob/main/docs/gone.md`, 'chart/README.md') ?? '', /there is no/);
  assert.match(checkLink(`${site}#restore`, 'chart/README.md') ?? '', /no page #restore/);
  assert.deepEqual(
    listRepositoryLinks(`see ${site}/blob/main/README.md. ${site}#readme) and ${site}-charts`),
    [`${site}/blob/main/README.md`, `${site}#readme`],
  );
});

// The safety of docs/browse/compose.yaml: most violations would still work.

test('the browse Compose file publishes one port, on loopback, and does not use the host network', () => {
  const published = Object.entries(SERVICES).flatMap(([name, { ports = [] }]) =>
    ports.map((port) => [name, expandDefaults(port)]),
  );
  assert.deepEqual(published, [['browse', '127.0.0.1:16443:6443']]);
  const networks = Object.entries(SERVICES).map(([name, one]) => [name, one.network_mode ?? 'its own']);
  assert.deepEqual(Object.fromEntries(networks), {
    fetch: 'its own',
    restore: 'none',
    browse: 'its own',
    etcd: 'service:browse',
    alarms: 'service:browse',
    auth: 'service:browse',
    'apiserver-files': 'none',
    'kube-apiserver': 'service:browse',
  });
});

test('no service of the browse Compose file is or can become root, and long-running services end with browse', () => {
  for (const [name, service] of Object.entries(SERVICES)) {
    assert.equal(expandDefaults(service.user), '65532:65532', name);
    assert.equal(service.read_only, true, name);
    assert.deepEqual(service.cap_drop, ['ALL'], name);
    assert.deepEqual(service.security_opt, ['no-new-privileges:true'], name);
    const added = name === 'kube-apiserver' ? ['NET_BIND_SERVICE'] : [];
    assert.deepEqual(service.cap_add ?? [], added, name);
  }
  for (const name of ['etcd', 'kube-apiserver']) assert.equal(SERVICES[name]?.pid, 'service:browse', name);
});

test('the browse Compose file mounts only the given host paths, and read-only', () => {
  for (const [name, { volumes = [] }] of Object.entries(SERVICES)) {
    for (const volume of volumes) {
      if (typeof volume === 'string') assert.match(volume, /^(drill|apiserver):\/\1$/, name);
      else assert.equal(volume.read_only, true, `${name}: ${volume.target}`);
    }
  }
});

test('every variable of the browse Compose file is listed at its top', () => {
  const [list = '', rest = ''] = COMPOSE_TEXT.split(/^name: /m);
  const used = Array.from(rest.matchAll(/(?<!\$)\$\{(\w+)/g), ([, name = '']) => name);
  assert.ok(used.length > 10);
  assert.deepEqual(
    used.filter((name) => !new RegExp(`^#.*\\b${name}\\b`, 'm').test(list)),
    [],
  );
});
