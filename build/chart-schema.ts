/** Generates chart/values.schema.json from the files in chart-schema/. `npm run docs` runs it. */

import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { JOB_VALUES } from './chart-schema/job.ts';
import { DEFINITIONS } from './chart-schema/keywords.ts';
import { KUBERNETES_VALUES } from './chart-schema/kubernetes.ts';
import { MONITORING_VALUES } from './chart-schema/monitoring.ts';
import { RULES } from './chart-schema/rules.ts';

const ROOT = join(import.meta.dirname, '..');
export const SCHEMA_FILE = join(ROOT, 'chart/values.schema.json');

export const SCHEMA = {
  $schema: 'http://json-schema.org/draft-07/schema#',
  $comment:
    "The rules under allOf compare values with each other. If a const does not match, Helm shows: value must be '...'. Each const therefore describes the fix.",
  title: 'Values of the etcd-upkeep chart',
  type: 'object',
  additionalProperties: false,
  definitions: DEFINITIONS,
  properties: { ...JOB_VALUES, ...MONITORING_VALUES, ...KUBERNETES_VALUES },
  allOf: RULES,
};

if (import.meta.main) {
  // Without indentation, Biome keeps short objects on one line. The file is part of each release's Secret.
  writeFileSync(SCHEMA_FILE, JSON.stringify(SCHEMA));
  execFileSync(join(ROOT, 'node_modules/.bin/biome'), ['format', '--write', SCHEMA_FILE], { cwd: ROOT });
}
