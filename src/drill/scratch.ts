import type * as z from 'zod/mini';
import { MANIFEST } from '../backup/manifest.ts';
import type { Code } from '../codes.ts';
import { Failure, isBug, formatError } from '../errors.ts';
import { type Api, NeverReady, openApi, waitForApi } from '../kubernetes/api.ts';
import { stripObjects } from '../util/json.ts';
import { readKubeconfig } from '../kubernetes/files.ts';
import { readRegular, readTail } from '../util/bounded.ts';
import { decodeText } from '../util/encoding.ts';
import { formatDuration } from '../util/format.ts';
import { object, parseDocument, string, TIME } from '../util/schema.ts';

// Shared by the commands that work on a restored backup in a pod: drill, apiserver, browse, kubeconfig.

/** Twice Linux's longest path, because a location can consist of two. */
const MAX_PATH = 8192;

/** What `fetch --receipt` writes, so that `drill` knows the backup and when the restore began. */
export type Receipt = z.infer<typeof RECEIPT>;
const RECEIPT = object({
  manifest: MANIFEST,
  /** The absolute path of the snapshot. */
  file: string(MAX_PATH),
  /** The location of the backup. */
  store: string(MAX_PATH),
  /** The start of the fetch. */
  startedAt: TIME,
  finishedAt: TIME,
});

/** More than the largest manifest. */
const MAX_BYTES = 2 ** 21;
const TIMEOUT_MS = 30_000;

/** Reads a receipt. @throws Failure `configuration` if the file is missing or is not a receipt */
export const readReceipt = (path: string, signal: AbortSignal): Promise<Receipt> =>
  withConfigurationError(
    async () => {
      const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
      const receipt = parseDocument(RECEIPT, decodeText(await readRegular(path, MAX_BYTES, limited)));
      if (!receipt.ok) throw new Error(receipt.problem);
      return receipt.value;
    },
    (why) => `${path} cannot be used: ${why}; it should be what fetch wrote with --receipt`,
    signal,
  );

/** Runs `work`, and turns any error except a bug into a Failure `configuration` with that message. */
export async function withConfigurationError<T>(
  work: () => T | Promise<T>,
  formatMessage: (why: string) => string,
  signal?: AbortSignal,
  code: Code = 'file-unusable',
): Promise<T> {
  try {
    return await work();
  } catch (error) {
    signal?.throwIfAborted();
    if (isBug(error)) throw error;
    throw new Failure('configuration', code, formatMessage(formatError(error)), { cause: error });
  }
}

/** A kube-apiserver in the same pod. */
export interface ApiServer {
  kubeconfig: string;
  /** The path of the server's log. */
  log: string | undefined;
  /** How long to wait for the server's response. */
  timeoutMs: number;
}

/**
 * Connects to an API server when it is ready.
 * @param backup the name of the restored backup, for the message
 * @throws Failure `backup` if it does not get ready in time
 */
export async function openReadyApi(server: ApiServer, signal: AbortSignal, backup: string): Promise<Api> {
  const api = openApi(await readKubeconfig(server.kubeconfig, signal), signal);
  try {
    await waitForApi(api, server.timeoutMs, signal);
    return api;
  } catch (error) {
    api[Symbol.dispose]();
    if (!(error instanceof NeverReady)) throw error;
    const message =
      `no API server became ready for ${backup} within ${formatDuration(server.timeoutMs / 1000)}: ${error.message}` +
      (await readLastLogLines(server, signal));
    throw new Failure('backup', 'drill-not-ready', message, { cause: error });
  }
}

const LOG_BYTES = 16_384;
const LOG_LINES = 5;

/** Reads the end of the API server's log, and formats it as the last part of a message. */
export async function readLastLogLines({ log }: ApiServer, signal: AbortSignal): Promise<string> {
  if (log === undefined) return '';
  try {
    const tail = await readTail(log, LOG_BYTES, signal);
    const [first = '', ...rest] = tail.toString().split('\n');
    // The first line may be cut, and then `stripObjects` cannot find an object in it.
    const lines = [tail.length < LOG_BYTES ? first : '...', ...rest].filter((one) => one.trim() !== '');
    const last = lines.slice(-LOG_LINES).map((one) => shortenLine(stripObjects(one.trim())));
    return last.length === 0 ? `; its log ${log} is empty` : `; its log ends with: ${last.join(' | ')}`;
  } catch (error) {
    signal.throwIfAborted();
    return `; its log cannot be read: ${formatError(error)}`;
  }
}

const MAX_LINE = 300;
const MAX_BEGINNING = 80;

/** Cuts the middle of a long line. The time is at its beginning, and the reason often at its end. */
const shortenLine = (text: string): string =>
  text.length <= MAX_LINE
    ? text
    : `${text.slice(0, MAX_BEGINNING)}...${text.slice(MAX_BEGINNING - MAX_LINE)}`;
