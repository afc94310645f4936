import { tryDecodeUri } from '../../config/stores/parsers.ts';

// Reads the few elements that are needed of Azure's XML. They have no attributes, except `Encoded`, and none is nested in itself.

/** Returns the content of each element of that name, as it is written. */
export function findXmlElements(xml: string, name: string): string[] {
  const found: string[] = [];
  const [opening, closing] = [`<${name}>`, `</${name}>`];
  for (let at = xml.indexOf(opening); at >= 0; at = xml.indexOf(opening, at)) {
    const end = xml.indexOf(closing, at);
    if (end < 0) break;
    found.push(xml.slice(at + opening.length, end));
    at = end + closing.length;
  }
  return found;
}

/** Returns the text of the first element of that name; undefined if there is none. */
export function findXmlText(xml: string, name: string): string | undefined {
  const [, attributes = '', content] = new RegExp(`<${name}( [^<>]*)?>([^<]*)</${name}>`).exec(xml) ?? [];
  if (content === undefined) return undefined;
  const text = unescapeXml(content);
  // Characters that XML does not allow are written as in a URL.
  return /Encoded="true"/i.test(attributes) ? tryDecodeUri(text) : text;
}

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

const unescapeXml = (text: string): string =>
  text.replaceAll(/&(?:#x([0-9a-f]{1,6})|#(\d{1,7})|(\w+));/gi, (entity, hex, decimal, name) => {
    if (name !== undefined) return ENTITIES[name] ?? entity;
    const code = hex === undefined ? Number(decimal) : Number.parseInt(hex, 16);
    return code <= 0x10ffff ? String.fromCodePoint(code) : entity;
  });
