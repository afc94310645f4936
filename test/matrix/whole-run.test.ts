import { describe } from 'node:test';
import { type Shape, testFullRun } from '../support/run/full-run.ts';

const VERSIONS: Shape['version'][] = ['3.4', '3.5', '3.6', '3.7'];
const SECURITIES: Shape['security'][] = ['plain text', 'TLS', 'a password'];

/**
 * Each version with each way of access, and both of them with one member and with three: every pair of properties, not
 * every combination. test/core has etcd 3.6 with three members and TLS. Two shapes at once, because each of them waits
 * for a lease and for elections.
 */
describe('a complete run', { concurrency: 2 }, () => {
  for (const [row, version] of VERSIONS.entries())
    for (const [column, security] of SECURITIES.entries())
      testFullRun({ version, size: (row + column) % 2 === 0 ? 3 : 1, security });
});
