import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { getJobScript } from '../../support/process/run-job.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { REPOSITORY } from '../../support/util/repository.ts';
import { scratchFolder } from '../../support/util/scratch-folder.ts';
import { startHttpServer } from '../fixtures.ts';

// A command that only reads must not report to the sinks of the schedule whose settings it inherits.

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const cluster = stack.use(await startCluster());
// Under the node script, a path in the usual scratch directory would be mapped to /host.
const { path: folder } = stack.use(await scratchFolder('inherited', join(REPOSITORY, '.cache')));
const server = stack.use(await startHttpServer());

const textfiles = join(folder, 'textfiles');
const SETTINGS = Object.entries({
  ...cluster.env,
  CLUSTER_NAME: 'prod',
  BACKUP_STORE: join(folder, 'store'),
  HEARTBEAT_URL: `${server.url}/heartbeat`,
  METRICS_PUSHGATEWAY_URL: `${server.url}/metrics`,
  METRICS_TEXTFILE: join(textfiles, 'etcd.prom'),
  NOTIFY_WEBHOOK_URL: `${server.url}/chat`,
  NOTIFY_ON: 'always',
}).map((pair) => pair.join('='));

/** Each source runs a command with the operator's own variables. */
const SOURCES: Record<string, (own: Record<string, string>, command: string[]) => Promise<string>> = {
  async 'the service'(own, command) {
    const layer = join(folder, crypto.randomUUID());
    for (const name of ['upper', 'work']) await mkdir(join(layer, name), { recursive: true });
    await writeFile(join(layer, 'upper/etcd-upkeep.env'), SETTINGS.join('\n'));
    const script = `mount -t overlay -o lowerdir=/etc,upperdir=${layer}/upper,workdir=${layer}/work overlay /etc; exec "$@"`;
    const args = ['--mount', 'sh', '-ec', script, 'sh', process.execPath, ...command];
    return runProgram('unshare', args, { cwd: REPOSITORY, env: plainEnv(own) });
  },
  async 'the node script'(own, command) {
    const state = join(folder, crypto.randomUUID());
    const mounts = [{ destination: folder, source: folder }];
    const files = {
      environ: Object.entries(own)
        .map((pair) => pair.join('='))
        .join('\0'),
      cwd: REPOSITORY,
      image: 'image',
      'run-a.json': JSON.stringify({ process: { env: SETTINGS }, mounts }),
    };
    await mkdir(state);
    for (const [name, text] of Object.entries(files)) await writeFile(join(state, name), text);
    return runProgram(process.execPath, command, {
      cwd: REPOSITORY,
      env: plainEnv({ ETCD_UPKEEP_NODE: state }),
    });
  },
};

for (const [source, start] of Object.entries(SOURCES))
  test(`only a run and check --notify report to the sinks of ${source}`, async () => {
    /** @returns the exit code, and the sinks that were used */
    async function observe(args: string[], own = {}): Promise<string> {
      await rm(textfiles, { recursive: true, force: true });
      await mkdir(textfiles);
      const code = await start(own, [getJobScript(), ...args]).then(
        () => 0,
        (error: Error) => Object(error.cause).code,
      );
      const wroteFile = ['etcd.prom', 'etcd.fleet.prom'].some((name) => existsSync(join(textfiles, name)));
      const paths = server.requests.splice(0).map(({ path }) => String(path.split('/')[1]));
      return [code, ...new Set(paths.toSorted()), ...(wroteFile ? ['file'] : [])].join(' ');
    }

    for (const args of [[], ['--cluster', 'fleet', 'run']])
      assert.equal(await observe(args), '0 chat heartbeat metrics file');
    assert.equal(await observe(['check', '--notify']), '0 chat');

    assert.equal(await observe(['fleet']), '0');
    assert.equal(await observe(['-o', 'json', 'fleet', '--expect', 'missing']), '5');
    assert.equal(await observe(['drill']), '2');
    const receipt = ['--receipt', join(folder, 'receipt')];
    assert.equal(await observe(['fetch', '20200101T000000Z-1.db', join(folder, 'db'), ...receipt]), '4');
    assert.equal(await observe(['fleet'], { HEARTBEAT_URL: `${server.url}/own` }), '0 own');
  });
