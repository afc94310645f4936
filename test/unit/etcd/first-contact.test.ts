import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadConfig } from '../../../src/config/config.ts';
import { keepDialing } from '../../../src/etcd/cluster/first-contact.ts';
import { toGuardPolicy } from '../../../src/guard/decide/rescue.ts';

const loadWithTimeout = (timeout: string) =>
  loadConfig({
    ETCDCTL_ENDPOINTS: 'http://127.0.0.1:1',
    ETCDCTL_DIAL_TIMEOUT: timeout,
    BACKUP_STORE: 'file:///backups',
  });

/** Dials a member that responds to this attempt. Returns the number of attempts. */
function countAttempts(
  { etcd: settings }: ReturnType<typeof loadConfig>,
  successful: number,
): Promise<number> {
  let attempts = 0;
  return keepDialing(
    { settings, signal: new AbortController().signal },
    async () => (attempts += 1),
    (attempt) => attempt < successful,
  );
}

test('a member is dialed until it responds', async () => {
  assert.equal(await countAttempts(loadWithTimeout('1h'), 3), 3);
});

test('after a member has used up the dial timeout, later steps and a rescue do not wait again', async () => {
  const config = loadWithTimeout('700ms');
  await countAttempts(config, Infinity);
  assert.equal(await countAttempts(config, 2), 1);
  assert.equal(await countAttempts(toGuardPolicy(config), 2), 1);
});
