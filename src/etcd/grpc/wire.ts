import { connect as connectTcp, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';

/** The header of an HTTP/2 frame: a 3-byte length, a type, flags, and the stream ID (RFC 9113, section 4.1). */
const HEADER_BYTES = 9;
const DATA = 0;
const WINDOW_UPDATE = 8;
const END_STREAM = 1;
const PADDED = 8;

/** The size of the socket's read buffer. */
const READ_BYTES = 2 ** 16;

/** Receives data that is overwritten after the call. Returns false to pause until `resumeData` is called. */
type OnData = (data: Buffer) => boolean;

/**
 * The socket under Node's HTTP/2. It passes all bytes through until `interceptData` is called. From then on, DATA frames
 * bypass Node, which would allocate a buffer for every 16 KiB of a snapshot. Without this, a backup takes 6 to 11 % longer.
 * Remove it if `npm run bench` shows a gain of less than 5 %.
 */
export class Wire extends Duplex {
  private readonly socket: Socket;
  private readonly isSecure: boolean;
  private readonly windowBytes: number;
  private readonly header = Buffer.alloc(HEADER_BYTES);
  private headerBytes = 0;
  /** The payload bytes of the current frame that have not arrived yet. */
  private left = 0;
  private isIntercepted = false;
  private unacknowledged = 0;
  private onData: OnData | undefined;

  /** @param windowBytes the HTTP/2 flow control window */
  constructor(endpoint: string, tls: ConnectionOptions, windowBytes: number) {
    super();
    this.windowBytes = windowBytes;
    const { protocol, hostname, port } = new URL(endpoint);
    this.isSecure = protocol === 'https:';
    const options = {
      host: hostname.replace(/^\[|\]$/g, ''),
      port: Number(port || (this.isSecure ? 443 : 80)),
      onread: {
        buffer: Buffer.allocUnsafeSlow(READ_BYTES),
        callback: (length: number, buffer: Uint8Array) =>
          this.receive(Buffer.from(buffer.buffer, buffer.byteOffset, length)),
      },
    };
    this.socket = this.isSecure
      ? connectTls({ ...tls, ...options, ALPNProtocols: ['h2'] })
      : connectTcp(options);
    this.socket.setNoDelay(); // as Node's HTTP/2 does for its own sockets
    this.socket.on('error', (error) => this.destroy(error));
    this.socket.on('end', () => this.push(null));
    this.socket.on('close', () => this.destroy());
  }

  /** Resolves when the connection is open. */
  waitUntilOpen(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.socket.once(this.isSecure ? 'secureConnect' : 'connect', () => resolve());
      this.once('error', reject);
    });
  }

  /** Passes the data of all responses to `onData` from now on. */
  interceptData(onData: OnData): void {
    this.onData = onData;
  }

  /** Resumes reading after `onData` has returned false. */
  resumeData(): void {
    this.socket.resume();
  }

  override _read(): void {
    // No backpressure: only control frames and small responses reach this stream.
  }

  override _write(bytes: Buffer, _encoding: BufferEncoding, done: () => void): void {
    this.socket.write(bytes);
    done(); // immediately, so that the parts of a frame stay together
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.socket.destroy();
    done(error);
  }

  private receive(bytes: Buffer): boolean {
    let wantsMore = true;
    for (let at = 0; at < bytes.length;) {
      if (this.left === 0) {
        this.header[this.headerBytes++] = bytes[at++] ?? 0;
        if (this.headerBytes === HEADER_BYTES) this.startFrame();
        continue;
      }
      const part = bytes.subarray(at, at + this.left);
      at += part.length;
      this.left -= part.length;
      if (!this.isIntercepted) this.push(Buffer.from(part));
      else if (this.onData?.(part) === false) wantsMore = false;
    }
    return wantsMore;
  }

  private startFrame(): void {
    const [type, flags = 0] = this.header.subarray(3);
    this.headerBytes = 0;
    this.left = this.header.readUIntBE(0, 3);
    // No gRPC server pads a DATA frame or ends a response with one. If one does, Node reads it.
    this.isIntercepted = this.onData !== undefined && type === DATA && (flags & (PADDED | END_STREAM)) === 0;
    if (this.isIntercepted) this.acknowledge(this.left);
    else this.push(Buffer.from(this.header));
  }

  /** Sends WINDOW_UPDATE frames for intercepted data, for the connection and for the stream. */
  private acknowledge(bytes: number): void {
    this.unacknowledged += bytes;
    if (this.unacknowledged < this.windowBytes / 2) return;
    const stream = this.header.readUInt32BE(5);
    this.socket.write(
      Buffer.concat([0, stream].map((number) => buildWindowUpdate(number, this.unacknowledged))),
    );
    this.unacknowledged = 0;
  }
}

function buildWindowUpdate(stream: number, bytes: number): Buffer {
  const frame = Buffer.alloc(HEADER_BYTES + 4);
  frame.writeUIntBE(4, 0, 3);
  frame[3] = WINDOW_UPDATE;
  frame.writeUInt32BE(stream, 5);
  frame.writeUInt32BE(bytes, HEADER_BYTES);
  return frame;
}
