import type { Access } from './etcdctl.ts';
import { type HttpResponse, request } from '../util/http-request.ts';

/** A JSON response of etcd. 64-bit numbers are strings, and zeros are omitted. */
export type GatewayResponse = Record<string, unknown>;

const DEFAULT_TIMEOUT_MS = 10_000;

/** One token per cluster: a call with another cluster's token hangs until the Raft index in that token is reached. */
const tokens = new WeakMap<object, string>();

/** One call through etcd's JSON gateway, with the password's token where there is one. Throws with etcd's message. */
export async function callGateway(
  clientUrl: string,
  access: Access,
  path: string,
  { body = {}, timeoutMs = DEFAULT_TIMEOUT_MS }: { body?: object; timeoutMs?: number | undefined } = {},
): Promise<GatewayResponse> {
  const send = async () => {
    const token = tokens.get(access) ?? (await signIn(clientUrl, access, timeoutMs));
    const headers = token === undefined ? {} : { authorization: token };
    return post(`${clientUrl}/v3/${path}`, access, body, timeoutMs, headers);
  };
  let response = await send();
  if (response.status !== 200 && access.auth !== undefined) {
    tokens.delete(access); // a token expires after five minutes, or when its member stops
    response = await send();
  }
  return parse(clientUrl, path, response);
}

/** Returns a new token, or undefined if there is no password. Needs a quorum. */
export async function signIn(
  clientUrl: string,
  access: Access,
  timeoutMs = DEFAULT_TIMEOUT_MS,
): Promise<string | undefined> {
  const { auth } = access;
  if (auth === undefined) return undefined;
  const path = 'auth/authenticate';
  const login = { name: auth.user, password: auth.password };
  const { token } = parse(clientUrl, path, await post(`${clientUrl}/v3/${path}`, access, login, timeoutMs));
  tokens.set(access, String(token));
  return String(token);
}

function post(
  url: string,
  access: Access,
  body: object,
  timeoutMs: number,
  headers = {},
): Promise<HttpResponse> {
  return request(url, { tls: access.gatewayTls, headers, body: JSON.stringify(body), timeoutMs });
}

function parse(clientUrl: string, path: string, response: HttpResponse): GatewayResponse {
  if (response.status !== 200) throw new Error(`${path} of ${clientUrl}: ${response.text.trim()}`);
  return Object(JSON.parse(response.text));
}
