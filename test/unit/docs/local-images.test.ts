import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse, parseAllDocuments } from 'yaml';
import { EXAMPLES, PAGES, read } from '../../support/docs/pages.ts';
import { runProgram } from '../../support/process/run-program.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';

// A runtime pulls a missing localhost/ image from whatever listens on the machine's ports 443 and 80. test/chart/images.test.ts
// covers the chart, and test/e2e/node-script.test.ts the node script.

const { repository }: { repository: string } = parse(read('chart/values.yaml')).image;
const FILES = [...PAGES.filter((page) => page !== 'CHANGELOG.md'), ...EXAMPLES];
const WORKFLOW = 'docs/examples/fleet/github-workflow.yaml';
/** The scripts that choose their pull policy, each with a command that runs it for $IMAGE. */
const SCRIPTS: Record<string, string> = {
  'docs/examples/docker-run.sh': `set -- -e A=b "$IMAGE" status\n${read('docs/examples/docker-run.sh')}`,
  [WORKFLOW]: parse(read(WORKFLOW)).jobs.fleet.steps[1].run,
};

test("every page and example uses the chart's name for the local image", () => {
  const names = FILES.flatMap((file) => read(file).match(/(?<!\/)localhost\/[\w/-]+/g) ?? []);
  assert.deepEqual(
    names.filter((name) => name !== repository),
    [],
  );
});

/** Lists the containers and Compose services with a localhost/ image that can be pulled. */
function listPullable(node: unknown): unknown[] {
  if (typeof node !== 'object' || node === null) return [];
  const { image, imagePullPolicy, pull_policy } = Object(node);
  const isLocal = typeof image === 'string' && image.includes('localhost/');
  if (isLocal && imagePullPolicy !== 'Never' && pull_policy !== 'never') return [image];
  return Object.values(node).flatMap(listPullable);
}

test('no manifest or Compose file can pull a localhost/ image', () => {
  for (const file of EXAMPLES.filter((name) => name.endsWith('.yaml')))
    for (const document of parseAllDocuments(read(file), { merge: true }))
      assert.deepEqual(listPullable(document.toJS()), [], file);
});

test('no command that starts a container can pull a localhost/ image', () => {
  for (const file of FILES.filter((name) => !(name in SCRIPTS)))
    for (const [command] of read(file).matchAll(/\b(docker|podman|nerdctl) (run|create) .*/g))
      assert.match(command, / --pull never /, file);
});

for (const [file, script] of Object.entries(SCRIPTS))
  test(`${file} pulls only from a registry`, async () => {
    await using programs = await scratchFolder('programs');
    await writeFile(join(programs.path, 'docker'), '#!/bin/sh\necho "$@"\n', { mode: 0o755 });
    const run = (IMAGE: string) =>
      runProgram('/bin/sh', ['-c', script], { env: { IMAGE, PATH: programs.path } });
    assert.match(await run('localhost/any:1'), / --pull never .* localhost\/any:1 /);
    assert.match(await run('localhost:5000/any:1'), / --pull missing /);
  });
