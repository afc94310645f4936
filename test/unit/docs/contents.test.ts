import assert from 'node:assert/strict';
import { existsSync, globSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import packageJson from '../../../package.json' with { type: 'json' };
import { COMMANDS } from '../../../src/cli.ts';
import { OWN_VARIABLES } from '../../../src/config/variables.ts';
import { type EndSignal, toExitCode, Failure, type FailureKind, Interrupted } from '../../../src/errors.ts';
import { MAY_HAVE_BEEN_DONE } from '../../../src/etcd/errors.ts';
import { EXAMPLES, PAGES, read } from '../../support/docs/pages.ts';
import { REPOSITORY } from '../../support/util/repository.ts';

/** Checks that the pages agree with the source. */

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
const SIGNALS: readonly EndSignal[] = ['SIGTERM', 'SIGINT'];

/** Reads the cells of a page's tables, row by row. */
const readRows = (page: string): string[][] =>
  Array.from(read(page).matchAll(/^\| (.+) \|$/gm), ([, row = '']) => row.split(/(?<!\\) ?\| ?/));

const listCodeSpans = (cell: string): string[] =>
  Array.from(cell.matchAll(/`([^`]+)`/g), ([, code = '']) => code);

const sortUnique = (values: Iterable<string>): string[] => [...new Set(values)].toSorted();

test('README.md fits on a few screens', () => {
  assert.ok(statSync(join(REPOSITORY, 'README.md')).size <= 6000);
});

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
    const allowed = `should be one of [${listCodeSpans(values).join(', ')}]`;
    assert.throws(() => OWN_VARIABLES[name].parse('anything else'), { message: allowed });
  }
});

test('every exit code is in the table of docs/commands.md, and no other', () => {
  const codes = [
    0,
    toExitCode(new Error('a bug')),
    ...SIGNALS.map((signal) => toExitCode(new Interrupted(signal))),
    ...Object.keys(KINDS).flatMap((kind) => (isKind(kind) ? [toExitCode(new Failure(kind, ''))] : [])),
  ];
  const documented = readRows('docs/commands.md').flatMap(([code = '']) =>
    /^\d+(, \d+)*$/.test(code) ? code.split(', ') : [],
  );
  assert.deepEqual(sortUnique(documented), sortUnique(codes.map(String)));
});

test('docs/architecture.md has the exit code of every kind of failure', () => {
  const documented = new Map(readRows('docs/architecture.md').map(([name = '', code = '']) => [name, code]));
  for (const kind of Object.keys(KINDS)) {
    if (!isKind(kind)) continue;
    assert.equal(
      documented.get(`\`${kind}\``)?.split(',')[0],
      String(toExitCode(new Failure(kind, ''))),
      kind,
    );
  }
});

test('docs/architecture.md has the codes of EtcdError and StoreError', () => {
  const page = read('docs/architecture.md');
  const storeCodes = /type StoreErrorCode =([^;]+);/.exec(read('src/storage/store.ts'))?.[1] ?? '';
  for (const [name, codes] of [
    ['EtcdError', Object.keys(MAY_HAVE_BEEN_DONE)],
    ['StoreError', Array.from(storeCodes.matchAll(/'([\w-]+)'/g), ([, code = '']) => code)],
  ] as const) {
    assert.ok(codes.length > 5, name);
    const documented = new RegExp(`^\`${name}\` [^]*?\\n\\n`, 'm').exec(page)?.[0] ?? '';
    for (const code of codes) assert.ok(documented.includes(`\`${code}\``), `${name} ${code}`);
  }
});

test('every command is in the table of docs/commands.md, and no other', () => {
  const documented = readRows('docs/commands.md').flatMap(([first = '', ...rest]) =>
    rest.length === 2 ? (/^`([\w-]+)/.exec(first)?.[1] ?? []) : [],
  );
  assert.deepEqual(sortUnique(documented), sortUnique(Object.keys(COMMANDS)));
});

test('every image of ours that a page or example names has the version of this source', () => {
  const versions = [...PAGES, ...EXAMPLES].flatMap((page) =>
    Array.from(read(page).matchAll(/\/etcd-upkeep:([\w.-]*\w)/g), ([, version = '']) => `${page} ${version}`),
  );
  assert.ok(versions.length > 10);
  assert.deepEqual(
    versions.filter((named) => !named.endsWith(` ${packageJson.version}`)),
    [],
  );
});

test('every message that docs/troubleshooting.md quotes is in the source', () => {
  const [, tables = ''] =
    /\n(## Exit codes 2 and 3[^\n]*\n[^]*)\n## NOSPACE/.exec(read('docs/troubleshooting.md')) ?? [];
  const quoted = Array.from(tables.matchAll(/^\| (.+?) \|/gm), ([, cell = '']) => listCodeSpans(cell)).flat();
  assert.ok(quoted.length > 50);
  const source = globSync('src/**/*.ts', { cwd: REPOSITORY }).map(read).join('\n');
  const messages = source.replaceAll(/\\(['"`])/g, '$1').replaceAll(/['"`]\s*\+\s*['"`]/g, '');
  assert.deepEqual(
    quoted.flatMap((message) => message.split('...')).filter((part) => !messages.includes(part.trim())),
    [],
  );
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

test('all pages together are smaller than 210 KB', () => {
  const bytes = PAGES.reduce((sum, page) => sum + statSync(join(REPOSITORY, page)).size, 0);
  assert.ok(bytes < 210_000, `${bytes} bytes`);
});

test('no block to paste is longer than five lines, except in the manual restore', () => {
  const blocks = PAGES.flatMap((page) => {
    const [text = ''] = page === 'docs/restore.md' ? read(page).split('\n## By hand\n') : [read(page)];
    return Array.from(text.matchAll(/^ *```(\w*)\n([^]*?)\n *```$/gm), ([, language, code = '']) => ({
      page,
      language,
      code,
    }));
  });
  assert.ok(blocks.length > 40);
  assert.deepEqual(
    blocks.filter(({ language, code }) => language !== 'text' && code.split('\n').length > 5),
    [],
  );
});

function isKind(kind: string): kind is FailureKind {
  return Object.hasOwn(KINDS, kind);
}
