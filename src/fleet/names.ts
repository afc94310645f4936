import { createReadStream } from 'node:fs';
import { parseClusterName } from '../config/parsers.ts';
import { Failure, formatError } from '../errors.ts';
import { readBounded } from '../util/bounded.ts';
import { decodeText, quote } from '../util/format.ts';

// Reads the lists of cluster names that the options give.

const MAX_FILE_BYTES = 4 * 2 ** 20;

/** Returns why no cluster can have this name; undefined if one can. */
function findNameProblem(name: string): string | undefined {
  try {
    parseClusterName(name);
    return undefined;
  } catch (error) {
    return `${quote(name)} is not a cluster name: it ${formatError(error)}`;
  }
}

export const isClusterName = (name: string): boolean => findNameProblem(name) === undefined;

/** Splits a list at commas and line breaks. Spreadsheets and shells leave spaces and quotes around a name. */
export const splitNames = (list: string): string[] =>
  list
    .split(/[,\r\n]/)
    .map((name) => name.trim().replace(/^(["'])(.*)\1$/, '$2'))
    .filter((name) => name !== '');

/**
 * Reads the names of `--expect` and `--expect-file`. An empty list is refused: the script that made it has probably failed.
 * @throws Failure `configuration`
 */
export async function readExpectedNames(
  lists: readonly string[],
  paths: readonly string[],
  signal: AbortSignal,
): Promise<Set<string>> {
  const given = lists.flatMap((list) => requireAny(parseNames(list, '--expect'), '--expect'));
  const read = await Promise.all(paths.map((path) => readNamesFile(path, signal)));
  return new Set([...given, ...read.flat()]);
}

async function readNamesFile(path: string, signal: AbortSignal): Promise<string[]> {
  const source = `--expect-file ${path}`;
  // Not `readRegular`: the file may be a pipe, as in `<(command)`.
  const bytes = await readBounded(createReadStream(path), MAX_FILE_BYTES, signal).catch((error: unknown) => {
    signal.throwIfAborted();
    throw new Failure('configuration', 'file-unusable', `${source} cannot be read: ${formatError(error)}`);
  });
  const names = decodeText(bytes)
    .split(/\r\n?|\n/)
    .flatMap((line, index) => parseNames(line.replace(/#.*/s, ''), `${source}, line ${index + 1}`));
  return requireAny(names, source);
}

function parseNames(list: string, source: string): string[] {
  const names = splitNames(list);
  const [problem] = names.flatMap((name) => findNameProblem(name) ?? []);
  if (problem !== undefined) throw new Failure('configuration', 'argument-invalid', `${source}: ${problem}`);
  return names;
}

function requireAny(names: string[], source: string): string[] {
  if (names.length > 0) return names;
  throw new Failure(
    'configuration',
    'argument-invalid',
    `${source} lists no cluster. List the clusters, or omit the option`,
  );
}
