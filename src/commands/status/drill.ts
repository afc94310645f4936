import { type Code, isCode } from '../../codes.ts';
import type { Environment } from '../../config/environment.ts';
import { formatWhen } from '../../util/format.ts';

// Only Kubernetes has a record of drills. The kubectl plugin reads it, and passes it on as `TIME RESULT CODE`.

/** `none`: drills are on, and none has ended yet. */
export type LastDrill =
  { result: 'off' | 'none' } | { result: 'passed' | 'failed'; time: string; code?: Code };

export function readLastDrill(env: Environment): LastDrill | undefined {
  const [time = '', result, code = ''] = env['ETCD_UPKEEP_LAST_DRILL']?.split(' ') ?? [];
  if (result === 'off' || result === 'none') return { result };
  if (result !== 'passed' && result !== 'failed') return undefined;
  return { result, time, ...(isCode(code) && { code }) };
}

export function describeDrill(drill: LastDrill): string {
  if ('time' in drill)
    return `${drill.result} ${formatWhen(drill.time)}${drill.code ? ` [${drill.code}]` : ''}`;
  return drill.result === 'off' ? 'drills are off (drill.enabled)' : 'none has ended yet';
}
