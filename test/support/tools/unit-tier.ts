/** The environment variable that is set while unit tests run. */
export const UNIT_RUN = 'ETCD_UPKEEP_UNIT_TESTS';

/**
 * Throws in a unit test. Every helper that finds, builds, installs or mounts something calls it, so that `npm run
 * test:unit` works on a fresh checkout.
 */
export function assertNotUnitTier(what: string): void {
  if (process.env[UNIT_RUN] !== undefined)
    throw new Error(`${what} is more than Node: no unit test may need it (npm run test:file runs any test)`);
}
