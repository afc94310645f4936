// The syntax of systemd's files: systemd.syntax(7), systemd.service(5) "Command lines", systemd.exec(5) "EnvironmentFile=".

/** Returns the assignments in the section `[Service]`, in order. */
export function parseServiceSection(text: string): [key: string, value: string][] {
  const assignments: [string, string][] = [];
  let section = '';
  let pending = '';
  // Comments are dropped first: they may stand between continued lines, and a backslash does not continue them.
  for (const line of [...text.split(/\r?\n/).filter((one) => !/^\s*[#;]/.test(one)), '']) {
    if (/(?:^|[^\\])(?:\\\\)*\\$/.test(line)) {
      pending += `${line.slice(0, -1)} `;
      continue;
    }
    const complete = `${pending}${line}`.trim();
    pending = '';
    if (complete.startsWith('[')) section = complete;
    const [, key, value] = /^(\w+)\s*=\s*(.*)$/.exec(complete) ?? [];
    if (section === '[Service]' && key !== undefined && value !== undefined) assignments.push([key, value]);
  }
  return assignments;
}

const WORD = /(?:"(?:\\.|[^"\\])*"?|'(?:\\.|[^'\\])*'?|\\.|[^\s"'\\])+/gs;
const ESCAPE_OR_QUOTE = /\\x[\da-f]{2}|\\[0-3][0-7]{2}|\\.|["']/gis;
const ESCAPES: Record<string, string> = { n: '\n', t: '\t', r: '\r', s: ' ', '\\': '\\', '"': '"', "'": "'" };

function decodeEscape(escape: string): string {
  if (escape.length === 2) return ESCAPES[escape.slice(1)] ?? escape;
  return String.fromCharCode(
    escape[1] === 'x' ? Number.parseInt(escape.slice(2), 16) : Number.parseInt(escape.slice(1), 8),
  );
}

/** Splits a value at whitespace, and removes quotes and escapes. */
export const splitWords = (text: string, decode = decodeEscape): string[] =>
  (text.match(WORD) ?? []).map((word) => {
    let quote = '';
    return word.replaceAll(ESCAPE_OR_QUOTE, (token) => {
      if (token.startsWith('\\')) return decode(token);
      if (quote !== '' && quote !== token) return token;
      quote = quote === '' ? token : '';
      return '';
    });
  });

/** Expands variables in a command. `$NAME` must be a word of its own, and is split; `${NAME}` is replaced in place. */
export const expandVariables = (words: readonly string[], env: ReadonlyMap<string, string>): string[] =>
  words.flatMap((word) =>
    /^\$(?![{$])/.test(word)
      ? splitWords(env.get(word.slice(1)) ?? '', (escape) => escape.slice(1))
      : word.replaceAll(/\$\$|\$\{([^}:]*)\}/g, (_, name?: string) =>
          name === undefined ? '$' : (env.get(name) ?? ''),
        ),
  );

const QUOTED = String.raw`'[^']*'?|"(?:\\[^]|[^"\\])*"?`;
/** A comment, or an assignment. Quotes count only at the start of a value, or directly after a quoted part. */
const ENV_ENTRY = new RegExp(
  String.raw`^[ \t]*(?:[#;].*|([^=\n\r]*)=[ \t]*((?:(?:${QUOTED})[ \t]*)*)((?:\\[^]|[^\\\n\r])*))`,
  'gm',
);

/** Parses an EnvironmentFile. It is no shell script: `export NAME=value` sets nothing, and `$NAME` is not expanded. */
export function parseEnvironmentFile(text: string): [name: string, value: string][] {
  return [...text.matchAll(ENV_ENTRY)].flatMap(
    ([, key = '', quoted = '', plain = '']): [string, string][] => {
      if (!/^[A-Za-z_]\w*$/.test(key.trim())) return [];
      const parts = (quoted.match(new RegExp(QUOTED, 'g')) ?? []).map((part) =>
        part.startsWith("'")
          ? part.replace(/^'|'$/g, '')
          : part.slice(1).replaceAll(/\\(["\\`$])|\\\n|(\\[^])|"$/g, '$1$2'),
      );
      return [[key.trim(), parts.join('') + plain.replaceAll(/\\\n|\\([^])|[ \t]+$/g, '$1')]];
    },
  );
}

/** Before systemd 254, a backslash at the end of a comment continues it. */
const COMMENT_OR_ENTRY = new RegExp(String.raw`^[ \t]*[#;](?:.*\\\n)+.*|${ENV_ENTRY.source}`, 'gm');
/** A name before `=`. In a value, only uppercase counts. Elsewhere, `:` or a space can replace the `=`, as in YAML or a Dockerfile. */
const NAME_BEFORE_VALUE =
  /\b(?<!=.*)\w+(?=["']?\s*[=:]|\s+[^\sA-Z#])|(?<![A-Z_])[A-Z][A-Z\d_]*(?=["']?\s*=)/g;

/** Lists the names that have a value outside the comments of an EnvironmentFile, but do not start an assignment. */
export function listStrayNames(text: string): { line: number; name: string; value: string }[] {
  const withoutAssigned = text.replaceAll(COMMENT_OR_ENTRY, (entry, key = '') =>
    /^[A-Za-z_]\w*[ \t]*$/.test(key) ? entry.slice(entry.indexOf('=')) : entry,
  );
  return withoutAssigned.split('\n').flatMap((line, index) =>
    [...line.replace(/^\s*[#;].*/, '').matchAll(NAME_BEFORE_VALUE)].map(({ 0: name, index: at }) => ({
      line: index + 1,
      name,
      value: line.slice(at + name.length).replaceAll(/^["']?\s*[=:]?[\s"']*|[\s"']+$/g, ''),
    })),
  );
}
