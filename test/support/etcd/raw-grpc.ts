import { readFile } from 'node:fs/promises';
import { connect, type IncomingHttpHeaders, type OutgoingHttpHeaders } from 'node:http2';
import { signIn } from './gateway.ts';
import type { Access } from './etcdctl.ts';
import type { Member } from './member.ts';

export interface Connection extends Disposable {
  /** One unary call with an encoded request; throws with the gRPC status when it is not OK. */
  call(method: string, request: Buffer): Promise<void>;
}

/**
 * Opens a gRPC connection on bare HTTP/2 that does not decode responses. It makes three times as many calls per second
 * as a gRPC library, which tens of thousands of revisions need.
 */
export async function openConnection(
  { clientUrl, httpUrl }: Pick<Member, 'clientUrl' | 'httpUrl'>,
  access: Access,
): Promise<Connection> {
  const { tls } = access;
  const token = await signIn(httpUrl, access);
  const session = connect(clientUrl, {
    maxSessionMemory: 256, // in MB; by default, a few large requests make it refuse the next
    ...(tls && {
      ca: await readFile(tls.ca),
      cert: await readFile(tls.cert),
      key: await readFile(tls.key),
      servername: 'localhost', // with an IP address Node prints a warning; the certificate holds for both
    }),
  });
  session.on('error', () => {}); // every open call rejects
  const headers: OutgoingHttpHeaders = {
    ':method': 'POST',
    'content-type': 'application/grpc',
    te: 'trailers',
    ...(token !== undefined && { token }),
  };

  function call(method: string, request: Buffer): Promise<void> {
    return new Promise((resolve, reject) => {
      const stream = session.request({ ...headers, ':path': method });
      let status = 'no answer';
      const read = (response: IncomingHttpHeaders) => {
        const code = response['grpc-status'];
        if (typeof code === 'string') status = `${code} ${String(response['grpc-message'] ?? '')}`;
      };
      stream.on('response', read); // an error may come with the headers alone
      stream.on('trailers', read);
      stream.on('error', reject);
      stream.on('close', () => {
        if (status.startsWith('0 ')) resolve();
        else reject(new Error(`${method} of ${clientUrl}: ${status}`));
      });
      stream.resume();
      stream.end(frame(request));
    });
  }

  return { call, [Symbol.dispose]: () => session.destroy() };
}

/** Adds the gRPC frame header to a message: the flag for no compression, and the length. */
function frame(message: Buffer): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

/** Encodes a protobuf field of bytes or of a nested message, for field numbers below 16. */
export function encodeField(number: number, value: string | Buffer): Buffer {
  const bytes = typeof value === 'string' ? Buffer.from(value) : value;
  const head = [(number << 3) | 2];
  let length = bytes.length;
  for (; length > 127; length >>>= 7) head.push((length & 127) | 128);
  return Buffer.concat([Buffer.from([...head, length]), bytes]);
}
