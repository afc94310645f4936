import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { startCluster } from '../support/etcd/cluster.ts';
import { type ApiServer, startApiServer } from '../support/kubernetes/apiserver.ts';
import { runJob } from '../support/process/run-job.ts';
import { isNearlyFullWarning } from '../support/run/log-lines.ts';
import { startWebhook } from '../support/run/webhook.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { MIB } from '../support/util/units.ts';
import { waitUntil } from '../support/util/wait.ts';

const QUOTA = 128 * MIB;
const KEY = '/registry/configmaps/default/busy';

function writeConfigMaps(api: ApiServer, verb: string, namespace: string, names: string[], bytes: number) {
  const items = names.map((name) => ({
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: { name, namespace },
    data: { value: randomBytes(bytes / 2).toString('hex') },
  }));
  const list = JSON.stringify({ apiVersion: 'v1', kind: 'List', items });
  return api.kubectlWithInput(list, verb, '--validate=false', '--filename=-');
}

test('the guard names the ConfigMap that a client keeps writing, and its advice frees the space', async (t) => {
  await using etcd = await startCluster({ size: 3, quotaBytes: QUOTA });
  await using webhook = await startWebhook();
  const env = { ...etcd.env, ...webhook.env, BACKUP_STORE: etcd.folder, DEFRAG_WAIT: '0s' };
  const readFullest = async () => Math.max(...(await etcd.status()).map(({ dbSize }) => dbSize));
  // The members' files differ by a few MiB, so with this small quota one can be below the default minimum.
  const guard = () => runJob({ ...env, DEFRAG_MIN_DB_SIZE: '64Mi' }, { args: ['guard'] });
  {
    await using api = await startApiServer({ etcd });
    await api.kubectl('create', 'namespace', 'shop');
    const prices = Array.from({ length: 300 }, (_, index) => `prices-${index}`);
    await writeConfigMaps(api, 'create', 'shop', prices, 150_000);
    await writeConfigMaps(api, 'create', 'default', ['busy'], 1_000_000);
    assert.equal((await runJob(env)).code, 0);
    while ((await readFullest()) < 0.82 * QUOTA)
      await writeConfigMaps(api, 'replace', 'default', ['busy', 'busy', 'busy'], 1_000_000);

    const { lines, stdout } = await guard();
    t.diagnostic(stdout);
    const warning = lines.find(isNearlyFullWarning);
    assert.partialDeepStrictEqual(warning, { rewrittenKeys: [{ key: KEY }] }, stdout);
    const [{ text } = assert.fail()] = webhook.take();
    t.diagnostic(text);
    assertMentions(text, KEY);
    assert.doesNotMatch(stdout + text, /shop/);
  }

  // The client has stopped. This API server compacts after seconds instead of minutes.
  await using _ = await startApiServer({ etcd, extraArgs: ['--etcd-compaction-interval=2s'] });
  await waitUntil('the compaction', async () =>
    (await etcd.status()).every(({ dbSizeInUse }) => dbSizeInUse < QUOTA / 2),
  );
  const { code, stdout } = await guard();
  assert.equal(code, 0, stdout);
  assert.ok((await readFullest()) < QUOTA / 2, stdout);
});
