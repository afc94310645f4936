import { readFile } from 'node:fs/promises';
import { type ClientHttp2Session, connect } from 'node:http2';

export type Json = Record<string, unknown>;

/** The kind of patch: a JSON merge patch, a strategic merge patch or a server-side apply. */
export type Change = 'merge' | 'strategic' | 'apply';

/** A client that writes to an API server. Each call throws with the server's response if it fails. */
export interface Api extends Disposable {
  /** Creates an object in the collection at `path`. */
  create(path: string, manager: string, object: Json): Promise<void>;
  change(path: string, manager: string, how: Change, patch: Json): Promise<void>;
  /** Deletes an object: immediately if `graceSeconds` is 0, otherwise once the kubelet confirms. */
  remove(path: string, graceSeconds?: number): Promise<void>;
  get(path: string): Promise<void>;
  /** Whether the API server serves that path yet. */
  serves(path: string): Promise<boolean>;
}

interface Call {
  method: 'GET' | 'POST' | 'PATCH' | 'DELETE';
  path: string;
  type?: string;
  body?: Json;
}

const CONTENT_TYPES: Record<Change, string> = {
  merge: 'application/merge-patch+json',
  strategic: 'application/strategic-merge-patch+json',
  apply: 'application/apply-patch+yaml',
};
/** Go servers partly serialize the requests of one connection, so several are used. */
const CONNECTIONS = 4;
/** The statuses for an unknown resource, and for one whose storage is still initializing. */
const NOT_YET = [404, 429];
/** The responses are not read, and protobuf costs the server least. Custom resources have only JSON. */
const ACCEPT = 'application/vnd.kubernetes.protobuf, application/json';

/** Connects to an API server. `authority` is the path of the CA certificate. */
export async function connectApi(url: string, authority: string, token: string): Promise<Api> {
  const ca = await readFile(authority);
  const sessions = Array.from({ length: CONNECTIONS }, () => {
    const session = connect(url, { ca, servername: 'localhost' });
    session.on('error', () => {}); // every open call rejects
    return session;
  });
  let next = 0;
  /** Returns the status, which must be a success or one of `accepted`. */
  const request = async (call: Call, accepted: number[] = []): Promise<number> => {
    const session = sessions[next++ % CONNECTIONS];
    if (session === undefined) throw new Error('no connection');
    const { status, text } = await readResponse(session, call, token);
    if ((status >= 200 && status < 300) || accepted.includes(status)) return status;
    throw new Error(`${call.method} ${call.path}: ${status} ${text}`);
  };
  const send = async (call: Call): Promise<void> => {
    await request(call);
  };
  return {
    create: (path, manager, body) =>
      send({ method: 'POST', path: `${path}?fieldManager=${manager}`, type: 'application/json', body }),
    change: (path, manager, how, body) =>
      send({
        method: 'PATCH',
        path: `${path}?fieldManager=${manager}${how === 'apply' ? '&force=true' : ''}`,
        type: CONTENT_TYPES[how],
        body,
      }),
    remove: (path, graceSeconds) =>
      send({
        method: 'DELETE',
        path: graceSeconds === undefined ? path : `${path}?gracePeriodSeconds=${graceSeconds}`,
      }),
    get: (path) => send({ method: 'GET', path }),
    serves: async (path) => (await request({ method: 'GET', path }, NOT_YET)) < 300,
    [Symbol.dispose]: () => {
      for (const session of sessions) session.destroy();
    },
  };
}

function readResponse(
  session: ClientHttp2Session,
  { method, path, type, body }: Call,
  token: string,
): Promise<{ status: number; text: string }> {
  return new Promise((resolve, reject) => {
    const stream = session.request({
      ':method': method,
      ':path': path,
      accept: ACCEPT,
      authorization: `Bearer ${token}`,
      ...(type !== undefined && { 'content-type': type }),
    });
    let status = 0;
    let text = '';
    stream.on('response', (headers) => {
      status = Number(headers[':status']);
      if (status < 300) stream.resume();
      else stream.on('data', (part: Buffer) => (text += part.toString()));
    });
    stream.on('error', reject);
    stream.on('close', () => resolve({ status, text }));
    stream.end(body === undefined ? undefined : JSON.stringify(body));
  });
}
