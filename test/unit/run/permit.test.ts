import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Manifest } from '../../../src/backup/manifest.ts';
import { loadConfig } from '../../../src/config/config.ts';
import { isAtNoSpace, wasAtNoSpace } from '../../../src/etcd/alarms.ts';
import { Connection } from '../../../src/etcd/client/connection.ts';
import { compactPhysically, defragmentMember, deleteKeys } from '../../../src/etcd/cluster/changes.ts';
import type { Run } from '../../../src/run/context.ts';
import { type BackupGuarantee, findConfirmedSkip, type Gate, openGate } from '../../../src/run/gate.ts';

const ENDPOINTS = { ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1' };

// The exported functions are type tests, and never run: `npm run check` fails if a marked line compiles.

export async function changeWithoutPermit(connection: Connection, { cluster }: Run): Promise<void> {
  // @ts-expect-error A connection is no etcd3 client.
  await connection.kv.compact({ revision: '5', physical: true });
  // @ts-expect-error A connection is no etcd3 client.
  await connection.maintenance.defragment();
  // @ts-expect-error A connection is no etcd3 client.
  await connection.delete().all();
  // @ts-expect-error The calls without a permit have no transaction.
  await connection.rpc.txn({});
  // @ts-expect-error The calls without a permit delete only the roles of etcd-upkeep.
  await connection.rpc.deleteRole('root', { interceptors: [] });
  // @ts-expect-error The client is handed out only for a permit.
  await connection.change(undefined, (client) => client.delete().all().exec());
  // @ts-expect-error A permit cannot be written by hand.
  await compactPhysically({ cluster }, connection, 5, 1000);
  // @ts-expect-error A permit cannot be written by hand.
  await defragmentMember({ cluster }, connection, 1000);
  // @ts-expect-error A permit cannot be written by hand.
  await deleteKeys({ cluster }, connection, []);
}

export async function getPermitWithoutBackup(
  run: Run,
  connection: Connection,
  manifest: Manifest,
  guarantee: BackupGuarantee,
): Promise<void> {
  // @ts-expect-error A gate requires the backup guarantee.
  openGate('compact', run);
  // @ts-expect-error Only the read-back of a stored backup creates its proof.
  openGate('compact', run, { kind: 'verified', manifest, proof: {} });
  // @ts-expect-error Only the configuration confirms that there is no backup.
  openGate('compact', run, { kind: 'skip-confirmed' });
  // @ts-expect-error Only a step that is listed as changing the cluster gets a gate.
  openGate('prune', run, guarantee);
  // The intended way compiles.
  await compactPhysically(await openGate('compact', run, guarantee).requestPermit(), connection, 5, 1000);
}

export async function askForNoSpace(run: Run, gate: Gate): Promise<void> {
  // @ts-expect-error The inspection does not show whether NOSPACE is on now.
  isAtNoSpace(run.cluster);
  wasAtNoSpace(run);
  isAtNoSpace(await gate.waitUntilSafe());
}

test('a connection exposes no etcd3 client at run time either', () => {
  const { etcd } = loadConfig(ENDPOINTS);
  const connection = new Connection(ENDPOINTS.ETCDCTL_ENDPOINTS, etcd, new AbortController().signal);
  connection.close();
  assert.deepEqual(Object.keys(connection).toSorted(), [
    'endpoint',
    'isPasswordUnused',
    'rpc',
    'settings',
    'signal',
  ]);
  assert.equal(Object.getPrototypeOf(Connection.prototype), Object.prototype);
});

test('the guarantee without a backup requires BACKUP_ENABLED=false and BACKUP_SKIP_CONFIRMED=true', () => {
  assert.equal(findConfirmedSkip(loadConfig(ENDPOINTS)), undefined);
  const off = { ...ENDPOINTS, BACKUP_ENABLED: 'false' };
  assert.throws(() => loadConfig(off), /BACKUP_SKIP_CONFIRMED/);
  const idle = { ...off, COMPACTION_ENABLED: 'false', DEFRAG_ENABLED: 'false' };
  assert.equal(findConfirmedSkip(loadConfig(idle)), undefined);
  assert.equal(
    findConfirmedSkip(loadConfig({ ...off, BACKUP_SKIP_CONFIRMED: 'true' }))?.kind,
    'skip-confirmed',
  );
});
