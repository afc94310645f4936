import { existsSync } from 'node:fs';
import { mkdir, rm, statfs, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '../process/run-program.ts';
import { scratchFolder } from '../util/scratch-folder.ts';
import { mountSlow } from './mount-refusing.ts';
import { mountDisk } from './mount-tmpfs.ts';

/** Options for a test that mounts an image, which not every machine allows. */
export const WITH_LOOP = {
  skip: existsSync('/dev/loop-control') ? false : 'this machine has no loop devices',
};

export type Ext4Disk = Awaited<ReturnType<typeof createExt4Disk>>;

/** Mounts a new ext4 file system. Its image is sparse, so its size costs nothing. Needs root. */
export async function createExt4Disk(bytes: number, bytesPerSecond?: number) {
  await using stack = new AsyncDisposableStack();
  const scratch = stack.use(await scratchFolder('ext4'));
  const [images, slow, path] = [
    join(scratch.path, 'images'),
    join(scratch.path, 'slow'),
    join(scratch.path, 'disk'),
  ];
  await mkdir(images);
  await writeFile(join(images, 'image'), '');
  await truncate(join(images, 'image'), bytes);
  await runProgram('/sbin/mkfs.ext4', ['-q', '-m0', '-b4096', '-Elazy_journal_init', join(images, 'image')]);
  if (bytesPerSecond) stack.use(await mountSlow(images, slow, bytesPerSecond));
  stack.use(
    await mountDisk(path, ['-o', 'loop,noinit_itable', join(bytesPerSecond ? slow : images, 'image')]),
  );

  async function readFree(): Promise<number> {
    const { bavail, frsize } = await statfs(path);
    return bavail * frsize;
  }
  const { blocks, frsize } = await statfs(path);
  return Object.assign(stack.move(), {
    path,
    size: blocks * frsize,
    readFree,
    /** Fills the disk with another file, except for this many bytes. */
    async leaveFree(free: number): Promise<void> {
      const filler = join(path, 'other data');
      await rm(filler, { force: true });
      await runProgram('sync', ['-f', path]);
      await runProgram('fallocate', ['-l', String(Math.round((await readFree()) - free)), filler]);
    },
  });
}
