import * as z from 'zod/mini';
import { PLAIN_NAME } from '../../config/settings.ts';
import { MAX_RESOURCE_LENGTH, MAX_RESOURCES, parseLineage } from '../../etcd/restore-keys.ts';
import { integer, list, object, oneOf, parseDocument, string, TIME } from '../../util/schema.ts';
import { parseBackupName } from '../catalog.ts';

// What the loss check stores: the field `comparison` of a manifest, and a node's record in etcd.

const optional = z.exactOptional;
const COUNT = integer(0);
const FLAG = optional(z.literal(true));
const BACKUP = string(100).check(z.refine((name) => parseBackupName(name) !== undefined));
const ID = string(16);
const NAME = z.string().check(z.regex(PLAIN_NAME));

export const MAX_LOSSES = 24;

export const FALL = object({ keys: COUNT, isApplicationsOnly: FLAG });

/** A suspected loss of data. Each backup passes these on to the next one, so that they reach every node. */
export type Loss = z.infer<typeof LOSS>;
const LOSS = object({
  /** The last known backup from before the loss. */
  backup: BACKUP,
  /** The node on whose disk that backup is. */
  node: optional(NAME),
  /** The backup's directory, if it is another one. Without CLUSTER_NAME, each cluster ID has its own. */
  directory: optional(NAME),
  /** The backup's cluster ID, if nothing shows that it was this cluster. */
  otherId: optional(ID),
  /** The ID of the cluster that noticed the loss; missing in records of earlier versions. */
  raisedBy: optional(ID),
  /** When the first backup that showed the loss was taken. */
  noticedAt: TIME,
  /** `possible`: the backups that could show a loss are out of reach. There is no alarm, but the backup stays for a while. */
  state: oneOf('possible', 'open', 'ended'),
  /** Set if a newer backup from before the loss may be out of reach. */
  isUncertain: FLAG,
  /** Set once a run has had the chance to postpone its compaction for this loss. */
  hasWaited: FLAG,
  /** How many lasting keys are gone; missing if the history went backwards, and in records of earlier versions. */
  fall: z.optional(FALL),
  /** When an ended loss stops keeping its backup: at the release, or some days after the limit on holds has ended it. */
  keptUntil: optional(TIME),
});

/** What the file of a hold repeats of its loss, for a run that finds no record of it. */
export type HoldFacts = Pick<Loss, 'raisedBy' | 'fall'>;

/** Whether only the rule for applications suggests this loss. */
export const isApplicationsOnly = ({ fall }: Loss): boolean => fall?.isApplicationsOnly === true;

const RESOURCES = list(object({ resource: string(MAX_RESOURCE_LENGTH), keys: COUNT }), MAX_RESOURCES);

/** The objects of each kube-apiserver whose prefix is not OBJECT_PREFIX. */
export const TENANTS = list(
  object({ prefix: string(MAX_RESOURCE_LENGTH), resources: RESOURCES, isPartial: FLAG }),
  100,
);

/** The fields of a manifest that are compared. */
export type BackupFacts = z.infer<typeof FACTS>;
const FACTS = z.pipe(
  object({
    name: BACKUP,
    cluster: object({ name: string(255), id: ID }),
    node: optional(NAME),
    lineage: optional(z.unknown()),
    startedAt: TIME,
    revision: COUNT,
    raftAppliedIndex: COUNT,
    keys: COUNT,
    keysWithoutLease: optional(COUNT),
    /** The number of Events; missing if the objects were not counted. */
    events: optional(COUNT),
    /** The objects of some resources (see `selectResources`); missing if they were not counted, and in records of earlier versions. */
    resources: optional(RESOURCES),
    /** Missing if they were not counted, and in records of earlier versions. */
    tenants: optional(TENANTS),
    expendableKeys: optional(COUNT),
    /** The member that sent the snapshot; missing in records of earlier versions. */
    memberId: optional(ID),
    oddMembers: optional(list(ID, 100)),
    lock: optional(object({ id: string(100), revision: COUNT })),
    /** The backup that this one was compared with. */
    baseline: optional(BACKUP),
    uncompared: FLAG,
    isCompactionDue: FLAG,
  }),
  z.transform(({ lineage: unchecked, ...facts }) => {
    const lineage = parseLineage(unchecked, facts.cluster.id);
    return { ...facts, ...(lineage && { lineage }) };
  }),
);

export const COMPARISON = object({
  baseline: optional(BACKUP),
  /** Set if the last run has postponed its compaction, so that the next one must not. */
  isCompactionDue: FLAG,
  losses: list(LOSS, MAX_LOSSES),
});

/** A backup of a run that the guard has started. `cause` is the manifest's `rescueCause`. */
export type Rescue = z.infer<typeof RESCUE>;
const RESCUE = object({ name: BACKUP, startedAt: TIME, node: optional(NAME), cause: optional(string(100)) });

/** What a node with backups on its disk tells the other nodes. */
export type NodeRecord = z.infer<typeof NODE_RECORD>;
const NODE_RECORD = object({
  format: oneOf(1),
  newest: FACTS,
  /** The first backup of any node since etcd was restored or started empty. A node that missed that event compares with it. */
  first: FACTS,
  losses: list(LOSS, MAX_LOSSES),
  /** The node's last rescue; missing if it had none, and in records of earlier versions. */
  rescue: optional(RESCUE),
});

export function parseNodeRecord(text: string): NodeRecord | undefined {
  const parsed = parseDocument(NODE_RECORD, text);
  return parsed.ok ? parsed.value : undefined;
}
