import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const NOTICES_FILE = 'THIRD-PARTY-NOTICES.txt';

/** A third-party component that we ship, with its license texts. */
export interface Notice {
  component: string;
  texts: string[];
}

const LICENSE_FILE = /^(licen[cs]e|copying|copyright|notice|authors|patents)(?!.*\.(go|[cm]?[jt]s)$)/i;

/** Reads the license and notice files in a directory, but not in its subdirectories. */
export function readLicenses(directory: string): string[] {
  return readdirSync(directory, { withFileTypes: true })
    .filter((entry) => entry.isFile() && LICENSE_FILE.test(entry.name))
    .map(({ name }) => name)
    .toSorted()
    .map((name) => readFileSync(join(directory, name), 'utf8'));
}

/**
 * Formats notices as sections of the notices file. Components with the same texts share a section.
 * @throws if a component has no text
 */
export function formatNotices(notices: Notice[]): string {
  const sections = Map.groupBy(notices, ({ component, texts }) => {
    const text = texts.map((part) => part.replaceAll('\r\n', '\n').trimEnd()).join('\n\n');
    if (text.trim() === '')
      throw new Error(`${component} has no license text. See "Change the image" in CONTRIBUTING.md.`);
    return text;
  });
  return [...sections]
    .map(([text, group]) => {
      const components = new Set(group.map(({ component }) => component));
      return ['='.repeat(80), ...components, '-'.repeat(80), text, '', ''].join('\n');
    })
    .join('');
}
