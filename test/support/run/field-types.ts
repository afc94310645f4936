import type { LogLine } from '../process/run-job.ts';

/**
 * Returns the fields that have more than one type, as OpenSearch and Elasticsearch see them: a dot in a name opens an object,
 * and a list has the type of its items.
 */
export function findTypeConflicts(lines: readonly LogLine[]): string[] {
  const types = new Map<string, Set<string>>();
  for (const [path, type] of lines.flatMap((line) => listTypes(line, ''))) {
    types.set(path, (types.get(path) ?? new Set()).add(type));
  }
  return [...types]
    .filter(([, found]) => found.size > 1)
    .map(([path, found]) => `${path}: ${[...found].join(', ')}`);
}

function listTypes(value: unknown, path: string): [path: string, type: string][] {
  if (value === null || value === undefined) return [];
  if (Array.isArray(value)) return value.flatMap((item) => listTypes(item, path));
  if (typeof value !== 'object') return [[path, typeof value]];
  const inner = Object.entries(value).flatMap(([name, one]) => {
    const parts = name.split('.').map((_, index, all) => `${path}/${all.slice(0, index + 1).join('/')}`);
    const opened = parts.slice(0, -1).map((part): [string, string] => [part, 'object']);
    return [...opened, ...listTypes(one, parts.at(-1) ?? '')];
  });
  return path === '' ? inner : [[path, 'object'], ...inner];
}
