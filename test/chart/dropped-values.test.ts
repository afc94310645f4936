import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { CHART, getEnv, getPod, pickHelm, runHelm, SKIP_OPENAPI } from '../support/kubernetes/chart.ts';
import { findConfirmation, findDroppedValues, readAdvisedHelmArgs } from '../support/kubernetes/notes.ts';
import { runProgram } from '../support/process/run-program.ts';
import { helm, type HelmVersion } from '../support/tools/tools.ts';
import { assertMentions } from '../support/util/mentions.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { createNamespaces, startServer } from './server.ts';
import { createWrapperChart } from './wrapper.ts';

/** The refusal of an upgrade that drops values, on a real API server. */

const stack = new AsyncDisposableStack();
after(() => stack.disposeAsync());
const server = stack.use(await startServer());
const { path: folder } = stack.use(await scratchFolder('values'));

let releases = 0;
async function install(values: object, version: HelmVersion = pickHelm(releases)) {
  const namespace = `dropped-${releases++}`;
  await createNamespaces(server.api, namespace);
  const apply = async (command: string, given: object, ...flags: string[]) => {
    const args = [command, 'etcd-upkeep', CHART, '-n', namespace, SKIP_OPENAPI, ...flags, '--values=-'];
    const input = JSON.stringify({ clusterName: 'prod', ...given });
    return runProgram(await helm(version), args, { env: server.api.env, input });
  };
  assert.deepEqual(findDroppedValues(await apply('install', values)), []);
  return { namespace, upgrade: (given: object, ...flags: string[]) => apply('upgrade', given, ...flags) };
}

/** Returns the message of an upgrade that must be refused, and the flag that confirms it. */
async function refuse(upgrade: Promise<string>): Promise<{ message: string; flag: string }> {
  const message = await upgrade.then(assert.fail, String);
  return { message, flag: findConfirmation(message) ?? assert.fail(message) };
}

const KEY = `age1${'q'.repeat(58)}`;
const BUCKET = { store: 's3://private-name/etcd' };
const COPY = { store: 's3://private-copy/etcd' };
const HOURLY = { schedule: '@hourly' };
const KUBESPRAY = { hostPath: '/var/backups/upkeep' };
const OFF = { enabled: false, skipConfirmed: true };
const OWN_IMAGE = 'registry.example.com:5000/etcd-upkeep';
const DIGEST = `sha256:${'0'.repeat(64)}`;
const MIRROR = { global: { imageRegistry: 'mirror.example.com' } };
const UNNAMED = { clusterName: '' };
const setEnv = (name: string, value: string) => ({ extraEnv: [{ name, value }] });
const fromSecret = (name: string) => ({
  extraEnv: [{ name, valueFrom: { secretKeyRef: { name: 'settings', key: name } } }],
});
const mount = (volume: object) => ({
  backup: { hostPath: '' },
  extraVolumes: [{ name: 'nas', ...volume }],
  extraVolumeMounts: [{ name: 'nas', mountPath: '/backups/' }],
});

