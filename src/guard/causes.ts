/** What usually fills a database with objects of a resource, and what to do about it. */
interface Cause {
  resource: RegExp;
  cause: string;
}

// Each of these was reported by others: kyverno#8974, karpenter#2071, argo-cd#15659, cert-manager#4846, cilium#23970,
// helm#2081, agent-sandbox#1551.
const CAUSES: readonly Cause[] = [
  {
    resource: /^events(\.|$)/,
    cause:
      'a controller that fails and retries keeps creating Events: check the newest with kubectl get events -A, and ' +
      "stop that controller. kube-apiserver's --event-ttl sets how long they are kept",
  },
  {
    resource: /\.(reports\.)?kyverno\.io$|^(cluster)?policyreports\./,
    cause:
      "Kyverno's reports are not cleaned up: update Kyverno, or disable the reports that you do not need",
  },
  {
    resource: /^(certificaterequests|orders|challenges)\.(acme\.)?cert-manager\.io$/,
    cause:
      'two Certificates write the same Secret, so cert-manager keeps requesting new ones: give each its own Secret',
  },
  {
    resource: /^cilium(identities|endpoints)\./,
    cause:
      "labels that change with every pod create a new Cilium identity each time: exclude them with Cilium's labels option",
  },
  {
    resource: /^secrets$/,
    cause:
      'Helm keeps a Secret for each revision of a release: delete old ones (names that begin with sh.helm.release), and ' +
      'limit them with helm upgrade --history-max',
  },
  {
    resource: /^(pods|jobs|replicasets)$/,
    cause:
      'finished Jobs or old ReplicaSets accumulate: set ttlSecondsAfterFinished and revisionHistoryLimit, and delete the finished ones',
  },
];

/** The usual cause of a resource that fills a database; undefined if none is known. */
export const findUsualCause = (resource: string): string | undefined =>
  CAUSES.find((known) => known.resource.test(resource))?.cause;
