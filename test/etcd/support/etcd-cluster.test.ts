import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { test } from 'node:test';
import { startCluster } from '../../support/etcd/cluster.ts';
import { plainEnv, runProgram } from '../../support/process/run-program.ts';
import { etcdctl } from '../../support/tools/tools.ts';
import { waitUntil } from '../../support/util/wait.ts';

const auth = { user: 'root', password: 'a secret: with signs' };

test('three members with TLS and a password refuse other clients', async () => {
  await using cluster = await startCluster({ size: 3, tls: true, auth });
  await cluster.etcdctl('put', 'key', 'value');
  const statuses = await cluster.status();
  assert.equal(statuses.length, 3);
  assert.equal(new Set(statuses.map(({ memberId }) => memberId)).size, 3);

  assert.equal(await getKey(cluster.env), 'value\n');
  await assert.rejects(getKey({ ...cluster.env, ETCDCTL_PASSWORD: 'wrong' }), /authentication failed/);
  const { ETCDCTL_CERT: _cert, ETCDCTL_KEY: _key, ...noCertificate } = cluster.env;
  await assert.rejects(getKey({ ...noCertificate, ETCDCTL_DIAL_TIMEOUT: '1s' }), /deadline|certificate/);
});

test('a member can be killed, started, stopped, paused and resumed', async () => {
  await using cluster = await startCluster({ size: 3 });
  const member = cluster.member(2);
  const pid = member.pid;
  await member.kill();
  assert.equal(member.running, false);
  assert.equal((await cluster.status()).length, 2);
  await member.start();
  assert.notEqual(member.pid, pid);
  await member.stop();
  assert.equal(member.pid, undefined);
  await member.start();

  await member.pause();
  await assert.rejects(member.status(300), /no answer/);
  member.resume();
  assert.equal((await member.status()).memberId, member.id);
});

test('member IDs in JSON are not rounded', async () => {
  await using cluster = await startCluster();
  const answer = JSON.stringify(await cluster.etcdctlJson('member', 'list'));
  assert.ok(answer.includes(`"ID":"${BigInt(`0x${cluster.member(0).id}`)}"`), answer);
});

test('a test cluster leaves nothing behind when the test process is killed', async () => {
  const script = `
    const { startCluster } = await import('./test/support/etcd/cluster.ts');
    const cluster = await startCluster();
    console.log(cluster.member(0).pid + ' ' + cluster.folder);
    setInterval(() => {}, 1000);`;
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
    stdio: ['ignore', 'pipe', 2],
  });
  assert.ok(child.stdout);
  const [line] = await once(child.stdout, 'data');
  const [pid = '', folder = ''] = String(line).trim().split(' ');
  assert.ok(existsSync(folder));
  assert.ok(isAlive(Number(pid)));
  child.kill('SIGKILL');
  await waitUntil(
    'the member and its directory are gone',
    () => !isAlive(Number(pid)) && !existsSync(folder),
  );
});

/** etcdctl with an environment as the job gets it. */
async function getKey(env: Record<string, string>): Promise<string> {
  return runProgram(await etcdctl(), ['get', 'key', '--print-value-only'], { env: plainEnv(env) });
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}
