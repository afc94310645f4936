import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe } from 'node:diagnostics_channel';
import { ClientRequest, type IncomingMessage } from 'node:http';
import type { S3Client } from '@aws-sdk/client-s3';
import { readBounded, TooManyBytes } from '../../util/bounded.ts';
import { formatBytes } from '../../util/format.ts';
import { limitInterimResponses } from '../../util/http.ts';

// Checks responses before the SDK reads them. The server may be something other than S3: a console on the next port, a page of
// a proxy, a login page. The SDK takes every status 2xx for a success, and leaves out missing fields.

/** The response cannot be from S3. The message says why. */
export class NotS3Response extends Error {}

/** What S3 responds to a command that succeeds. */
type Success =
  /** XML that has one of these elements. The name of its root differs between servers, and the SDK ignores it. */
  | { readonly elements: readonly string[] }
  /** No body; if something was stored, an `ETag`. */
  | { readonly stored: boolean }
  /** The headers of an object, and for GetObject its bytes. */
  | { readonly object: 'head' | 'bytes' };

const COMPLETION = 'CompleteMultipartUploadCommand';

const SUCCESSES: Readonly<Record<string, Success>> = {
  ListObjectsV2Command: { elements: ['IsTruncated'] },
  // rclone omits IsTruncated on the last page. An upload that is not listed merely stays.
  ListMultipartUploadsCommand: { elements: ['IsTruncated', 'Bucket'] },
  CreateMultipartUploadCommand: { elements: ['UploadId'] },
  [COMPLETION]: { elements: ['ETag', 'Key'] },
  CreateSessionCommand: { elements: ['Credentials'] }, // sent by the SDK itself, for a directory bucket
  PutObjectCommand: { stored: true },
  UploadPartCommand: { stored: true },
  DeleteObjectCommand: { stored: false },
  AbortMultipartUploadCommand: { stored: false },
  HeadObjectCommand: { object: 'head' },
  GetObjectCommand: { object: 'bytes' },
};

/** The limit for a response that the SDK reads into memory: more than 1,000 keys of 1 KiB, even if XML escapes each character. */
const MAX_BYTES = 8 * 2 ** 20;
/** The limit for XML tags: a page has about 30,000, and the SDK takes a hundred bytes or more for each. */
const MAX_TAGS = 100_000;

/** A response as the SDK's HTTP handler returns it. */
interface Response {
  statusCode: number;
  readonly headers: Record<string, string>;
  body: AsyncIterable<Uint8Array> | Uint8Array;
}

/** Makes a client throw `NotS3Response` for every response that cannot be from S3. */
export function checkResponses(client: S3Client): void {
  client.middlewareStack.add(
    (next, { commandName = '' }) =>
      async (args) => {
        const result = await next(args);
        if (isResponse(result.response)) await checkResponse(commandName, result.response);
        return result;
      },
    // The last middleware of its step: it sees the response before the SDK does.
    { name: 'checkResponses', step: 'deserialize', priority: 'low' },
  );
}

function isResponse(response: unknown): response is Response {
  return typeof response === 'object' && response !== null && 'statusCode' in response && 'body' in response;
}

async function checkResponse(command: string, response: Response): Promise<void> {
  const expected = SUCCESSES[command];
  if (expected === undefined) throw new TypeError(`SUCCESSES has no entry for ${command}`);
  removeUnusedDates(command, response);
  const succeeded = response.statusCode < 300;
  if (succeeded && 'object' in expected && expected.object === 'bytes') {
    checkObject(response);
    unlimited.add(response.body);
    return;
  }
  const body = await readBody(response);
  response.body = body;
  if (!succeeded) checkErrorResponse(response, body, expected);
  else if ('object' in expected) checkObject(response);
  else if ('stored' in expected) checkStored(response, body, expected.stored);
  else checkXml(command, response, body, expected.elements);
}

/** Of all headers, only a date makes the SDK throw, and some servers use another format than AWS. */
function removeUnusedDates(command: string, { headers }: Response): void {
  for (const name of Object.keys(headers)) {
    const isUsed = command === 'HeadObjectCommand' && name === 'x-amz-object-lock-retain-until-date';
    if (!isUsed && /^(expires|last-modified|x-amz-.*-date)$/.test(name)) delete headers[name];
  }
}

async function readBody({ body }: Response): Promise<Uint8Array> {
  if (body instanceof Uint8Array) return checkTags(body);
  try {
    // Without a signal of its own: the request's signal and timeout close the connection.
    return checkTags(await readBounded(body, MAX_BYTES, new AbortController().signal));
  } catch (error) {
    if (!(error instanceof TooManyBytes)) throw error;
    throw new NotS3Response(`its response has more than ${formatBytes(MAX_BYTES)}`);
  }
}

function checkTags(body: Uint8Array): Uint8Array {
  const mark = '<'.charCodeAt(0);
  let count = 0;
  for (let at = body.indexOf(mark); at >= 0; at = body.indexOf(mark, at + 1)) count += 1;
  if (count > MAX_TAGS) throw new NotS3Response(`its response has ${count} tags`);
  return body;
}