/** The installed values, and upgrades with the values that they drop. The same values never drop any. */
const UPGRADES: [installed: object, ...upgrades: [values: object, ...dropped: string[]][]][] = [
  [{}, [{ backup: { ...BUCKET, keepDaily: 30, ageRecipients: [KEY], copy: COPY } }], [{ backup: KUBESPRAY }]],
  [
    { backup: { keepDaily: 30 } },
    [{}, 'backup.keepDaily'],
    [{ backup: { keepWeekly: 8 } }, 'backup.keepDaily'],
    [{ backup: OFF }, 'backup.keepDaily'],
    [{ backup: { keepDaily: 0 } }],
    [setEnv('BACKUP_KEEP_DAILY', '30')],
  ],
  [{ backup: { keepLast: 0 } }, [{}, 'backup.keepLast'], [{ backup: { keepLast: 10 } }]],
  [
    {},
    [{ backup: { keepLast: 10 } }, 'backup.keepWeekly'],
    [{ backup: { keepLast: 3 } }, 'backup.keepDaily', 'backup.keepWeekly'],
    [{ backup: { keepLast: 21, keepMonthly: 1 } }, 'backup.keepWeekly'],
    [{ backup: { ...HOURLY, keepLast: 30 } }, 'backup.keepDaily', 'backup.keepWeekly'],
    [{ schedule: '@every 6h', backup: { keepLast: 30 } }, 'backup.keepWeekly'],
    [{ schedule: '0 3 * * 1-5', backup: { keepLast: 10 } }, 'backup.keepWeekly'],
    [setEnv('BACKUP_KEEP_DAILY', '14'), 'backup.keepWeekly'],
    [fromSecret('BACKUP_KEEP_LAST'), 'backup.keepDaily', 'backup.keepWeekly'],
    [{ backup: { keepLast: 22 } }],
    [{ backup: { keepLast: 0 } }],
    [{ backup: { keepLast: 10, keepWeekly: 0 } }],
    [{ backup: { keepWeekly: 8 } }],
    [{ backup: { keepMonthly: 6 } }],
    [{ backup: HOURLY }],
    [{ schedule: '@weekly', backup: { keepLast: 10 } }],
    [{ backup: { copy: { ...COPY, keepLast: 3 } } }],
  ],
  [
    { backup: { keepMonthly: 6, copy: COPY } },
    [{ backup: { keepMonthly: 6, copy: { ...COPY, keepDaily: 30 } } }, 'backup.copy.keepMonthly'],
    [{ backup: { keepMonthly: 6, copy: { ...COPY, keepMonthly: 12 } } }],
  ],
  [
    { backup: { ...HOURLY, keepDaily: 30 } },
    [{ backup: { ...HOURLY, keepDaily: 30, keepHourly: 48 } }],
    [{ backup: { ...HOURLY, keepDaily: 30, keepLast: 0 } }],
    [{ backup: { keepDaily: 30 } }, 'backup.keepLast', 'backup.keepHourly', 'backup.schedule'],
  ],
  [{ backup: { ...HOURLY, keepHourly: 72 } }, [{ backup: HOURLY }, 'backup.keepHourly']],
  [
    { backup: { ...BUCKET, ageRecipients: [KEY] } },
    [{}, 'backup.ageRecipients', 'backup.store'],
    [{ backup: { ...KUBESPRAY, ageRecipients: [KEY] } }, 'backup.store'],
    [{ backup: { store: 'gs://other', ageRecipients: [KEY.replace('qq', 'pp')] } }],
    [{ backup: { hostPath: '/mnt/chosen' }, ...fromSecret('BACKUP_AGE_RECIPIENTS') }],
  ],
  [
    { backup: { copy: { ...COPY, keepMonthly: 12 } } },
    [{}, 'backup.copy.store'],
    [{ backup: { copy: COPY } }, 'backup.copy.keepMonthly'],
    [{ backup: { ...OFF, copy: { ...COPY, keepMonthly: 12 } } }],
    [{ backup: COPY }],
  ],
  [{ backup: KUBESPRAY }, [{}, 'backup.hostPath']],
  [{ backup: { store: '/data', hostPath: '/var/backups/etcd-upkeep/' } }, [{}]],
  [mount({ nfs: { server: 'nas.example.com', path: '/etcd' } }), [{}, 'backup.hostPath']],
  [mount({ hostPath: { path: '/var/backups/etcd-upkeep' } }), [{}]],
  [fromSecret('BACKUP_STORE'), [{}, 'backup.store']],
  [setEnv('BACKUP_STORE', '/backups/etcd')],
  [{ backup: OFF }, [{}]],
  [
    { image: { repository: OWN_IMAGE, tag: '1.0.0' } },
    [{}, 'image.repository'],
    [{ backup: OFF, image: { digest: DIGEST } }, 'image.repository'],
    [{ image: { repository: OWN_IMAGE } }],
    [{ image: { repository: OWN_IMAGE, digest: DIGEST } }],
    [{ image: { repository: OWN_IMAGE, tag: `1.0.0@${DIGEST}` } }],
    [{ image: { repository: 'other.example.com/etcd-upkeep' } }],
    [MIRROR],
  ],
  [MIRROR, [{}, 'image.repository'], [{ global: { imageRegistry: 'other.example.com' } }]],
  [{ image: { tag: '1.0.0' } }, [{}], [MIRROR]],
  [{ image: { digest: DIGEST } }, [{}]],
  [{ image: { tag: `1.0.0@${DIGEST}` } }, [{}]],
  [
    { image: { repository: OWN_IMAGE, tag: `1.0.0@${DIGEST}` } },
    [{}, 'image.repository'],
    [{ image: { repository: OWN_IMAGE } }],
  ],
  [
    { clusterName: 'one' },
    [UNNAMED, 'clusterName'],
    [{ clusterName: 'two' }],
    [{ ...UNNAMED, ...setEnv('CLUSTER_NAME', 'one') }],
    [{ ...UNNAMED, ...fromSecret('CLUSTER_NAME') }],
  ],
  [{ ...UNNAMED, ...fromSecret('CLUSTER_NAME') }, [UNNAMED, 'clusterName'], [{}]],
  [UNNAMED, [{}]],
];

for (const [installed, ...upgrades] of UPGRADES)
  test(`upgrades from ${JSON.stringify(installed)} name what they drop, and are refused unless that is only the image`, async () => {
    const { upgrade } = await install(installed);
    for (const [values, ...dropped] of [[installed] as const, ...upgrades]) {
      const preview = upgrade(values, '--dry-run=server');
      const isRefused = dropped.some((name) => name !== 'image.repository');
      const text = isRefused ? (await refuse(preview)).message : await preview;
      assert.deepEqual(findDroppedValues(text), dropped, JSON.stringify(values));
    }
  });

