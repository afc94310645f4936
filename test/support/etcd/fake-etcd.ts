import { fileURLToPath } from 'node:url';
import {
  Server,
  ServerCredentials,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type ServiceDefinition,
  type sendUnaryData,
  status,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { loadSync } from '@grpc/proto-loader';

const PROTO = fileURLToPath(new URL('../proto/rpc.proto', import.meta.resolve('etcd3')));
const SERVICES = ['KV', 'Watch', 'Lease', 'Cluster', 'Maintenance', 'Auth'];

/** The fields of a message in protobuf's JSON form. Omitted fields are zero. */
export type Message = Record<string, unknown>;

/** A status to refuse a call with. */
export class Refusal extends Error {
  readonly code: status;
  constructor(code: status, details: string) {
    super(details);
    this.code = code;
  }
}

/** Returns the response to a unary call, or nothing to never respond. */
export type Unary = (request: Message, token: string | undefined) => Message | undefined | Promise<Message>;
/** Handles a streaming call. */
export type Stream = (call: ServerDuplexStream<Message, Message>) => void;

/** A server whose responses the test defines, for what no real etcd sends. It refuses all other calls. */
export interface FakeEtcd extends AsyncDisposable {
  readonly url: string;
  /** Method names in the order in which they arrived, such as `KV/Range`. */
  readonly calls: readonly string[];
}

export interface FakeResponses {
  unary?: Record<string, Unary>;
  streams?: Record<string, Stream>;
}

/** @param credentials the TLS credentials; plaintext by default */
export async function startFakeEtcd(
  { unary = {}, streams = {} }: FakeResponses,
  credentials?: ServerCredentials,
): Promise<FakeEtcd> {
  const server = new Server({ 'grpc.max_send_message_length': -1 });
  const calls: string[] = [];
  const definitions = loadSync(PROTO, { keepCase: true, longs: String, enums: String, defaults: true });

  function createHandler(name: string) {
    const stream = streams[name];
    if (stream !== undefined) {
      return (call: ServerDuplexStream<Message, Message>): void => {
        calls.push(name);
        call.on('error', () => {}); // the client has gone
        stream(call);
      };
    }
    return (call: ServerUnaryCall<Message, Message>, response: sendUnaryData<Message>): void => {
      calls.push(name);
      const token = call.metadata.get('token')[0];
      void respondWith(unary[name], call.request, token === undefined ? undefined : String(token), response);
    };
  }

  for (const service of SERVICES) {
    const definition = definitions[`etcdserverpb.${service}`];
    if (!isService(definition)) throw new Error(`${PROTO} has no service ${service}`);
    const implementation: UntypedServiceImplementation = {};
    for (const method of Object.keys(definition)) {
      const known = `${service}/${method}`;
      // Streaming methods without a handler are omitted: the server refuses them on its own.
      const streaming = definition[method]?.requestStream || definition[method]?.responseStream;
      if (!streaming || streams[known]) implementation[method] = createHandler(known);
    }
    server.addService(definition, implementation);
  }
  const port = await new Promise<number>((resolve, reject) => {
    const bound = (error: Error | null, at: number) => (error ? reject(error) : resolve(at));
    server.bindAsync('127.0.0.1:0', credentials ?? ServerCredentials.createInsecure(), bound);
  });
  return {
    url: `${credentials ? 'https' : 'http'}://127.0.0.1:${port}`,
    calls,
    [Symbol.asyncDispose]: async () => server.forceShutdown(),
  };
}

async function respondWith(
  handler: Unary | undefined,
  request: Message,
  token: string | undefined,
  response: sendUnaryData<Message>,
): Promise<void> {
  if (handler === undefined) return response({ code: status.UNIMPLEMENTED, details: 'not made up here' });
  try {
    const made = await handler(request, token);
    if (made !== undefined) response(null, made);
  } catch (error) {
    response(
      error instanceof Refusal ? { code: error.code, details: error.message } : { code: status.INTERNAL },
    );
  }
}

/** The proto loader types every definition as a union of all possible kinds. */
const isService = (found: object | undefined): found is ServiceDefinition =>
  found !== undefined && !('format' in found);

/** The response header of a member. */
export const HEADER: Message = { cluster_id: '1', member_id: '2', revision: '10', raft_term: '3' };
