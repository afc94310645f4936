import { after } from 'node:test';
import { testFullRun } from '../../support/run/full-run.ts';
import { buildBundle } from './build-bundle.ts';

const built = await buildBundle();
after(() => built[Symbol.asyncDispose]());
process.env.JOB_SCRIPT = built.main;

testFullRun({ version: '3.6', size: 1, security: 'TLS' });