for (const version of ['3.22', '4.3'] as const) {
  test(`with Helm ${version}, a refusal changes nothing, and each piece of advice works`, async () => {
    const backup = { persistence: { enabled: true }, keepDaily: 30, ageRecipients: [KEY], copy: COPY };
    const { namespace, upgrade } = await install({ backup, image: { repository: OWN_IMAGE } }, version);
    const installed = await server.listObjects(namespace);
    const change = { clusterName: undefined, suspend: true };
    const assertOnlySuspended = async (notes: string) => {
      assert.deepEqual(findDroppedValues(notes), []);
      const objects = await server.listObjects(namespace);
      assert.deepEqual(getPod(objects), getPod(installed));
      assert.partialDeepStrictEqual(objects, [{ kind: 'CronJob', spec: { suspend: true } }]);
    };

    const { message, flag } = await refuse(upgrade(change));
    assert.deepEqual(findDroppedValues(message), [
      'backup.keepDaily',
      'backup.ageRecipients',
      'backup.copy.store',
      'backup.persistence',
      'clusterName',
      'image.repository',
    ]);
    assert.doesNotMatch(message, /private-|age1/);
    assert.deepEqual(await server.listObjects(namespace), installed);
    await assertOnlySuspended(await upgrade(change, /--reset\S+\w/.exec(message)?.[0] ?? assert.fail()));

    const notes = await upgrade(change, flag);
    assert.deepEqual(findDroppedValues(notes), findDroppedValues(message));
    assertMentions(notes, getPod(await server.listObjects(namespace)).containers[0]?.image ?? assert.fail());
    const previous = join(folder, `${namespace}.yaml`);
    await writeFile(previous, await server.helm(version, namespace, ...readAdvisedHelmArgs(notes)));
    await assertOnlySuspended(await upgrade(change, `--values=${previous}`));
  });

  test(`with Helm ${version}, a number confirms one change once, and survives a rollback and a preview`, async () => {
    const rule = { backup: { keepDaily: 30 } };
    const { namespace, upgrade } = await install(rule, version);
    const { flag } = await refuse(upgrade({}));
    // As a number in a values file.
    const confirmed = { confirmDroppedValues: Number(flag.split('=').at(-1)) };
    await refuse(upgrade({ confirmDroppedValues: confirmed.confirmDroppedValues + 1 }));
    await refuse(upgrade({ ...confirmed, ...UNNAMED }));

    // The command that helm-diff runs.
    const args = [
      'template',
      'etcd-upkeep',
      CHART,
      '--is-upgrade',
      '--dry-run=server',
      '--set=clusterName=prod',
    ];
    assert.equal((await refuse(server.helm(version, namespace, ...args))).flag, flag);
    await server.helm(version, namespace, ...args, flag);

    // Flux rolls a failed attempt back, and repeats it with the same values.
    await upgrade(confirmed);
    await server.helm(version, namespace, 'rollback', 'etcd-upkeep');
    assert.deepEqual(findDroppedValues(await upgrade(confirmed)), ['backup.keepDaily']);

    await upgrade({ ...confirmed, ...rule });
    assert.notEqual((await refuse(upgrade(confirmed))).flag, flag);
  });

  test(`with Helm ${version}, the confirmation for a subchart starts with its alias`, async () => {
    const namespace = `dropped-${releases++}`;
    await createNamespaces(server.api, namespace);
    await using parent = await createWrapperChart({ main: {} });
    const upgrade = (...flags: string[]) =>
      server.helm(version, namespace, 'upgrade', '--install', 'all', parent.path, SKIP_OPENAPI, ...flags);
    await upgrade('--set=main.clusterName=prod');
    await upgrade((await refuse(upgrade('--reset-values'))).flag);
  });
}

test('the advice for a rule that another one turns off keeps that rule', async () => {
  const { namespace, upgrade } = await install({});
  const flags = ['--reset-then-reuse-values', '--set=backup.keepLast=3'];
  const { message } = await refuse(upgrade({}, ...flags));
  await upgrade({}, ...flags, '--set', /--set (backup\S+\d)/.exec(message)?.[1] ?? assert.fail(message));
  assert.partialDeepStrictEqual(getEnv(await server.listObjects(namespace)), {
    BACKUP_KEEP_LAST: '3',
    BACKUP_KEEP_DAILY: '7',
    BACKUP_KEEP_WEEKLY: '4',
  });
});

test('an upgrade works without the CronJob, and so does helm template', async () => {
  const { namespace, upgrade } = await install({ backup: { keepDaily: 30 } });
  await server.api.kubectl('-n', namespace, 'delete', 'cronjob/etcd-upkeep');
  assert.deepEqual(findDroppedValues(await upgrade({})), []);
  assert.match(await runHelm(['template', CHART, '--is-upgrade']), /kind: CronJob/);
});

test("an account that can only read and patch the release's own objects gets the refusal", async () => {
  const { namespace, upgrade } = await install({ backup: { keepDaily: 30 } });
  const create = (line: string) => server.api.kubectl('-n', namespace, 'create', ...line.split(' '));
  await create('role releases --verb=list,create,update --resource=secrets');
  const names = '--resource-name=etcd-upkeep --resource-name=etcd-upkeep-guard';
  await create(`role objects --verb=get,patch --resource=cronjobs,serviceaccounts ${names}`);
  for (const role of ['releases', 'objects']) await create(`rolebinding ${role} --role=${role} --user=ci`);
  const { flag } = await refuse(upgrade({}, '--kube-as-user=ci'));
  await upgrade({}, '--kube-as-user=ci', flag);
});
