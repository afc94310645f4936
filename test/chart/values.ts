import { readFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { parse } from 'yaml';
import { CHART, listValuesFiles } from '../support/kubernetes/chart.ts';

/** Helpers that change values before an installer gets them. */

export type Values = Record<string, unknown>;

export const isMap = (value: unknown): value is Values =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export const readValues = async (file: string): Promise<Values> => parse(await readFile(file, 'utf8')) ?? {};

export const DEFAULT_VALUES = await readValues(join(CHART, 'values.yaml'));

/** Values that render an object of each kind. */
export const ALL_KINDS = {
  hostNetwork: false,
  etcd: { tls: { existingSecret: 'etcd-client' } },
  backup: { persistence: { enabled: true } },
  guard: { staticPod: { enabled: true } },
  drill: { enabled: true, kubernetes: { image: 'kube-apiserver:v1.37.4' } },
  browse: { enabled: true },
  prometheusRule: { enabled: true },
  dashboard: { enabled: true },
  networkPolicy: { enabled: true },
};

/** A copy for a snapshot, without the version, which changes with each release. */
export const maskVersion = (object: object): unknown =>
  JSON.parse(
    JSON.stringify(object).replaceAll(/(?<=etcd-upkeep[-:]|io\/version":")\d+\.\d+\.\d+[^"]*/g, 'VERSION'),
  );

export const listPresetFiles = async (): Promise<string[]> =>
  (await listValuesFiles()).filter((file) => basename(join(file, '..')) === 'presets');

/** The path of each key, including the keys of maps. */
function listPaths(values: Values, above: string[] = []): string[][] {
  return Object.entries(values).flatMap(([key, value]) => {
    const path = [...above, key];
    return isMap(value) ? [path, ...listPaths(value, path)] : [path];
  });
}

/** Below these paths, null has Helm's own meaning: it removes the default. */
const FREE =
  /^(dashboard\.labels|podSecurityContext|resources|securityContext|drill\.resources|drill\.kubernetes\.resources)\./;

/** The paths at which null means the default. */
export const KNOWN_PATHS = listPaths(DEFAULT_VALUES).filter((path) => !FREE.test(path.join('.')));

export const getValue = (values: Values, path: string[]): unknown =>
  path.reduce<unknown>((value, key) => (isMap(value) ? value[key] : undefined), values);

export function setNull(values: Values, [key = '', ...rest]: string[]): Values {
  if (rest.length === 0) return { ...values, [key]: null };
  const value = values[key];
  return { ...values, [key]: setNull(isMap(value) ? value : {}, rest) };
}

export function omitPath(values: Values, [key = '', ...rest]: string[]): Values {
  const { [key]: value, ...others } = values;
  return rest.length === 0 || !isMap(value) ? others : { ...others, [key]: omitPath(value, rest) };
}

/** The values, with null in every known key of that level that they do not set. */
export function fillWithNulls(depth: number, base: Values): Values {
  const given = new Set(listPaths(base).map((path) => path.join('.')));
  const left = KNOWN_PATHS.filter((path) => path.length === depth && !given.has(path.join('.')));
  return left.reduce(setNull, base);
}

/** The same values with changed scalars. Lists and maps keep their structure. */
export function mapScalars(values: Values, change: (scalar: unknown) => unknown): Values {
  const copy: unknown = JSON.parse(JSON.stringify(values), (_, value: unknown) =>
    typeof value === 'object' && value !== null ? value : change(value),
  );
  return isMap(copy) ? copy : {};
}

/** The values as --set arguments, as a person, Terraform or Argo CD passes them. */
export function toSetArguments(values: Values, above = ''): string[] {
  return Object.entries(values).flatMap(([key, value]) => {
    const path = above + escapeSpecial(key, /[\\.,=[\]]/g);
    if (isMap(value) && Object.keys(value).length > 0) return toSetArguments(value, `${path}.`);
    if (typeof value === 'string') return [`--set-string=${path}=${escapeSpecial(value, /[\\,{}]/g)}`];
    if (typeof value === 'object' && value !== null) return [`--set-json=${path}=${JSON.stringify(value)}`];
    return [`--set=${path}=${String(value)}`];
  });
}

const escapeSpecial = (text: string, special: RegExp): string => text.replaceAll(special, String.raw`\$&`);
