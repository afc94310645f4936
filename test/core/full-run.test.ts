import { testFullRun } from '../support/run/full-run.ts';

// test/matrix has other versions and shapes.
testFullRun({ version: '3.6', size: 3, security: 'TLS' });
