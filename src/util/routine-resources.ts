// The resources whose objects come and go. Their deletion suggests no loss of data.

/** Controllers create and delete these routinely. Events are not listed, because no key with a lease counts. */
export const ROUTINE_RESOURCES: readonly string[] = [
  'pods',
  'jobs',
  'replicasets',
  'endpoints',
  'endpointslices',
  'leases',
  // These come and go with Pods and Jobs.
  'ciliumendpoints.cilium.io',
  'policyreports.wgpolicyk8s.io',
  'pipelineruns.tekton.dev',
  'taskruns.tekton.dev',
  'workflows.argoproj.io',
];
/** More routine resources. A record of 0.5.1 lists them only if they are among its most numerous ones. */
const GENERATED = [
  /reports\.((reports\.)?kyverno\.io|aquasecurity\.github\.io|wgpolicyk8s\.io|openreports\.io)$/,
  /^updaterequests\.kyverno\.io$/,
  /^cilium(identities|endpointslices)\.cilium\.io$/,
];
/** More routine resources. A record lists them even with 0 keys, unless its version took them for lasting. Add new ones here. */
export const ALWAYS_LISTED = ['certificatesigningrequests', 'ipamhandles.crd.projectcalico.org'];

export const isRoutine = ({ resource }: { resource: string }): boolean =>
  ROUTINE_RESOURCES.includes(resource) ||
  ALWAYS_LISTED.includes(resource) ||
  GENERATED.some((pattern) => pattern.test(resource));
