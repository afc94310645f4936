import assert from 'node:assert/strict';
import { dirname, join, normalize } from 'node:path';
import { test } from 'node:test';
import {
  listAnchors,
  listLinks,
  listMentionedPages,
  PAGES,
  checkLink,
  read,
  REFERRING_FILES,
  listRepositoryLinks,
} from '../../support/docs/pages.ts';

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
  assert.ok(
    listRepositoryLinks(read('chart/templates/NOTES.txt')).some((link) => link.endsWith('/docs/restore.md')),
  );
  assert.match(read('chart/values.yaml'), /^ +runbookUrl: \S+\/blob\/main\/docs\/monitoring\.md$/m);
});

test('every page can be reached from the README', () => {
  const found = new Set(['README.md', 'docs/README.md', 'docs/drill.md']); // old charts link to these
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
  const site = 'https://github.com/etcd-upkeep/etcd-upkeep';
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
