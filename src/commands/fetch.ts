import { lstat, stat } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import type { Manifest } from '../backup/manifest.ts';
import { TRAILER_BYTES } from '../backup/verify.ts';
import { writeChunks } from '../backup/write.ts';
import { ArgumentError, defineCommand, OUTPUT, RECEIPT, STORE, STORE_FLAGS } from '../cli/command.ts';
import { ENCRYPTION_HELP, FALLBACK_HELP, STORE_HELP } from '../cli/help.ts';
import { type CommandContext, formatJson, formatRows } from '../cli/output.ts';
import { loadRecoverySettings } from '../config/settings.ts';
import { notifyOfDrill } from '../drill/sinks.ts';
import type { Receipt } from '../drill/scratch.ts';
import { EXIT, Failure, formatError } from '../errors.ts';
import { openRepository } from '../repository/open.ts';
import { allowNamedBackup } from '../repository/unmounted.ts';
import { chooseAndWarn, readChosenManifest } from '../repository/choose.ts';
import { noteLoss, suggestCopy, unusableBackupError } from '../repository/pick.ts';
import { type BackupReadContext, verifyBackup } from '../repository/contents.ts';
import { createPendingFile } from '../storage/file/pending.ts';
import { runFileOperation } from '../storage/file/system.ts';
import { StoreError, type StoreErrorCode } from '../storage/store.ts';
import { createMonotonicClock } from '../util/async.ts';
import { formatBytes, formatSeconds, formatWhen, pluralize } from '../util/format.ts';
import { readFreeBytes } from '../util/fs.ts';

export const command = defineCommand({
  summary: 'download a backup as a file for etcdutl snapshot restore',
  synopsis: 'NAME|latest FILE [--receipt RECEIPT] [-o json]',
  help: `Decrypts, decompresses and verifies the backup. FILE is created only after
verification. Existing files are never overwritten.
${STORE_HELP}
${FALLBACK_HELP}
${ENCRYPTION_HELP}`,
  positionals: [2, 2],
  options: { output: OUTPUT, receipt: RECEIPT, store: STORE },
  flags: STORE_FLAGS,
  exitCodes: {
    [EXIT.ok]: 'downloaded',
    [EXIT.backupFailed]: 'the backup cannot be used, or FILE cannot be written',
  },
  // In a disaster, the first store may be gone.
  defaultStore: 'first-or-copy',
  parse: ({ positionals: [which = '', file = ''], values: { receipt }, json }) => {
    if (receipt !== undefined && resolve(receipt) === resolve(file))
      throw new ArgumentError('fetch: FILE and --receipt are the same file. Specify two different files');
    return { which, file, receipt, json };
  },
  run: (args, context) =>
    fetchBackup(args, context).catch(async (failure: unknown) => {
      // With a receipt this is the first step of a drill, and the command `drill` will not start.
      if (args.receipt !== undefined) await notifyOfDrill({ failure }, context);
      throw failure;
    }),
});

/** The space that the file system itself needs for one more file. */
const MARGIN_BYTES = 2 ** 16;

const NOTHING_WRITTEN = ', so nothing was written';

/** Writes a backup as `etcdctl snapshot save` would have. */
async function fetchBackup(
  args: { which: string; file: string; receipt: string | undefined; json: boolean },
  context: CommandContext,
): Promise<number> {
  const { which, file, receipt: receiptFile, json } = args;
  const { env, print, note } = context;
  const startedAt = new Date();
  const clock = createMonotonicClock(startedAt);
  const settings = loadRecoverySettings(env);
  for (const path of [file, receiptFile]) if (path !== undefined) await checkTarget(path);
  const open = () => openRepository(settings, allowNamedBackup(which, context));
  const chosen = await chooseAndWarn(which, open, context);
  const { repository } = chosen;
  const manifest = await readChosenManifest(chosen, note, NOTHING_WRITTEN);
  if (which !== 'latest') noteLoss(chosen, manifest, note);
  for (const problem of manifest.problems)
    note(`when the backup was taken, the cluster was unhealthy: ${problem}`);
  await checkFreeSpace(file, manifest.raw.size + TRAILER_BYTES + MARGIN_BYTES);
  const task = { manifest, startedAt, clock, repository, settings, context };
  const receipt = await writeFiles(file, receiptFile, task);
  print(json ? receipt : formatReceipt(receipt));
  return EXIT.ok;
}

function formatReceipt({ file, store, startedAt, finishedAt, manifest }: Receipt): string {
  const seconds = (Date.parse(finishedAt) - Date.parse(startedAt)) / 1000;
  return formatRows([
    ['FILE', file],
    ['SIZE', formatBytes(manifest.raw.size + TRAILER_BYTES)],
    ['BACKUP', `${store}/${manifest.name}`],
    ['CLUSTER', `${manifest.cluster.name} (${manifest.cluster.id})`],
    ['REVISION', `${manifest.revision}, ${pluralize(manifest.keys, 'key')}`],
    [
      'TAKEN',
      `${formatWhen(manifest.startedAt)}, from ${manifest.member.name}, etcd ${manifest.etcdVersion}`,
    ],
    ['DURATION', formatSeconds(seconds)],
  ]);
}

