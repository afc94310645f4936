import { listGroups } from '../../bolt/usage/usage.ts';
import type { Config } from '../../config/config.ts';
import type { Connection } from '../../etcd/client/connection.ts';
import { KeyReader } from '../../etcd/client/key-reader.ts';
import { getPrefixEnd } from '../../etcd/client/keys.ts';
import type { ClusterStatus } from '../../etcd/types.ts';
import { explainDisabledDefrag, listSettingAdvice } from '../../run/plan/advice.ts';
import { createPlan, type Plan } from '../../run/plan/plan.ts';
import type { FullestMember } from '../../run/plan/quota.ts';
import { OWN_PREFIX } from '../../util/etcd-keys.ts';
import type { Assessment, Estimate } from '../decide/action.ts';
import type { Pace } from '../decide/pace.ts';
import { findCause } from '../estimate/cause.ts';
import { applyPaces, measureGrowth } from '../estimate/growth.ts';
import { estimatePackingGain, estimateRefilledBytes, isCleanedUp } from '../estimate/refill.ts';
import { estimateSpace, type PastBackup, type Revisions } from '../estimate/space.ts';
import { findTopResource } from '../estimate/top-resource.ts';
import { takeCensus } from './census.ts';
import { sampleKeys } from './sample.ts';

interface Examination {
  fullest: FullestMember;
  now: Date;
  /** To the fullest member. */
  connection: Connection;
  cluster: ClusterStatus;
  config: Config;
  past: PastBackup | undefined;
  /** The paces from the last probes until now. */
  readPaces?: () => Promise<Pace[]>;
  /** Gets whatever fails, or does not fit into the limits. The decision is then made without that part. */
  onError: (error: unknown, leftOut: string) => undefined;
}

/** For all requests, and the pauses between them. During a flood, two thirds of it are pauses. */
const TIME_LIMIT_MS = 60_000;
const FREE_PAGES = 'the free pages of the file';

/** Reads the fullest member. The assessment costs one request. `sample` reads its keys. */
export async function examineMember(examination: Examination) {
  const { connection, cluster, fullest, config, past, now, onError } = examination;
  const { objectPrefix } = config;
  const { status } = fullest;
  const reader = new KeyReader(connection, { timeLimitMs: TIME_LIMIT_MS });
  const leaveOut = (part: string) => (error: unknown) => onError(error, part);
  const plan = createPlan(cluster, config);
  const packingGain = estimatePackingGain(status, cluster, past);
  const refilledBytes = estimateRefilledBytes(status, cluster, past, config);
  const bytes = Math.max(0, status.dbSize - status.dbSizeInUse);
  const ownWrites = hasOnlyOwnWrites(reader, past?.rescueRevision);
  const assessment: Assessment = {
    cluster,
    fullest,
    estimate: { bytes, refilledBytes, packingGain, includesHistory: true, basis: FREE_PAGES },
    problems: plan.problems,
    disabledDefrag: explainDisabledDefrag(cluster, config)?.reason,
    settingAdvice: listSettingAdvice(cluster, config),
    isUnchanged: (await ownWrites.catch(leaveOut('the writes since the last rescue'))) ?? false,
  };

  const revisions = planRevisions(cluster, plan);
  const isKubernetes = cluster.compactRevKey.kind === 'known';
  async function takeSample() {
    const census = await takeCensus(reader, objectPrefix, past, onError).catch(
      leaveOut('the counts and the sample'),
    );
    const sampling = { connection, reader, objectPrefix, revisions, past, onError };
    const sample = census && (await sampleKeys({ ...sampling, census }).catch(leaveOut('the sample')));
    const space = estimateSpace({
      status,
      revisions,
      isKubernetes,
      past,
      counts:
        census?.byGroup ??
        new Map(past?.usage && listGroups(past.usage).map((one) => [one.resource, one.keys])),
      sample: sample ?? { groups: new Map(), busiest: [], bytesPerRevision: 0 },
    });
    const keepsAll = revisions.target === revisions.compactRevision;
    // A run on a guess is worth it once, because its backup measures the history. Without backups, every check would guess again.
    const mayGuess = config.backup.enabled;
    const estimate: Estimate = {
      bytes: mayGuess ? space.reclaimable : space.sampledReclaimable,
      historyBytes: space.overwritten + space.deleted + (mayGuess ? space.unexplained : 0),
      refilledBytes: census && isCleanedUp(census, revisions, past, config) ? 0 : refilledBytes,
      packingGain,
      includesHistory: !mayGuess || keepsAll || isKubernetes || past?.usage !== undefined,
      mayBeMore: !mayGuess && space.reclaimable - refilledBytes >= config.defrag.minReclaimBytes,
      basis: keepsAll
        ? `${FREE_PAGES}: a run would keep all of the history`
        : `${past?.usage ? `${past.name} and ` : ''}a sample of the keys`,
    };
    async function cause() {
      const top = census && (await findTopResource(census, space, sample, past));
      const paces = (await examination.readPaces?.()) ?? [];
      const sinceBackup = census && measureGrowth({ cluster, fullest, census, space, past, now });
      const growth = applyPaces(sinceBackup ?? {}, paces, cluster, performance.now());
      return { cause: findCause(space, top, growth, { ...config, isKubernetes }) };
    }
    return { sample: estimate, next: { cause } };
  }
  return { assessment, sample: takeSample };
}

function planRevisions({ revision, compactRevision = 0 }: ClusterStatus, plan: Plan): Revisions {
  const target = plan.steps.compact.do ? (plan.compactTarget ?? 0) : 0;
  return { revision, compactRevision, target: Math.max(compactRevision, target) };
}

/** Whether only the run that took its backup at this revision has written since. It updates each of our keys at most once. */
async function hasOnlyOwnWrites(reader: KeyReader, since: number | undefined): Promise<boolean> {
  if (since === undefined) return false;
  const key = Buffer.from(OWN_PREFIX);
  const { kvs, revision } = await reader.request({
    key,
    range_end: getPrefixEnd(key),
    keys_only: true,
  });
  const updates = kvs.filter(({ mod_revision }) => Number(mod_revision) > since).length;
  const lockRelease = 1;
  return revision - since === updates + lockRelease;
}
