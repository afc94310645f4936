import { isIPv4 } from 'node:net';
import type { Proxies, Proxy } from '../util/http.ts';
import { createEnvironmentReader, type Environment, type EnvironmentReader } from './environment.ts';
import { tryDecodeUri } from './stores/parsers.ts';
import type { VariableName } from './variables.ts';

/** Where a run reports its outcome. */
export interface SinksConfig {
  readonly pushgatewayUrl?: URL | undefined;
  /** An absolute path that ends in `.prom`. */
  readonly textfile?: string | undefined;
  /** The URL that receives each report. Its path is a secret. */
  readonly heartbeatUrl?: URL | undefined;
  /** The incoming webhook of a chat service. Its URL is a secret. */
  readonly webhook?: { readonly url: URL; readonly isAlways: boolean };
  /** The proxies for all of these URLs. */
  readonly proxies?: Proxies | undefined;
}

/** @param isBackupOnly the command `backup` has its own heartbeat and textfile, so that a good backup hides no failing run */
export function readSinks(env: EnvironmentReader, isBackupOnly = false): SinksConfig {
  const { getRaw, read, warn } = env;
  const heartbeat = isBackupOnly ? 'BACKUP_HEARTBEAT_URL' : 'HEARTBEAT_URL';
  const pushgatewayUrl = read('METRICS_PUSHGATEWAY_URL');
  const heartbeatUrl = read(heartbeat);
  const service = heartbeatUrl && findChatService(heartbeatUrl);
  if (service !== undefined)
    warn(
      `${heartbeat} looks like a webhook of ${service}, which cannot show a heartbeat; set it as NOTIFY_WEBHOOK_URL`,
    );
  if (isBackupOnly && heartbeatUrl !== undefined && getRaw(heartbeat) === getRaw('HEARTBEAT_URL'))
    warn(
      'BACKUP_HEARTBEAT_URL is the same as HEARTBEAT_URL, so a good backup hides failing runs. Create a second monitor',
    );
  const url = read('NOTIFY_WEBHOOK_URL');
  const isAlways = read('NOTIFY_ON') === 'always';
  // Wrong URLs count, too: all problems are reported at once.
  const isAnyGiven =
    (getRaw('METRICS_PUSHGATEWAY_URL') ?? getRaw(heartbeat) ?? getRaw('NOTIFY_WEBHOOK_URL')) !== undefined;
  const proxies = isAnyGiven ? readProxies(env) : undefined;
  const textfile = read('METRICS_TEXTFILE');
  return {
    pushgatewayUrl,
    textfile: isBackupOnly ? textfile?.replace(/\.prom$/, '.backup.prom') : textfile,
    heartbeatUrl,
    ...(url !== undefined && { webhook: { url, isAlways } }),
    ...(proxies !== undefined && { proxies }),
  };
}

/** A dry run reports to no sink, but checks their variables. */
export function readRunSinks(env: EnvironmentReader, isBackupOnly = false): SinksConfig {
  const sinks = readSinks(env, isBackupOnly);
  return env.read('DRY_RUN') ? {} : sinks;
}

/** Reads what a notification needs, and ignores all errors: it may be about one of them. */
export function readNotifySettings(environment: Environment) {
  const env = createEnvironmentReader(environment);
  return { clusterName: env.read('CLUSTER_NAME'), sinks: readRunSinks(env) };
}

/**
 * Reads the proxies for stores and sinks. Undefined if there is none. Read them only for a URL that would use them: a wrong
 * variable that a shell happens to set must not stop other runs.
 */
export function readProxies(env: EnvironmentReader): Proxies | undefined {
  const http = readProxy(env, 'http_proxy', 'HTTP_PROXY');
  const https = readProxy(env, 'https_proxy', 'HTTPS_PROXY');
  if (http === undefined && https === undefined) return undefined;
  return { http, https, direct: parseNoProxy(env.read('no_proxy') ?? env.read('NO_PROXY') ?? '') };
}

/** The lowercase name wins, as in curl. The value is never shown: if a part of it is missing, a password may be anywhere. */
function readProxy(
  { getRaw, report }: EnvironmentReader,
  lowerCase: VariableName,
  upperCase: VariableName,
): Proxy | undefined {
  const variable = getRaw(lowerCase) === undefined ? upperCase : lowerCase;
  const text = getRaw(variable);
  if (text === undefined) return undefined;
  // curl and the AWS command add the scheme, too.
  const url = URL.parse(/^[a-z][a-z0-9+.-]*:\/\//i.test(text) ? text : `http://${text}`);
  if (
    url !== null &&
    /^https?:$/.test(url.protocol) &&
    url.hostname !== '' &&
    isPlain(url) &&
    !/\s/.test(text)
  ) {
    return { variable, url: url.href };
  }
  report(variable, 'is (not shown); it should be an http or https proxy, like http://proxy:3128');
  return undefined;
}

/** A path means nothing to a proxy. It is probably a part of the password, with an @ or a / that is not escaped. */
function isPlain({ pathname, search, hash, username, password }: URL): boolean {
  const isDecodable = tryDecodeUri(`${username}${password}`) !== undefined;
  return pathname === '/' && search === '' && hash === '' && isDecodable;
}

/** This machine itself is never reached through a proxy. */
const LOOPBACK = ['localhost', '127.0.0.0/8', '::1'];

/** Translates NO_PROXY for Node's agents, in which only a leading dot means "a domain and all hosts in it". */
function parseNoProxy(text: string): string {
  const entries = text.split(/[\s,]+/).filter((entry) => entry !== '');
  return [...LOOPBACK, ...entries.flatMap(toNodeEntries)].join(',');
}

const toNodeEntries = (entry: string): string[] =>
  /^[a-z0-9][a-z0-9.-]*$/i.test(entry) && !isIPv4(entry) ? [entry, `.${entry}`] : [entry];

/** The incoming webhooks of chat services, by their host and path. */
const WEBHOOKS = {
  Slack: /^hooks\.slack(?:-gov)?\.com\//,
  Mattermost: /\/hooks\/[a-z0-9]{26}$/,
  'Google Chat': /\/v1\/spaces\/[^/]+\/messages$/,
  Discord: /\/api(?:\/v\d+)?\/webhooks\/\d+\/[^/]+$/,
  "Discord's Slack endpoint": /\/api(?:\/v\d+)?\/webhooks\/\d+\/[^/]+\/slack$/,
  Teams: /\/workflows\/[^/]+\/triggers\/manual\/paths\/invoke$/,
  'a Teams connector': /\.webhook\.office\.com\//,
  Feishu: /\/open-apis\/bot\/v2\/hook\/[^/]+$/,
  DingTalk: /\/robot\/send$/,
  WeCom: /\/cgi-bin\/webhook\/send$/,
} as const;

export type ChatService = keyof typeof WEBHOOKS;

const isChatService = (name: string): name is ChatService => Object.hasOwn(WEBHOOKS, name);

export function findChatService({ hostname, pathname }: URL): ChatService | undefined {
  const address = `${hostname}${pathname.replace(/(?<=.)\/$/, '')}`;
  return Object.keys(WEBHOOKS)
    .filter(isChatService)
    .find((name) => WEBHOOKS[name].test(address));
}
