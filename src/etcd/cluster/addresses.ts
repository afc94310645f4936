import { isTls, lowersProtection, parseEndpoint } from '../../config/etcd.ts';
import { formatError } from '../../errors.ts';
import { quote } from '../../util/format.ts';
import type { ListedMember } from '../types.ts';

/** How many addresses of a member are dialed. It usually advertises one or two. */
const MAX_ADDRESSES = 8;

interface Addresses {
  /** The addresses that may be dialed, normalized and without duplicates. */
  endpoints: readonly string[];
  /** The addresses that use plain text although the configured endpoints use https. */
  plain: readonly string[];
  /** The reasons why other addresses are not dialed. */
  refused: readonly string[];
}

/**
 * Sorts a member's advertised addresses.
 * @param given the operator's own endpoints: if they are https, plain-text addresses are not dialed
 */
export function classifyAddresses(
  { clientUrls }: Pick<ListedMember, 'clientUrls'>,
  given: readonly string[],
): Addresses {
  // An address without a scheme gets that of the operator's endpoints.
  const scheme = given.some(isTls) ? 'https' : 'http';
  const endpoints = new Set<string>();
  const plain = new Set<string>();
  const refused = new Set<string>();
  for (const text of clientUrls.slice(0, MAX_ADDRESSES)) {
    try {
      const endpoint = parseEndpoint(text.trim(), scheme);
      (lowersProtection(endpoint, given) ? plain : endpoints).add(endpoint);
    } catch (error) {
      refused.add(`${formatAddress(text)} is not used: ${formatError(error)}`);
    }
  }
  const more = clientUrls.length - MAX_ADDRESSES;
  if (more > 0) refused.add(`${more} more are not used: the limit is ${MAX_ADDRESSES} URLs per member`);
  return { endpoints: [...endpoints], plain: [...plain], refused: [...refused] };
}

export const isLoopback = (endpoint: string): boolean =>
  /^(localhost|127(\.\d+){3}|\[::1\])$/.test(new URL(endpoint).hostname);

/** Hides an address with an @, because it may contain a password. */
const formatAddress = (text: string): string => (text.includes('@') ? 'a URL that contains @' : quote(text));

/**
 * The endpoint to try if one on 127.0.0.1 is unreachable: in an IPv6 cluster, kubeadm's etcd listens on ::1 instead. Only with
 * TLS, where the certificate shows that it is the same etcd.
 */
export function findIpv6Fallback(endpoint: string, given: readonly string[]): string | undefined {
  const fallback = endpoint.replace(/^https:\/\/127\.0\.0\.1:/, 'https://[::1]:');
  return fallback === endpoint || given.includes(fallback) ? undefined : fallback;
}
