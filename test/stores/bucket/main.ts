import { randomUUID } from 'node:crypto';
import { join } from 'node:path/posix';
import { loadStoreSettings } from '../../../src/config/settings.ts';
import { formatLocation } from '../../../src/config/stores/store.ts';
import { Failure, toExitCode } from '../../../src/errors.ts';
import { testConformance } from '../conformance.ts';
import { openRoot } from './root.ts';

/** `npm run test:bucket -- URL` runs the conformance suite against a real bucket, with the credentials of a run. */

const USAGE =
  'usage: npm run test:bucket -- s3://BUCKET[/PREFIX], gs://BUCKET[/PREFIX] or azblob://CONTAINER[/PREFIX]';

try {
  const [url, ...rest] = process.argv.slice(2);
  if (!url || rest.length > 0) throw new Failure('configuration', 'argument-invalid', USAGE);
  const { store } = loadStoreSettings({ ...process.env, BACKUP_STORE: url });
  if (store.kind === 'file') throw new Failure('configuration', 'argument-invalid', USAGE);

  const config = { ...store, prefix: join(store.prefix, `etcd-upkeep-conformance-${randomUUID()}`) };
  const location = formatLocation(config, '');
  const root = openRoot(config);
  // Reports a missing bucket or permission once, instead of in every test.
  await root.open().prepare();
  console.log(`Testing in ${location}. If you interrupt the tests, delete that prefix.`);
  testConformance(location, async () => root);
} catch (error) {
  if (!(error instanceof Failure)) throw error;
  console.error(error.message);
  process.exitCode = toExitCode(error);
}
