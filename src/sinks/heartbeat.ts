import { EXIT } from '../errors.ts';
import { stringifyJson } from '../util/format.ts';
import { post, type PostOptions } from './send.ts';

/** A monitor that learns of a failure from the parameters of its URL. It reads no body. */
interface Service {
  readonly isAt: (url: URL) => boolean;
  readonly failure: (exitCode: number) => Readonly<Record<string, string>>;
}

const SERVICES: readonly Service[] = [
  {
    // Uptime Kuma, `/api/push/TOKEN?status=up&msg=OK&ping=`. Version 1 takes nothing but GET.
    isAt: ({ pathname }) => /\/api\/push\/[^/]+\/?$/.test(pathname),
    failure: (exitCode) => ({ status: 'down', msg: describeExit(exitCode) }),
  },
  {
    // Cronitor, `/p/API-KEY/MONITOR?state=complete`
    isAt: ({ hostname }) => /^(eu\.)?cronitor\.link$/.test(hostname),
    failure: (exitCode) => ({ state: 'fail', message: describeExit(exitCode) }),
  },
  {
    // Dead Man's Snitch, `/TOKEN`
    isAt: ({ hostname }) => hostname === 'nosnch.in',
    failure: (exitCode) => ({ s: String(exitCode), m: describeExit(exitCode) }),
  },
];

const describeExit = (exitCode: number): string => `etcd-upkeep exited with ${exitCode}`;

/**
 * Reports a run to a heartbeat monitor: with a request to its URL after exit code 0, and otherwise as the service expects a
 * failure. Services that are not in the list get all of `report`, and `/fail` at the end of the path, as healthchecks.io has it.
 * After exit code 6 nothing is sent, because the run that holds the lock will report.
 */
export async function sendHeartbeat(
  url: URL,
  report: { exitCode: number },
  options: PostOptions,
): Promise<void> {
  const { exitCode } = report;
  if (exitCode === EXIT.locked) return;
  const service = SERVICES.find(({ isAt }) => isAt(url));
  const target = new URL(url);
  if (service !== undefined) {
    const parameters = exitCode === EXIT.ok ? {} : service.failure(exitCode);
    for (const [name, value] of Object.entries(parameters)) target.searchParams.set(name, value);
    return post({ url: target, method: 'GET' }, { ...options, secretUrl: url });
  }
  if (exitCode !== EXIT.ok) target.pathname = `${url.pathname.replace(/\/+$/, '')}/fail`;
  const message = { url: target, body: stringifyJson(report), contentType: 'application/json' };
  await post(message, { ...options, secretUrl: url, findRefusal });
}

/** healthchecks.io responds with status 200 even if it ignores a ping. */
function findRefusal(body: string): string | undefined {
  if (body.trim() === 'OK (not found)')
    return 'has no check with this URL. Copy the URL from the monitor again';
  if (body.trim() === 'OK (rate limited)')
    return 'ignored the ping, because this check gets too many. Give each job its own check';
  return undefined;
}
