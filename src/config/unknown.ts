import type { EnvironmentReader } from './environment.ts';
import { findNearMiss } from './near-misses.ts';
import { isForCopy } from './stores/copy-environment.ts';
import { isKnown } from './variables.ts';

/** Variables of etcdctl (some from its v2 API) that would change the connection, and what to do instead. */
export const REFUSED_VARIABLES: Readonly<Record<string, string>> = {
  ETCDCTL_INSECURE_SKIP_TLS_VERIFY:
    'is not supported, because an unverified server can be a fake one; set ETCDCTL_CACERT to its CA',
  ETCDCTL_INSECURE_TRANSPORT: 'is not supported; use https:// or http:// in ETCDCTL_ENDPOINTS',
  ETCDCTL_DISCOVERY_SRV:
    'is not supported; list the members in ETCDCTL_ENDPOINTS (one that responds is enough)',
  ETCDCTL_DISCOVERY_SRV_NAME: 'is not supported; list the members in ETCDCTL_ENDPOINTS',
  ETCDCTL_INSECURE_DISCOVERY: 'is not supported; list the members in ETCDCTL_ENDPOINTS',
  ETCDCTL_KEEPALIVE_TIME: 'is not supported; unset it (connections are monitored without it)',
  ETCDCTL_KEEPALIVE_TIMEOUT: 'is not supported; unset it (connections are monitored without it)',
  ETCDCTL_MAX_REQUEST_BYTES: 'is not supported; unset it (no request here is large)',
  ETCDCTL_MAX_RECV_BYTES:
    'is not supported; unset it (every response here is small: a snapshot arrives in chunks)',
  ETCDCTL_AUTH_JWT_TOKEN: 'is not supported; use ETCDCTL_USER and ETCDCTL_PASSWORD, or a client certificate',
  ETCDCTL_ENDPOINT: 'belongs to the v2 API; use ETCDCTL_ENDPOINTS',
  ETCDCTL_PEERS: 'belongs to the v2 API; use ETCDCTL_ENDPOINTS',
  ETCDCTL_CA_FILE: 'belongs to the v2 API; use ETCDCTL_CACERT',
  ETCDCTL_CERT_FILE: 'belongs to the v2 API; use ETCDCTL_CERT',
  ETCDCTL_KEY_FILE: 'belongs to the v2 API; use ETCDCTL_KEY',
  ETCDCTL_USERNAME: 'belongs to the v2 API; use ETCDCTL_USER',
};

/** Variables of etcdctl for its output or its own commands. A shell may have them set. */
const IGNORED = new Set([
  'ETCDCTL_API',
  'ETCDCTL_DEBUG',
  'ETCDCTL_HEX',
  'ETCDCTL_WATCH_KEY',
  'ETCDCTL_WATCH_RANGE_END',
  'ETCDCTL_WRITE_OUT',
]);

/** Variables that Kubernetes sets in each pod for a Service, which may be called `backup`, for example. */
const SERVICE_LINK =
  /_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT|PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$/;

/**
 * Finds misspelt names. One that begins with `ETCDCTL_` is refused: with `ETCDCTL_CACERTS`, for example, the connection
 * would use no CA. Our own prefixes are common words, so there it only warns, unless the run would lack a safeguard.
 */
export function checkUnknownVariables({ environment, names, report, warn }: EnvironmentReader): void {
  for (const variable of names) {
    if (isKnown(variable) || isForCopy(variable) || SERVICE_LINK.test(variable) || IGNORED.has(variable))
      continue;
    const nearMiss = findNearMiss(
      variable,
      environment[variable]?.replaceAll(/^[\s"']+|[\s"']+$/g, '') ?? '',
    );
    if (variable.startsWith('ETCDCTL_')) {
      report(
        variable,
        REFUSED_VARIABLES[variable] ?? 'is not an etcdctl variable; correct its name or unset it',
      );
    } else if (nearMiss !== undefined) {
      const { intended, isHarmless } = nearMiss;
      if (isHarmless || names.includes(intended))
        warn(`${variable} is unknown and has no effect; the variable is called "${intended}"`);
      else
        report(
          variable,
          `is unknown, and the run would ignore it. Did you mean ${intended}? Set that, or unset this one`,
        );
    } else if (/^(BACKUP|COMPACTION|DEFRAG|METRICS|HEARTBEAT|OBJECT)_/.test(variable)) {
      warn(`${variable} is unknown and has no effect; check its spelling`);
    }
  }
}
