/** Known bugs and differences of etcd's versions, from its changelogs. */

export interface Version {
  major: number;
  minor: number;
  patch: number;
}

/** Reads the three numbers and ignores the rest: `3.6.0-rc.1` has the bugs of 3.6.0, and `3.5.13-k3s1` is 3.5.13. */
export function parseVersion(text: string): Version | undefined {
  const match = /^(\d+)\.(\d+)\.(\d+)/.exec(text);
  return match ? { major: Number(match[1]), minor: Number(match[2]), patch: Number(match[3]) } : undefined;
}

export function isBelow(version: Version, major: number, minor: number, patch: number): boolean {
  if (version.major !== major) return version.major < major;
  if (version.minor !== minor) return version.minor < minor;
  return version.patch < patch;
}

/** The minor version, for example `3.6`. Members differ in it during an upgrade. */
export const getMinorVersion = (text: string): string => text.split('.').slice(0, 2).join('.');

/** Why this version is too old, or undefined. Before 3.4, a Status lacks the applied index, the size in use and the alarms. */
export function explainUnsupportedVersion(text: string): string | undefined {
  const version = parseVersion(text);
  if (version === undefined || !isBelow(version, 3, 4, 0)) return undefined;
  return `etcd ${text} is too old: 3.4 is required. Upgrade etcd`;
}

/** Why a member of this version must not be defragmented, or undefined. */
export function explainDefragRefusal(text: string): string | undefined {
  const version = parseVersion(text);
  if (version === undefined) {
    return `its version ${JSON.stringify(text)} cannot be read, so it is unknown whether a defragmentation is safe`;
  }
  if (isBelow(version, 3, 4, 4)) {
    return `etcd ${text} can corrupt its database while it defragments (etcd#11613; fixed in 3.4.4)`;
  }
  if (!isBelow(version, 3, 5, 0) && isBelow(version, 3, 5, 6)) {
    return `etcd ${text} can become inconsistent if it crashes while it defragments (etcd#14733; fixed in 3.5.6)`;
  }
  return undefined;
}

/** What can go wrong when a member of this version is defragmented, or undefined. */
export function explainDefragRisk(text: string): string | undefined {
  const version = parseVersion(text);
  if (version === undefined) return undefined;
  const fixed = FIXED_20650.find(([major, minor]) => version.major === major && version.minor === minor);
  if (fixed === undefined || !isBelow(version, ...fixed)) return undefined;
  return (
    `etcd ${text} can become corrupt if it receives a snapshot from the leader while it defragments ` +
    `(etcd#20650; fixed in ${fixed.join('.')}), so only members that keep up with the leader are defragmented`
  );
}

const FIXED_20650: readonly [number, number, number][] = [
  [3, 4, 38],
  [3, 5, 23],
  [3, 6, 5],
];

/** Whether Status has the right quota: the field exists from 3.6.0 on, and is right from 3.6.6 on. */
export function canReportQuota(text: string): boolean {
  const version = parseVersion(text);
  return version !== undefined && !isBelow(version, 3, 6, 6);
}

/** Whether a physical compaction to a revision that is already compacted commits. From 3.5 on, that saves the applied index. */
export function commitsRepeatedCompaction(text: string): boolean {
  const version = parseVersion(text);
  return version !== undefined && !isBelow(version, 3, 5, 0);
}

/**
 * The version to ask a member for, to learn whether a downgrade is enabled; undefined if there is no need to ask. Only
 * 3.5 has to be asked: 3.4 has no downgrades, and 3.6 reports them in its Status.
 */
export const getDowngradeTarget = (text: string): string | undefined =>
  getMinorVersion(text) === '3.5' ? '3.4.0' : undefined;
