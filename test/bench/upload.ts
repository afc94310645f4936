import { createReadStream } from 'node:fs';
import { createRequire } from 'node:module';

/**
 * Uploads a file as a script would, in its own process. The arguments are the directory with the SDK, the bucket and the
 * file. It prints the cost of the upload, without the start of Node and the SDK.
 */

const [sdk = '', Bucket = '', file = ''] = process.argv.slice(2);
const require = createRequire(`${sdk}/`);
const { S3Client } = require('@aws-sdk/client-s3');
const { Upload } = require('@aws-sdk/lib-storage');
const began = performance.now();
const before = process.cpuUsage();
const client = new S3Client({ forcePathStyle: true });
await new Upload({ client, params: { Bucket, Key: 'peer/snapshot', Body: createReadStream(file) } }).done();
client.destroy();
const { user, system } = process.cpuUsage(before);
console.log(
  JSON.stringify({
    seconds: (performance.now() - began) / 1000,
    cpuSeconds: (user + system) / 1e6,
  }),
);
