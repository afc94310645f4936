import assert from 'node:assert/strict';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { REPOSITORY } from '../util/repository.ts';

/** Reads the documents as GitHub renders them: the anchors of their headings, and the targets of their links. */

const REPOSITORY_URL = 'https://github.com/no.owner/etcd-upkeep';
/** Pages that GitHub generates, and the identity of the workflow that signs releases. */
const GITHUB_PAGES = ['/issues/new/choose', '/security/advisories/new', '/.github/workflows/release.yaml'];

export const PAGES = globSync(['*.md', 'docs/**/*.md', 'chart/*.md', '.github/*.md'], { cwd: REPOSITORY });
/** The files that pages link to instead of showing a long block. */
export const EXAMPLES = globSync('docs/{examples,browse}/**/*.*', { cwd: REPOSITORY });
/** Other files that may refer to a page: program output, chart notes, issue forms and image labels. */
export const REFERRING_FILES = globSync(
  ['src/**/*.ts', 'chart/**/*.{yaml,yml,txt,tpl,gotmpl}', '.github/**/*.{yaml,yml}', 'Dockerfile', '*.json'],
  { cwd: REPOSITORY, exclude: (name) => name === 'package-lock.json' },
).concat(EXAMPLES);

export const read = (path: string): string => readFileSync(join(REPOSITORY, path), 'utf8');

/** The first block or inline code of a page that begins with these words. */
export function findCommands(page: string, start: string): string {
  const found = read(page)
    .split(/```(?:sh|console)\n *|`+/)
    .find((part) => part.startsWith(start));
  return found ?? assert.fail(`${page} has no ${start}`);
}

/** Removes code blocks, in which `#` starts a comment and brackets are not links. */
const stripCodeBlocks = (text: string): string => text.replaceAll(/^ *```[^]*?^ *```$/gm, '');

/** The anchors by GitHub's rule: lowercase, no punctuation, hyphens for spaces, and a number after a duplicate. */
export function listAnchors(text: string): Set<string> {
  const anchors = new Set<string>();
  for (const [, heading = ''] of stripCodeBlocks(text).matchAll(/^#{1,6} +(.+?)[ #]*$/gm)) {
    const shown = heading.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1').toLowerCase();
    const anchor = shown.replaceAll(/[^\p{L}\p{M}\p{N}\p{Pc} -]/gu, '').replaceAll(' ', '-');
    let unique = anchor;
    for (let count = 1; anchors.has(unique); count += 1) unique = `${anchor}-${count}`;
    anchors.add(unique);
  }
  return anchors;
}

/** The targets of all links and images of a page. */
export const listLinks = (text: string): string[] =>
  Array.from(stripCodeBlocks(text).matchAll(/\]\(\s*([^()\s]+)[^()]*\)/g), ([, target = '']) => target);

/** The paths that follow the repository's URL anywhere in a string. */
export const listRepositoryLinks = (text: string): string[] =>
  Array.from(
    text.matchAll(new RegExp(String.raw`${REPOSITORY_URL}(?![\w.-]*\w)([/#][\w./#-]*)?`, 'g')),
    ([, rest = '']) => `${REPOSITORY_URL}${rest.replace(/\.$/, '')}`,
  );

/** The pages of `docs/` that a string mentions. */
export const listMentionedPages = (text: string): string[] =>
  text.match(/(?<![\w/])docs\/[\w/-]+\.md/g) ?? [];

/** Returns why a link in that file is broken, or undefined. Links to other sites are not followed. */
export function checkLink(link: string, from: string): string | undefined {
  if (link.startsWith(REPOSITORY_URL)) return checkRepositoryLink(link.slice(REPOSITORY_URL.length));
  if (/^[a-z]+:/.test(link)) return undefined;
  const [path = '', anchor] = link.split('#');
  return checkTarget(path === '' ? from : normalize(join(dirname(from), path)), anchor);
}

function checkRepositoryLink(rest: string): string | undefined {
  if (rest === '' || rest === '#readme' || GITHUB_PAGES.includes(rest)) return undefined;
  // The files of a commit do not change.
  if (/^\/blob\/[0-9a-f]{8}\//.test(rest)) return undefined;
  const [, path, anchor] = /^\/blob\/main\/([^#]+)(?:#(.*))?$/.exec(rest) ?? [];
  return path === undefined ? `GitHub has no page ${rest} that is known here` : checkTarget(path, anchor);
}

function checkTarget(path: string, anchor?: string): string | undefined {
  if (path.startsWith('..') || !existsSync(join(REPOSITORY, path))) return `there is no ${path}`;
  if (anchor === undefined || listAnchors(read(path)).has(anchor)) return undefined;
  return `${path} has no heading #${anchor}`;
}
