import assert from 'node:assert/strict';
import { once } from 'node:events';
import { appendFile, readFile, writeFile } from 'node:fs/promises';
import type { RequestListener } from 'node:http';
import https, { type Server } from 'node:https';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Code } from '../../../src/codes.ts';
import { runJob } from '../../support/process/run-job.ts';
import { startBackedUpCluster } from '../../support/etcd/backed-up-cluster.ts';
import { freePort } from '../../support/util/free-port.ts';
import { type ScratchApiServer, startScratchApiServer } from '../../support/kubernetes/scratch-apiserver.ts';
import { buildCrd, putObject } from '../../support/kubernetes/stored-objects.ts';
import { type Authority, createAuthority } from '../../support/tls/pki.ts';
import { restoreSnapshot } from '../../support/etcd/restored-cluster.ts';
import { assertCommandEnded, getPrintedCode } from '../../support/process/run-command.ts';
import { type Scratch, scratchFolder } from '../../support/util/scratch-folder.ts';
import { fetchInto, type Restored } from './kubernetes-backups.ts';
import { assertMentions } from '../../support/util/mentions.ts';
import { waitUntil } from '../../support/util/wait.ts';

const WIDGETS = buildCrd({
  group: 'example.com',
  plural: 'widgets',
  kind: 'Widget',
  converter: 'https://127.0.0.1:1/',
});

let out: Scratch;
let restored: Restored;
let authority: Authority;

before(async () => {
  out = await scratchFolder('out');
  await using backedUp = await startBackedUpCluster();
  const metadata = { name: 'one', namespace: 'default' };
  await putObject(backedUp.cluster, 'configmaps/default/one', {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata,
  });
  await putObject(backedUp.cluster, ...WIDGETS);
  const widget = { apiVersion: 'example.com/v2', kind: 'Widget', metadata };
  await putObject(backedUp.cluster, 'example.com/widgets/default/one', widget);
  const { file, receipt } = await fetchInto(out.path, backedUp, await backedUp.backUp());
  restored = { etcd: await restoreSnapshot(file), receipt };
  authority = await createAuthority(join(out.path, 'pki'));
});

after(async () => {
  await restored?.etcd[Symbol.asyncDispose]();
  await out[Symbol.asyncDispose]();
});

/** Runs a drill that fails because of its API server. A new process reports its memory. */
async function failedDrill(code: Code, kubeconfig: string, ...flags: string[]) {
  const args = ['drill', '--receipt', restored.receipt, '--kubeconfig', kubeconfig, ...flags];
  const result = assertCommandEnded(await runJob(restored.etcd.env, { args, isCold: true }), 4);
  assert.equal(getPrintedCode(result), code, result.stderr);
  assert.match(result.stdout, /\bsame\b/, 'reports what it found before');
  assert.doesNotMatch(result.stderr, /^ +at /m, 'no stack');
  return result;
}

const logged = (api: ScratchApiServer) => ['--apiserver-log', api.logFile, '--apiserver-timeout', '3s'];

test('if the API server exits, loses etcd or hangs, the drill reports its log', async () => {
  await using api = await startScratchApiServer({ etcd: restored.etcd });
  api.signal('SIGSTOP');
  const hanging = await failedDrill('drill-not-ready', api.kubeconfig, ...logged(api));
  assertMentions(hanging.stderr, '3.0 s');
  api.signal('SIGKILL');
  // As etcd's client writes it, but for the length: what matters comes last.
  const line = { level: 'warn', target: 'x'.repeat(5_000), error: 'etcdserver: user name is empty' };
  await appendFile(api.logFile, `${JSON.stringify(line)}\n`);
  const ended = await failedDrill('drill-not-ready', api.kubeconfig, ...logged(api));
  assert.match(
    ended.stderr,
    /ECONNREFUSED.*\{"level":"warn",.{0,80}\.\.\..{0,300}"error":"etcdserver: user name is empty"\} \[/,
  );
  await using lonely = await startScratchApiServer({
    etcd: restored.etcd,
    without: ['etcd-servers'],
    extraArgs: ['--etcd-servers=http://127.0.0.1:1'],
    wait: false,
  });
  await waitUntil('the log names etcd', async () => (await lonely.log(5)).includes('127.0.0.1:1'));
  const alone = await failedDrill('drill-not-ready', lonely.kubeconfig, ...logged(lonely));
  assertMentions(alone.stderr, '127.0.0.1:1');
});

/** What calls itself an API server, and a kubeconfig that leads there. */
async function pretend(answer: RequestListener): Promise<{ server: Server; kubeconfig: string }> {
  const { cert, key } = await authority.server({ name: 'pretender' });
  const port = await freePort();
  const server = https.createServer({ cert: await readFile(cert), key: await readFile(key) }, answer);
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const kubeconfig = join(out.path, 'kubeconfig');
  const cluster = { server: `https://127.0.0.1:${port}`, 'certificate-authority': authority.ca };
  const content = { clusters: [{ cluster }], users: [{ user: { token: 'x' } }] };
  await writeFile(kubeconfig, JSON.stringify(content));
  return { server, kubeconfig };
}

/** A Kubernetes with its core, and a definition that nothing comes of. */
const CORE: Record<string, object> = {
  '/apis/apiregistration.k8s.io/v1/apiservices': { kind: 'APIServiceList' },
  '/apis': { kind: 'APIGroupList' },
  '/api/v1': {
    kind: 'APIResourceList',
    resources: ['secrets', 'configmaps'].map((name) => ({ name, namespaced: true, verbs: ['list'] })),
  },
  '/api/v1/secrets': { kind: 'Table', rows: [] },
  '/api/v1/configmaps': { kind: 'Table', rows: [{}] },
  '/apis/apiextensions.k8s.io/v1/customresourcedefinitions/widgets.example.com': WIDGETS[1],
};

const SPACES = Buffer.alloc(65_536, ' ');
const ANSWERS: Record<string, [answer: RequestListener, code: Code, data: RegExp]> = {
  garbage: [
    (_, response) => response.end('\u001b[31m{"kind":'),
    'drill-not-ready',
    /\/apis\S+ .*APIServiceList/,
  ],
  'bytes without end': [
    ({ url }, response) => {
      if (url?.startsWith('/readyz')) return response.end('ok');
      const more = (): void => {
        while (response.write(SPACES));
      };
      response.on('drain', more);
      return more();
    },
    'drill-not-ready',
    / \d{6,} /,
  ],
  'a definition in force whose resource is not shown': [
    ({ url = '' }, response) => response.end(JSON.stringify(CORE[url.split('?')[0] ?? ''] ?? {})),
    'drill-mismatch',
    /widgets\.example\.com: .*CustomResourceDefinition/,
  ],
};

for (const [what, [answer, code, data]] of Object.entries(ANSWERS)) {
  test(`${what} ends the drill`, async () => {
    const { server, kubeconfig } = await pretend(answer);
    try {
      const { stderr, peakRssBytes = 0 } = await failedDrill(code, kubeconfig, '--apiserver-timeout', '3s');
      assert.match(stderr, data);
      assert.ok(peakRssBytes < 160 * 2 ** 20, `${peakRssBytes} bytes`);
    } finally {
      server.closeAllConnections();
      server.close();
    }
  });
}
