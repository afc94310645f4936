import { type JobOptions, runJob } from '../process/run-job.ts';
import { scratchFolder } from '../util/scratch-folder.ts';

/** Runs the job with an empty store, which is removed when the test file ends. */
export async function runInNewStore(env: Record<string, string>, options?: JobOptions) {
  const { path: store } = await scratchFolder('store');
  return { ...(await runJob({ ...env, BACKUP_STORE: `file://${store}` }, options)), store };
}
