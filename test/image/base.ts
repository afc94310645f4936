import { chmod, copyFile, mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { guardFolder } from '../support/process/process-guard.ts';
import { REPOSITORY } from '../support/util/repository.ts';
import { runProgram } from '../support/process/run-program.ts';
import { printStatus } from '../support/util/print.ts';
import { runEngine, TEMP_DIRECTORY } from './engine.ts';

/** Replaces the Dockerfile's base image. The tests build it without a registry, so it has no digest. */
export const BASE = 'docker.io/library/node:26-bookworm-slim';
/** The Node binary of the test image. */
export const NODE = join(REPOSITORY, 'node_modules/node/bin/node');
const NODE_LICENSE = join(REPOSITORY, `node_modules/node/node_modules/node-linux-${process.arch}/LICENSE`);
const NPM = 'npm@11';
const STEP_TIMEOUT_MS = 15 * 60_000;

/** The official image omits these too. */
const UNNEEDED = ['var/cache/apt', 'var/lib/apt/lists', 'usr/share/man', 'usr/share/locale'];
/** The only documentation files that the official image keeps. */
const DOCUMENTS = { folder: 'usr/share/doc', kept: 'copyright' };

/** Builds the base image from Debian packages and the npm package `node`, unless it exists with this Node version. */
export async function prepareBase(): Promise<void> {
  const made = `${(await runProgram(NODE, ['--version'])).trim()} ${NPM} ${DOCUMENTS.kept} LICENSE`;
  if ((await known()) === made) return;
  printStatus(`making the base image with node ${made} (1 to 2 minutes, once)`);
  const root = await mkdtemp(join(TEMP_DIRECTORY, 'base-'));
  guardFolder(root);
  try {
    await fillRoot(root);
    await importRoot(root, made);
  } finally {
    await rm(root, { recursive: true, force: true });
  }
}

/** Returns what the existing base image was built with, or undefined if there is none. */
async function known(): Promise<string | undefined> {
  const images = await runEngine('podman', ['images', '--quiet', BASE]);
  if (images.trim() === '') return undefined;
  return (await runEngine('podman', ['image', 'inspect', '--format', '{{.Comment}}', BASE])).trim();
}

/** In a mount namespace of its own: what debootstrap mounts in there must not outlive it. */
async function fillRoot(root: string): Promise<void> {
  await chmod(root, 0o755); // it becomes the image's root, which every user enters
  const contents = ['--variant=minbase', '--include=libatomic1']; // Node needs that library
  await step('unshare', '--mount', 'debootstrap', ...contents, 'bookworm', root).catch((error) => {
    throw new Error('Debian could not be unpacked; is its archive reachable from here?', { cause: error });
  });
  for (const path of UNNEEDED) await rm(join(root, path), { recursive: true, force: true });
  const documents = join(root, DOCUMENTS.folder);
  await step('find', documents, '-type', 'f', '!', '-name', DOCUMENTS.kept, '-delete');
  await copyFile(NODE, join(root, 'usr/local/bin/node'));
  await copyFile(NODE_LICENSE, join(root, 'usr/local/LICENSE'));
  await step('npm', 'install', '--global', `--prefix=${join(root, 'usr/local')}`, '--no-audit', NPM);
  await step('chroot', root, 'node', '--version');
}

function step(file: string, ...args: string[]): Promise<string> {
  return runProgram(file, args, { timeoutMs: STEP_TIMEOUT_MS });
}

async function importRoot(root: string, made: string): Promise<void> {
  const archive = `${root}.tar`;
  guardFolder(archive);
  try {
    await step('tar', '-C', root, '-cf', archive, '.');
    await runEngine('podman', ['import', '--quiet', '--message', made, archive, BASE], STEP_TIMEOUT_MS);
  } finally {
    await rm(archive, { force: true });
  }
}
