import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isForCopy } from '../config/stores/copy-environment.ts';
import { isKnown } from '../config/variables.ts';
import { Failure } from '../errors.ts';
import { decodeText } from '../util/format.ts';

export const USER_SETTINGS = '/var/restore/env';

const IGNORED = /^\s*(#|;|\/\/|---\s*$|$)/;
/** Only an uppercase name can have a colon: `store: URL` is a value of the chart, and `s3://` is no setting at all. */
const ASSIGNMENT = /^\s*(?:export\s+)?(?:(\w+)\s*=|([A-Z][A-Z\d_]*)\s*:)(.*)$/s;
const QUOTED = /^\s*(?:"([^"]*)"|'([^']*)'|“([^”]*)”|‘([^’]*)’)\s*(?:#.*)?$/s;
const COMMENT = /\s+#.*/s;
/** An unclosed quote, a continued line, or a second assignment. */
const UNCLEAR = /^\s*["'“‘]|\s\\$|\s[A-Z]+_\w+=/;
/** Values in which any character is plausible. Directly after `NAME=`, they are taken literally unless they are quoted. */
const FREE_TEXT = /^\s*(ETCDCTL_(USER|PASSWORD)|BACKUP_HOLD)=/;

/**
 * Reads the operator's settings, as they are typed for a shell, a .env file or YAML. Nothing is expanded.
 * Messages name a line only by its number, because any part of it can be a secret.
 * @throws Failure `configuration` for an unclear line: without it, a restore could use the wrong store
 */
export function readUserSettings(root: string, note: (text: string) => void): Record<string, string> {
  const path = join(root, USER_SETTINGS);
  const lines = existsSync(path) ? decodeText(readFileSync(path)).split(/\r*\n|\r/) : [];
  const settings: Record<string, string> = {};
  for (const [index, line] of lines.entries()) {
    if (IGNORED.test(line)) continue;
    const where = `line ${index + 1} of ${USER_SETTINGS}`;
    const [, beforeEquals, beforeColon, rest = ''] = ASSIGNMENT.exec(line) ?? [];
    const name = beforeEquals ?? beforeColon;
    const value = QUOTED.exec(rest)?.slice(1).join('') ?? (FREE_TEXT.test(line) ? rest : parseUnquoted(rest));
    if (name === undefined || value === undefined)
      throw new Failure(
        'configuration',
        'config-invalid',
        `${where} is unclear, so nothing was done. Write one NAME=VALUE or NAME='VALUE' per line, or start the line with #`,
      );
    if (value === rest && COMMENT.test(value))
      note(`${where}: the # is read as part of the value. If it starts a comment, put the value in quotes`);
    settings[normalizeName(name)] = value;
  }
  return settings;
}

function parseUnquoted(text: string): string | undefined {
  const value = text.replace(COMMENT, '').trim();
  return UNCLEAR.test(value) ? undefined : value;
}

/** The lines of ~/.aws/credentials have lowercase names. */
function normalizeName(name: string): string {
  const uppercase = name.toUpperCase();
  return !isKnown(name) && (isKnown(uppercase) || isForCopy(uppercase)) ? uppercase : name;
}
