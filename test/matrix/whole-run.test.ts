import { describe } from 'node:test';
import { type Shape, testFullRun } from '../support/run/full-run.ts';

/** Each version with both sizes and with a password. test/core has etcd 3.6 with three members and TLS. */
const SHAPES: Shape[] = [
  { version: '3.4', size: 3, security: 'TLS' },
  { version: '3.4', size: 1, security: 'a password' },
  { version: '3.5', size: 3, security: 'a password' },
  { version: '3.5', size: 1, security: 'TLS' },
  { version: '3.5.16', size: 3, security: 'TLS', hadLearners: true },
  { version: '3.6', size: 1, security: 'a password' },
  { version: '3.7', size: 3, security: 'a password' },
  { version: '3.7', size: 1, security: 'plain text' },
];

// Two at once, because each of them waits for a lease and for elections.
describe('a complete run', { concurrency: 2 }, () => {
  for (const shape of SHAPES) testFullRun(shape);
});
