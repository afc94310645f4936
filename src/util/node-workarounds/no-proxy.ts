import type { Agent } from 'node:http';
import { BlockList, isIP } from 'node:net';

/** Node's undocumented object that decides, for each request of an agent, whether it uses the proxy. */
interface ProxyConfig {
  readonly bypassList: readonly string[];
  shouldUseProxy(host: string, port: number): boolean;
}

/** Makes an agent match the entries of NO_PROXY that Node ignores: networks, and other spellings of an IPv6 address. */
export function extendNoProxy(agent: Agent): void {
  const key = Object.getOwnPropertySymbols(agent).find(({ description }) => description === 'kProxyConfig');
  const config: ProxyConfig | null | undefined = key && Reflect.get(agent, key);
  if (!config) return;
  const askNode = config.shouldUseProxy.bind(config);
  config.shouldUseProxy = (host, port) =>
    askNode(host, port) &&
    askNode(`[${host}]`, port) &&
    !config.bypassList.some((entry) => isInNetwork(host, entry));
}

/** As in Go and curl, a name is not resolved for this. @param network an address, or a network in CIDR notation */
function isInNetwork(host: string, network: string): boolean {
  const [family, maxBits] = isIP(host) === 4 ? (['ipv4', 32] as const) : (['ipv6', 128] as const);
  const [, address = '', bits = maxBits] = /^([^/]+)(?:\/(\d+))?$/.exec(network) ?? [];
  if (isIP(host) === 0 || isIP(address) !== isIP(host) || Number(bits) > maxBits) return false;
  const list = new BlockList();
  list.addSubnet(address, Number(bits), family);
  return list.check(host, family);
}
