/**
 * Decodes the content of a text file as UTF-8 or UTF-16, without the byte-order mark: PowerShell's `>`
 * writes UTF-16, and Notepad a mark before UTF-8. Bytes that are not valid become U+FFFD.
 */
export const decodeText = (bytes: Uint8Array): string => new TextDecoder(detectEncoding(bytes)).decode(bytes);

function detectEncoding([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return 'utf-16le';
  if (first === 0xfe && second === 0xff) return 'utf-16be';
  // Without a mark, the zero byte of the first character shows the order. No text file in UTF-8 has one.
  if (first !== 0 && second === 0) return 'utf-16le';
  return first === 0 && second !== 0 && second !== undefined ? 'utf-16be' : 'utf-8';
}
