import type { PodSpec } from '../support/kubernetes/chart.ts';

/** The label of pods that do not share a node. stuck-pods.long.test.ts tests its effect. */
export const POD_HASH = 'etcd-upkeep/pod-spec-hash';

const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution';

/** Returns the pod without the chart's own anti-affinity, whose hash changes with every value. */
export function omitNodeLimit(original: PodSpec): PodSpec {
  const pod = structuredClone(original);
  const affinity = Object(pod['affinity']);
  const terms: object[] = affinity.podAntiAffinity?.[REQUIRED] ?? [];
  if (!JSON.stringify(terms.slice(-1)).includes(POD_HASH)) return pod;
  terms.pop();
  if (terms.length === 0) delete affinity.podAntiAffinity[REQUIRED];
  if (Object.keys(affinity.podAntiAffinity).length === 0) delete affinity.podAntiAffinity;
  if (Object.keys(affinity).length === 0) delete pod['affinity'];
  return pod;
}

export const maskHashes = <T>(object: T): T =>
  JSON.parse(JSON.stringify(object).replaceAll(/(?<=pod-spec-hash":")\w+/g, 'HASH'));
