/** Prints a value for TEST_TOOL_VERSIONS that replaces the tools of the installation guide with their newest releases. */

import { PREPARE_TIMEOUT_MS, runProgram } from '../support/process/run-program.ts';
import { defineAge, defineEtcd, defineHelm, defineKubernetes } from '../support/tools/tool-list.ts';

const TOOLS = [
  defineAge('age'),
  defineAge('age-keygen'),
  defineHelm('4.3'),
  defineKubernetes('kubectl'),
  defineEtcd('3.7'),
];

const versions: Record<string, string> = {};
for (const tool of TOOLS) {
  const [module] = tool.package.split('/cmd/');
  const args = ['list', '-m', '-f', '{{.Version}}', `${module}@latest`];
  const newest = (await runProgram('go', args, { timeoutMs: PREPARE_TIMEOUT_MS })).trim().replace(/^v/, '');
  console.error(`${tool.name} ${newest}`);
  // A minor version already stands for its last patch.
  if (!newest.startsWith(`${tool.version}.`)) versions[`${tool.name}-${tool.version}`] = newest;
}
console.log(JSON.stringify(versions));
