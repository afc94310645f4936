import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { toManifestName } from '../../../src/backup/catalog.ts';
import { startCluster } from '../../support/etcd/cluster.ts';
import { freePort } from '../../support/util/free-port.ts';
import { runJob, getJobScript } from '../../support/process/run-job.ts';
import { runProgram, plainEnv } from '../../support/process/run-program.ts';
import { getBackupName } from '../../support/backups/dated-store.ts';
import { assertRunEnded } from '../../support/run/assertions.ts';
import { BACKUP_ONLY } from '../../support/run/settings.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { createStore, pluck, run } from './helpers.ts';

/** Clears a screen, turns text around, hides itself, and would like to be a second member. */
const EVIL = 'evil\u001b[2J\u009b31m\u202e\u200b\u2028\nFAKE  leader  3.6.0';
/** How a run erases its line of progress. */
const ERASE_LINE = '\r\u001b[K';
const VISIBLE = 'evil<U+001B>[2J<U+009B>31m<U+202E><U+200B><U+2028><U+000A>FAKE  leader  3.6.0';

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const scratch = stack.use(await createStore());
let peer = '';
const cluster = stack.use(
  await startCluster({
    advertisePeer: ({ peerUrl }) => (peer = peerUrl),
    extraArgs: () => [`--name=${EVIL}`, `--initial-cluster=${EVIL}=${peer}`],
  }),
);
const env = { ...cluster.env, ...scratch.env, ...BACKUP_ONLY, CLUSTER_NAME: 'prod' };
const heartbeats: string[] = [];
const monitor = createServer((request, response) => {
  request.setEncoding('utf8').on('data', (text: string) => heartbeats.push(text));
  request.on('end', () => response.end());
});
const port = await freePort();
await once(monitor.listen(port, '127.0.0.1'), 'listening');
stack.defer(() => monitor.close().closeAllConnections());
const textfile = join(scratch.path, 'upkeep.prom');
const sinks = { METRICS_TEXTFILE: textfile, HEARTBEAT_URL: `http://127.0.0.1:${port}/`, NODE_NAME: EVIL };
const first = await runJob({ ...env, ...sinks });
const name = getBackupName(first);
const manifestFile = join(scratch.folder, toManifestName(name));

function assertHarmless(text: string): string {
  const found = /[^\P{Cc}\n]|\p{Cf}|\p{Zl}|\p{Zp}/u.exec(text);
  assert.equal(found, null, JSON.stringify(text));
  assert.doesNotMatch(text, /^FAKE/m, 'a line of its own');
  return text;
}

/** Runs a command, and returns all its output, which must have no control characters. */
async function show(args: string[], code: number, more: Record<string, string> = {}): Promise<string> {
  const { stdout, stderr } = await run(args, { ...env, ...more }, code);
  return assertHarmless(stdout + stderr);
}

test('the log, the manifest and the reports of a run escape control characters, and lose none', async () => {
  assertHarmless(`${first.stdout}${first.terminationMessage}`);
  assert.equal(assertRunEnded(first, 0, 'nothing-needed').members[0]?.name, EVIL);
  assertMentions(assertHarmless(await readFile(textfile, 'utf8')), VISIBLE);
  assert.equal(JSON.parse(assertHarmless(await readFile(manifestFile, 'utf8'))).node, EVIL);
  assert.equal(JSON.parse(assertHarmless(heartbeats.join(''))).exitCode, 0);
});

test('the termination message escapes control characters in the name of a lock holder', async () => {
  await cluster.etcdctl('put', 'etcd-upkeep/lock', EVIL);
  const { code, terminationMessage = '' } = await runJob(env);
  await cluster.etcdctl('del', 'etcd-upkeep/lock');
  assert.equal(code, 6);
  assertMentions(JSON.parse(assertHarmless(terminationMessage)).error, EVIL);
});

test('status escapes control characters in a member name, and shows one member', async () => {
  assertMentions(await show(['status'], 0), VISIBLE);
  assert.deepEqual(pluck(JSON.parse(await show(['status', '-o', 'json'], 0)).members, 'name'), [EVIL]);
});

test('a run on a terminal escapes control characters in the text log and the table', async () => {
  const command = `stty cols 400; exec "${process.execPath}" "${getJobScript()}"`;
  const given = plainEnv({ ...env, TERMINATION_LOG: '/dev/null', LOG_LEVEL: 'debug' });
  const stdout = await runProgram('script', ['-qec', command, '/dev/null'], { env: given });
  // The terminal ends each line with \r\n.
  assertMentions(assertHarmless(stdout.replaceAll('\r\n', '\n').replaceAll(ERASE_LINE, '')), VISIBLE);
});

test('fetch and drill escape control characters', async () => {
  const [file, receipt] = [join(scratch.path, 'snapshot.db'), join(scratch.path, 'receipt')];
  assertMentions(await show(['fetch', name, file, '--receipt', receipt], 0), VISIBLE);
  assert.equal(JSON.parse(assertHarmless(await readFile(receipt, 'utf8'))).manifest.member.name, EVIL);
  await show(['drill', '--receipt', receipt], 2);
});

test('list, history and verify escape control characters in an altered manifest', async () => {
  const manifest = { ...JSON.parse(await readFile(manifestFile, 'utf8')), problems: [EVIL] };
  await writeFile(
    manifestFile,
    JSON.stringify({ ...manifest, cluster: { ...manifest.cluster, name: EVIL } }),
  );
  assertMentions(await show(['list'], 0), VISIBLE);
  assertMentions(await show(['list', '-o', 'json'], 0), '\\u001b[2J\\u009b31m\\u202e');
  assertMentions(await show(['history'], 0), VISIBLE);
  assertMentions(await show(['verify', 'all'], 4), VISIBLE);
  await writeFile(manifestFile, JSON.stringify(manifest));
  assertMentions(await show(['history'], 0), VISIBLE);
  // Line breaks mean nothing in a page.
  const page = (await run(['history', '-o', 'html'], env)).stdout.replaceAll('\n', ' ');
  assertMentions(assertHarmless(page), 'evil&lt;U+001B&gt;[2J&lt;U+009B&gt;31m&lt;U+202E&gt;');
});

test('cluster directories with control characters in their names are listed in one line', async () => {
  await cp(scratch.folder, join(scratch.path, EVIL), { recursive: true });
  assertMentions(await show(['list'], 2, { CLUSTER_NAME: '' }), VISIBLE);
});
