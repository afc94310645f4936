import { testConformance } from '../conformance.ts';
import { toBucketRoot } from '../conformance/root.ts';
import { refuse, S3_DENIED } from '../faults.ts';
import { startS3Fixture } from './setup.ts';

testConformance('S3', async () => {
  const server = await startS3Fixture();
  const faults = { writes: /^Put|Upload/, denied: S3_DENIED, full: refuse(507, 'XMinioStorageFull') };
  return {
    ...toBucketRoot(server, server.open, faults),
    leave: (name) => server.beginUpload(`etcd/prod/${name}`),
  };
});
