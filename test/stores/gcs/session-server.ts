import type { IncomingMessage, ServerResponse } from 'node:http';
import { crc32c } from '@node-rs/crc32';
import { startHttpServer } from '../fixtures.ts';
import { resetSocket } from '../../support/util/reset-socket.ts';

/** What the service does with a part; `Content-Range` and the headers are as they came. */
export type PartHandler = (part: { count: number; isLast: boolean }) => PartFault | undefined;

export type PartFault =
  /** Keeps only so many bytes of it, and says so or loses the answer. */
  | { kept: number; answer: 'tells' | 'is lost' }
  /** The session is gone, as it is after a week. */
  | 'gone'
  /** Another program has taken the name meanwhile. */
  | 'taken';

/**
 * Resumable uploads as https://cloud.google.com/storage/docs/performing-resumable-uploads describes them. The emulator
 * completes an upload when its state is asked, and always keeps whole parts.
 */
export interface SessionServer extends AsyncDisposable {
  readonly url: string;
  /** Content by name. */
  readonly objects: Map<string, Buffer>;
  /** Sessions that were begun and neither completed nor ended. */
  readonly open: () => number;
  onPart: PartHandler;
}

interface Session {
  name: string;
  metadata: unknown;
  content: Buffer;
  parts: number;
}

export async function startSessionServer(): Promise<SessionServer> {
  const server = await startHttpServer(respond);
  const { url } = server;
  const sessions = new Map<string, Session>();
  const objects = new Map<string, Buffer>();
  const resources = new Map<string, object>();
  const completed = new Map<string, object>();
  const self = { url, objects, open: () => sessions.size, onPart: (() => undefined) as PartHandler };

  function complete(id: string, { name, metadata, content }: Session): object {
    const crc = Buffer.alloc(4);
    crc.writeUInt32BE(crc32c(content));
    const resource = {
      kind: 'storage#object',
      size: String(content.length),
      crc32c: crc.toString('base64'),
      generation: '7',
      ...Object(metadata),
    };
    objects.set(name, content);
    resources.set(name, resource);
    completed.set(id, resource);
    sessions.delete(id);
    return resource;
  }

  function respond(response: ServerResponse, incoming: IncomingMessage, body: Buffer): void {
    const { method, headers } = incoming;
    const { pathname, searchParams: query } = new URL(incoming.url ?? '', url);
    const json = (status: number, value: unknown, more = {}) =>
      response.writeHead(status, { 'content-type': 'application/json', ...more }).end(JSON.stringify(value));
    const refuse = (status: number, reason: string) =>
      json(status, { error: { code: status, message: reason, errors: [{ reason }] } });
    const id = query.get('upload_id') ?? '';

    if (method === 'POST') {
      const next = String(sessions.size + completed.size + 1);
      const metadata = JSON.parse(body.toString());
      sessions.set(next, { name: query.get('name') ?? '', metadata, content: Buffer.alloc(0), parts: 0 });
      return void response.writeHead(200, { location: `${url}/upload/x?upload_id=${next}` }).end();
    }
    if (!pathname.startsWith('/upload/')) {
      const name = decodeURIComponent(pathname.split('/').at(-1) ?? '');
      const found = resources.get(name);
      if (found === undefined) return void refuse(404, 'notFound');
      if (method !== 'DELETE') return void json(200, found);
      objects.delete(name);
      resources.delete(name);
      return void response.writeHead(204).end();
    }
    const done = completed.get(id);
    if (done !== undefined) return void json(200, done);
    const session = sessions.get(id);
    if (session === undefined) return void refuse(404, 'notFound');
    if (method === 'DELETE') {
      if (headers['content-length'] !== '0') return void response.writeHead(411).end();
      sessions.delete(id);
      return void response.writeHead(499).end();
    }
    const state = () => {
      const { length } = session.content;
      response.writeHead(308, length > 0 ? { range: `bytes=0-${length - 1}` } : {}).end();
    };
    const [, from, total] = /^bytes (?:(\d+)-\d+|\*)\/(\d+|\*)$/.exec(headers['content-range'] ?? '') ?? [];
    if (from === undefined) return state();
    if (Number(from) !== session.content.length) return void refuse(503, 'backendError');
    const isLast = total !== '*';
    const fault = self.onPart({ count: session.parts, isLast });
    session.parts += 1;
    if (fault === 'gone' || fault === 'taken') {
      sessions.delete(id);
      if (fault === 'gone') return void refuse(410, 'gone');
      resources.set(session.name, { kind: 'storage#object', generation: '8', metadata: {} });
      return void refuse(412, 'conditionNotMet');
    }
    session.content = Buffer.concat([session.content, body.subarray(0, fault?.kept)]);
    if (session.content.length === Number(total)) {
      const resource = complete(id, session);
      return fault?.answer === 'is lost' ? resetSocket(incoming.socket) : void json(200, resource);
    }
    if (fault?.answer === 'is lost') resetSocket(incoming.socket);
    else state();
  }

  return Object.assign(self, { [Symbol.asyncDispose]: server[Symbol.asyncDispose] });
}
