/** The seed of every random test. It is fixed, so that only the nightly workflow finds new failures. */
export const SEED = Number(process.env['TEST_SEED'] || 1);

if (!Number.isSafeInteger(SEED)) throw new Error('TEST_SEED must be an integer');
