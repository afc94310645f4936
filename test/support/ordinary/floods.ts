import { createRandom, type Random } from '../util/random.ts';
import { Model } from './model.ts';

const WORDS = 'api app auth billing ci data dev kube prod shop staging team test web'.split(' ');
export const RESOURCES = (
  'clusterrolebindings clusterroles configmaps controllerrevisions cronjobs daemonsets deployments endpointslices events ingress ' +
  'jobs leases persistentvolumeclaims pods replicasets rolebindings roles secrets serviceaccounts services/specs statefulsets'
).split(' ');

const toHex = (random: Random): string => random.below(2 ** 32).toString(16);

const NAMINGS: ((index: number, random: Random) => string)[] = [
  (index) => `team-${index}`,
  (index) => `ns-${String(index).padStart(7, '0')}`,
  (_, random) => `${toHex(random)}-${toHex(random)}`,
  (index, random) => `${random.pick(WORDS)}-${random.pick(WORDS)}-${index}`,
  (index) => `checkout-${index % 7}-x2x9q.${(0x18a3c0000000 + index * 977).toString(16)}`,
  (index, random) => `${toHex(random).toUpperCase()}_${index}`,
];

/** A random layout in which one group has most of the keys. The last backup is from before or after that flood. */
export function createFlood(seed: number, floodKeys: number) {
  const random = createRandom(seed);
  const etcd = new Model();
  const isKubernetes = seed % 3 > 0;
  const [nameGroup, nameKey] = [random.pick(NAMINGS), random.pick(NAMINGS)];
  const groups = Array.from({ length: random.pick([1, 10, 100, 1000]) }, (_, at) => nameGroup(at, random));
  const custom = Array.from(
    { length: random.pick([0, 30, 600]) },
    (_, at) => `${random.pick(WORDS)}.example.com/kind${at}s`,
  );
  const parents = isKubernetes
    ? [...RESOURCES, ...custom].map((path) => `/registry/${path}/`)
    : WORDS.map((word) => `${random.pick(['/', '/service/', ''])}${word}/`);
  const [parent, group] = [random.pick(parents), random.pick(groups)];

  for (let at = Math.round(floodKeys * random.pick([0.02, 0.2, 0.8])); at > 0; at -= 1)
    etcd.write(`${at % 2 ? parent : random.pick(parents)}${random.pick(groups)}/${nameKey(at, random)}`, 300);
  etcd.backUp();
  for (let at = 0; at < floodKeys; at += 1)
    etcd.write(`${parent}${group}/${nameKey(at + floodKeys, random)}`, 300);
  if (random.below(3) === 0) etcd.backUp();
  if (isKubernetes) for (let round = 0; round < 3; round += 1) etcd.compact();
  return { etcd, isKubernetes, parent, group };
}
