import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ignoring } from '../../storage/file/system.ts';
import { listDirectory } from './files.ts';
import type { Node } from './paths.ts';
import { flagIn, variableOf } from './static-pods.ts';

/** A systemd unit that starts etcd. */
export interface Unit {
  name: string;
  /** the unit's file on the node */
  file: string;
  flag: (name: string) => string | undefined;
  onNode: (path: string) => string;
}

const NAME = 'etcd.service';
/** In systemd's order. */
const FOLDERS = [
  '/etc/systemd/system',
  '/run/systemd/system',
  '/usr/lib/systemd/system',
  '/lib/systemd/system',
];

/** Finds the unit `etcd`, and what it tells etcd. Undefined if there is none. */
export async function findUnit(node: Node): Promise<Unit | undefined> {
  for (const folder of FOLDERS) {
    const file = join(folder, NAME);
    const text = await readOn(node, file);
    if (text === undefined) continue;
    const lines = [text, ...(await dropIns(node))].flatMap(linesOf);
    const variables = new Map<string, string>();
    for (const { key, value } of lines) {
      if (key === 'Environment') for (const word of wordsOf(value)) setVariable(variables, word);
      if (key !== 'EnvironmentFile') continue;
      const path = value.replace(/^-/, '');
      for (const line of ((await readOn(node, path)) ?? '').split('\n')) setVariable(variables, line.trim());
    }
    const args = wordsOf(
      lines.findLast(({ key, value }) => key === 'ExecStart' && value !== '')?.value ?? '',
    ).map((word) => word.replaceAll(/\$\{?(\w+)\}?/g, (_, name: string) => variables.get(name) ?? ''));
    return {
      name: 'etcd',
      file,
      // etcd itself prefers its flags to its variables.
      flag: (name) => flagIn(args, name) ?? variables.get(variableOf(name)),
      onNode: (path) => path,
    };
  }
  return undefined;
}

async function readOn(node: Node, path: string): Promise<string | undefined> {
  return ignoring(['ENOENT'], () => readFile(node.toLocalPath(path), 'utf8'));
}

async function dropIns(node: Node): Promise<string[]> {
  const texts: string[] = [];
  for (const folder of FOLDERS.toReversed().map((one) => join(one, `${NAME}.d`)))
    for (const name of (await listDirectory(node.toLocalPath(folder)))
      .filter((one) => one.endsWith('.conf'))
      .toSorted())
      texts.push((await readOn(node, join(folder, name))) ?? '');
  return texts;
}

/** The settings of a unit's file, with its continued lines joined. */
function linesOf(text: string): { key: string; value: string }[] {
  return text
    .replaceAll(/\\\n/g, ' ')
    .split('\n')
    .flatMap((line) => {
      const [, key, value] = /^(\w+)=(.*)$/.exec(line.trim()) ?? [];
      return key === undefined || value === undefined ? [] : [{ key, value }];
    });
}

const wordsOf = (text: string): string[] =>
  (text.match(/(?:"[^"]*"|'[^']*'|[^\s"'])+/g) ?? []).map((word) => word.replaceAll(/["']/g, ''));

function setVariable(variables: Map<string, string>, assignment: string): void {
  const [, name, value] = /^(?:export )?(\w+)=(.*)$/.exec(assignment) ?? [];
  if (name !== undefined && value !== undefined) variables.set(name, value.replace(/^(["'])(.*)\1$/, '$2'));
}
