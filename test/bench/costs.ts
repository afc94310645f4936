import type { Cost } from './job.ts';
import { median } from './pairs.ts';

export const listCpuSeconds = (costs: readonly Pick<Cost, 'cpuSeconds'>[]): number[] =>
  costs.map(({ cpuSeconds = Number.NaN }) => cpuSeconds);
export const listSeconds = (costs: readonly Pick<Cost, 'seconds'>[]): number[] =>
  costs.map((cost) => cost.seconds);
export const getMedianPeak = (costs: readonly Pick<Cost, 'peakRssBytes'>[]): number =>
  median(costs.map(({ peakRssBytes = Number.NaN }) => peakRssBytes));

/** The environment that turns the structure check of a job on or off. */
export const buildStructureCheckEnv = (on: boolean): Record<string, string> => ({
  BACKUP_CHECK_STRUCTURE: String(on),
});
