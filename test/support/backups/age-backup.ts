import { readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

/** Dates a real backup in a directory some days back. @returns its new name */
export async function ageBackup(directory: string, name: string, days: number): Promise<string> {
  const manifest = JSON.parse(await readFile(join(directory, `${name}.json`), 'utf8'));
  const time = new Date(Date.parse(manifest.startedAt) - days * 86_400_000).toISOString();
  const older = name.replace(/^\w+Z/, time.replaceAll(/[-:]|\.\d+/g, ''));
  await rename(join(directory, name), join(directory, older));
  await rm(join(directory, `${name}.json`));
  const dated = { ...manifest, name: older, startedAt: time, finishedAt: time };
  await writeFile(join(directory, `${older}.json`), JSON.stringify(dated));
  return older;
}
