import { spawnSync } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { runProgram } from '../support/process/run-program.ts';
import { installMissing } from '../support/tools/debian.ts';
import { etcdBinary, etcdctl, versitygw } from '../support/tools/tools.ts';
import { scratchFolder } from '../support/util/scratch-folder.ts';
import { share } from './fixtures.ts';

/** The address of the DNS server, and of every name. */
const LOOPBACK = [127, 0, 0, 1];

/** Restarts the test file in its own network and mount namespaces, where it can change the firewall and the resolver. */
export async function enterOwnNetwork(): Promise<void> {
  if (process.env.TEST_OWN_NETWORK === undefined) {
    await installMissing('a test in its own network', {
      iptables: '/usr/sbin/iptables',
      iproute2: '/usr/sbin/ip',
    });
    await Promise.all([etcdBinary('3.6'), etcdctl(), versitygw()]);
    const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
    const env = { ...process.env, TEST_OWN_NETWORK: 'true' };
    process.exit(
      spawnSync('unshare', ['--net', '--mount', ...command], { stdio: 'inherit', env }).status ?? 1,
    );
  }
  await runProgram('ip', ['link', 'set', 'lo', 'up']);
  await replaceFile('/etc/resolv.conf', `nameserver ${LOOPBACK.join('.')}\n`);
  const dns = share(createSocket('udp4'));
  dns.on('message', (query, { port, address }) => dns.send(buildDnsResponse(query), port, address));
  await once(dns.bind(53, LOOPBACK.join('.')), 'listening');
}

/** Mounts a file with this text over another one. Call it only after `enterOwnNetwork`. */
export async function replaceFile(path: string, text: string): Promise<void> {
  const file = join((await scratchFolder('mounted')).path, 'file');
  await writeFile(file, text);
  await runProgram('mount', ['--bind', file, path]);
}

/** Answers a query for an A record, and returns no record for other types (RFC 1035, section 4.1). */
function buildDnsResponse(query: Buffer): Buffer {
  const question = query.subarray(12, query.indexOf(0, 12) + 5);
  const isA = question.readUInt16BE(question.length - 4) === 1;
  const header = [...query.subarray(0, 2), 0x81, 0x80, 0, 1, 0, Number(isA), 0, 0, 0, 0];
  const answer = isA ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ...LOOPBACK] : [];
  return Buffer.from([...header, ...question, ...answer]);
}

export const toName = (url: string): string => url.replace('127.0.0.1', 'service.test');

// Not every kernel has nftables.
export const iptables = (...args: string[]): Promise<string> =>
  runProgram('iptables-legacy', ['--wait', ...args]);