/** Only S3's own 404 means that something does not exist: any web server responds with one. HEAD has no body to check. */
function checkErrorResponse({ statusCode }: Response, body: Uint8Array, expected: Success): void {
  if (statusCode !== 404 || ('object' in expected && expected.object === 'head' && body.length === 0)) return;
  if (findRootElement(body) !== 'Error') throw new NotS3Response('its 404 has an unexpected format');
}

/** No backup is a web page. What an object contains is verified later. */
function checkObject({ headers, body }: Response): void {
  if (!/^text\/html\b/i.test(headers['content-type'] ?? '')) return;
  if ('destroy' in body && typeof body.destroy === 'function') body.destroy();
  throw new NotS3Response('it responded with a web page');
}

function checkStored({ headers }: Response, body: Uint8Array, stored: boolean): void {
  if (body.some((byte) => !SPACES.includes(byte)))
    throw new NotS3Response('it responded with unexpected content');
  if (stored && (headers['etag'] ?? '') === '') throw new NotS3Response('its response has no ETag');
}

/** The start of a tag, with an optional namespace prefix. */
const TAG = String.raw`<(?:[\w.-]{1,40}:)?`;
/** The SDK takes everything except `true`, for example ` true `, for the end of a list. */
const UNCLEAR_END = new RegExp(`${TAG}IsTruncated(?!>(?:true|false)</)`, 'i');
/** A server that misses the bucket in a request lists its buckets. That list can have IsTruncated, and would count as empty. */
const BUCKET_LIST = new RegExp(`${TAG}(?:ListAllMy)?Buckets`);

function checkXml(command: string, response: Response, body: Uint8Array, elements: readonly string[]): void {
  if (body.length === 0 && command === COMPLETION) return; // S3 broke off; the SDK recognises it, and tries again
  const root = findRootElement(body);
  if (root === undefined) throw new NotS3Response('its response is not XML');
  if (root === 'Error') {
    // S3 responds with 200 before it knows whether a completion succeeds. The SDK misses the error if a line break follows.
    response.statusCode = 503;
    return;
  }
  const text = Buffer.from(body).toString('latin1');
  if (BUCKET_LIST.test(text)) throw new NotS3Response('it responded with its list of buckets');
  if (!new RegExp(String.raw`${TAG}(?:${elements.join('|')})[\s/>]`).test(text))
    throw new NotS3Response(`its response has no ${elements.join(' or ')}`);
  if (UNCLEAR_END.test(text))
    throw new NotS3Response('its listing does not indicate whether there are more pages');
}

const SPACES = Buffer.from(' \t\r\n');
/** The first element, after a byte order mark, declarations and comments. */
const ROOT = /^\uFEFF?(?:\s|<\?[^>]{0,200}\?>|<!--[^>]{0,1000}-->)*<(?:[\w.-]{1,40}:)?([\w.-]{1,60})[\s/>]/;
const ROOT_BYTES = 2 ** 12;

/** Returns the name of the root element of an XML document; undefined if it is not XML. */
function findRootElement(body: Uint8Array): string | undefined {
  const start = body.findIndex((byte) => !SPACES.includes(byte)); // spaces keep a connection alive during a completion
  if (start < 0) return undefined;
  return ROOT.exec(Buffer.from(body.subarray(start, start + ROOT_BYTES)).toString('utf8'))?.[1];
}

/** What the SDK may read of a response without a check of ours. More than `MAX_BYTES`, which is to be reported first. */
const MAX_UNCHECKED_BYTES = 16 * 2 ** 20;

/** Responses of any size: objects, which are read chunk by chunk. */
const unlimited = new WeakSet<object>();

/** True while the SDK executes a command. */
const inCommand = new AsyncLocalStorage<true>();

subscribe('http.client.request.created', (message) => {
  const { request } = Object(message);
  if (inCommand.getStore() === undefined || !(request instanceof ClientRequest)) return;
  limitInterimResponses(request);
  request.prependOnceListener('response', limitSize);
});

/**
 * Limits the responses to the requests that this client causes, and no others. A request handler would not be enough: the
 * SDK's providers for container and instance credentials accept none, and read responses without a limit.
 */
export function limitResponses(client: S3Client): void {
  client.middlewareStack.addRelativeTo(
    <Arguments, Result>(next: (args: Arguments) => Result) =>
      (args: Arguments) =>
        inCommand.run(true, next, args),
    { name: 'limitResponses', relation: 'before', toMiddleware: 'checkCredentials' },
  );
}

/** Counts at the socket, because a listener on the response itself would start to read it. */
function limitSize(response: IncomingMessage): void {
  const { socket } = response;
  let bytes = 0;
  const count = (chunk: Buffer): void => {
    bytes += chunk.length;
    if (bytes <= MAX_UNCHECKED_BYTES || unlimited.has(response)) return;
    response.destroy(new TooManyBytes(MAX_UNCHECKED_BYTES));
  };
  socket.on('data', count);
  response.once('close', () => socket.off('data', count));
}
