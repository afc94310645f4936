import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '../process/run-program.ts';
import { age } from '../tools/tools.ts';

/** A key pair from age-keygen. */
export interface AgeKey {
  /** The path of the identity file. */
  file: string;
  /** The public key, `age1...`. */
  recipient: string;
}

/** Without flags, the key has age's default type, which is post-quantum. */
export async function createAgeKey(folder: string, name: string, ...flags: string[]): Promise<AgeKey> {
  const file = join(folder, name);
  const keygen = await age('age-keygen');
  await runProgram(keygen, [...flags, '-o', file]);
  return { file, recipient: (await runProgram(keygen, ['-y', file])).trim() };
}

/** The secret key itself, `AGE-SECRET-KEY-...`. */
export async function readAgeIdentity({ file }: AgeKey): Promise<string> {
  const [identity] = /^AGE-SECRET-KEY-.*$/m.exec(await readFile(file, 'utf8')) ?? [];
  if (identity === undefined) throw new Error(`${file} holds no identity`);
  return identity;
}

/** Decrypts with the age command and returns the new file's path. Rejects if age refuses the file. */
export async function decryptWithAge(file: string, key: AgeKey): Promise<string> {
  const plain = file.replace(/\.age$/, '');
  await runProgram(await age(), ['--decrypt', '--identity', key.file, '--output', plain, file]);
  return plain;
}

/** Encrypts with the age command and returns the new file's path. */
export async function encryptWithAge(file: string, ...keys: AgeKey[]): Promise<string> {
  const recipients = keys.flatMap(({ recipient }) => ['--recipient', recipient]);
  await runProgram(await age(), ['--encrypt', ...recipients, '--output', `${file}.age`, file]);
  return `${file}.age`;
}