interface Task extends BackupReadContext {
  manifest: Manifest;
  startedAt: Date;
  clock: () => Date;
}

/** Writes the snapshot and the receipt, or neither of them. */
async function writeFiles(file: string, receiptFile: string | undefined, task: Task): Promise<Receipt> {
  const { manifest, startedAt, clock, repository, context } = task;
  const { signal, note } = context;
  const targets: Target[] = [];
  try {
    const snapshot = await openTarget(file, signal);
    targets.push(snapshot);
    await writeSnapshot(snapshot, task);
    await snapshot.flush();
    const receipt: Receipt = {
      file: snapshot.path,
      store: repository.store.location,
      startedAt: startedAt.toISOString(),
      finishedAt: clock().toISOString(),
      manifest,
    };
    if (receiptFile !== undefined) {
      const target = await openTarget(receiptFile, signal);
      targets.push(target);
      await target.write(Buffer.from(formatJson(receipt)));
      await target.flush();
    }
    signal.throwIfAborted();
    for (const target of targets) await target.publish();
    return receipt;
  } catch (error) {
    for (const end of await Promise.allSettled(targets.map((target) => target.discard()))) {
      if (end.status === 'rejected') note(`not removed: ${formatError(end.reason)}`);
    }
    throw error;
  }
}

async function writeSnapshot(target: Target, task: Task): Promise<void> {
  const { manifest } = task;
  try {
    await verifyBackup(manifest, task, (chunks) => writeChunks(chunks, target.write));
  } catch (error) {
    if (!target.getFailure()) suggestCopy(task.repository, error, task.context.note);
    throw target.getFailure() ?? unusableBackupError(manifest.name, error, NOTHING_WRITTEN);
  }
}

/**
 * Checks that a file can be created, before anything is read for it.
 * @throws Failure `configuration` if the name is taken or the directory is missing
 */
async function checkTarget(file: string): Promise<void> {
  if (file === '-') {
    throw new Failure(
      'configuration',
      'argument-invalid',
      'fetch cannot write to standard output, because the backup is verified only at its end: specify a file name',
    );
  }
  const path = resolve(file);
  // An unreadable path counts as missing. The cause is reported, with advice, when the file is opened.
  if (await lstat(path).catch(() => undefined))
    throw new Failure('configuration', 'file-unusable', `${path} already exists: specify another name`);
  const directory = await stat(dirname(path)).catch(() => undefined);
  if (directory?.isDirectory()) return;
  throw new Failure(
    'configuration',
    'file-unusable',
    `${dirname(path)} is not a directory: create it, or use another one`,
  );
}

/** Checks the free space. @throws Failure `backup` if the file system has less than `bytes` free */
async function checkFreeSpace(file: string, bytes: number): Promise<void> {
  const directory = dirname(resolve(file));
  const free = await runFileOperation('check the free space of', directory, () =>
    readFreeBytes(directory),
  ).catch((error: unknown) => {
    throw error instanceof StoreError ? writeError(directory, error) : error;
  });
  if (free === undefined || free >= bytes) return;
  throw new Failure(
    'backup',
    'disk-full',
    `not enough space in ${directory}: ${formatBytes(free)} free, ${formatBytes(bytes)} needed. Free space there, or use another directory`,
  );
}

type Target = Awaited<ReturnType<typeof openTarget>>;

/**
 * Opens a file that the user named. Like a file in a store, it appears atomically and replaces no other file.
 * @throws Failure `backup`, as each method does
 */
async function openTarget(file: string, signal: AbortSignal) {
  const path = resolve(file);
  let failure: Failure | undefined;
  const explain = (error: unknown): never => {
    if (!(error instanceof StoreError)) throw error;
    const explanation = writeError(path, error);
    failure ??= explanation;
    throw explanation;
  };
  const pending = await createPendingFile(dirname(path), basename(path), signal).catch(explain);
  return {
    path,
    write: (chunk: Uint8Array) => pending.write(chunk).catch(explain),
    /** Resolves when everything written is durable. */
    flush: () => pending.flush().catch(explain),
    publish: () => pending.publish().catch(explain),
    /** Removes the file, published or not. */
    discard: () => pending.discard().catch(explain),
    /** The first error of this file, as opposed to one of its source. */
    getFailure: () => failure,
  };
}

const ADVICE: Partial<Record<StoreErrorCode, string>> = {
  taken: 'Another program has created it: specify another name',
  'no-space': 'Free space there, or use another directory',
  access: 'Grant this user write permission, or use another directory',
  'read-only': 'Use a writable directory',
};

/** Replaces a store's advice, which names settings of the store. The system's own message stays. */
function writeError(path: string, error: StoreError): Failure {
  const { code, cause } = error;
  if (cause === undefined) return error;
  const advice = ADVICE[code] ?? 'Check the directory and its disk';
  const message = `could not write ${path}: ${formatError(cause)}; no partial file remains. ${advice}`;
  return new Failure('backup', code === 'no-space' ? 'disk-full' : 'file-unusable', message, { cause });
}
