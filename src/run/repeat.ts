import type { Config } from '../config/config.ts';
import { EXIT, toExitCode } from '../errors.ts';
import { wasAtNoSpace } from '../etcd/alarms.ts';
import { listMemberAlarms } from '../etcd/client/status.ts';
import type { RunContext } from './context.ts';
import { decideDisarm, findFullestMember, TARGET_USAGE } from './plan/quota.ts';

/**
 * Whether NOSPACE began during a run, and is still on or may come back soon. That run could not compact beyond its backup, so a
 * second one may end the outage, and Kubernetes cannot start another pod for it. Call this after the final sizes were recorded.
 */
export function needsSecondRun(config: Config, { recorder, signal, isRepeat }: RunContext): boolean {
  const { clusterStatus: cluster, membersAfter = [], problems, ended, steps } = recorder.state;
  if (isRepeat || config.isBackupOnly || signal.aborted || cluster === undefined) return false;
  if (ended !== undefined && toExitCode(ended) === EXIT.bug) return false;
  if (wasAtNoSpace({ cluster })) return false;
  if (steps.disarm?.status === 'done')
    return (findFullestMember({ ...cluster, members: membersAfter }, config)?.usage ?? 0) >= TARGET_USAGE;
  return decideDisarm({ ...cluster, alarms: listMemberAlarms(membersAfter) }, config, problems).do;
}
