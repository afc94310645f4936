import { writeSync } from 'node:fs';
import files from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';

/** Loaded into the command: kills it right after so many steps. A step is a rename, or a change of etcd's members. */

const last = Number(process.env['DIE_AFTER']);
let count = 0;
process.on('exit', () => writeSync(2, `steps: ${count}\n`));

function countCalls(owner: object, name: string): void {
  const original = Reflect.get(owner, name);
  Reflect.set(owner, name, async function (this: unknown, ...args: unknown[]) {
    const result = await original.apply(this, args);
    count += 1;
    if (count === last) process.kill(process.pid, 'SIGKILL');
    return result;
  });
}

countCalls(files, 'rename');
syncBuiltinESMExports();
// The bundle has its own copy of the class.
if (process.argv[1]?.endsWith('.ts')) {
  const { AdminClient } = await import('../../../src/etcd/admin.ts');
  for (const name of ['removeMember', 'addLearner', 'promoteMember']) countCalls(AdminClient.prototype, name);
}
