import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Member } from '../support/etcd/member.ts';
import { runProgram } from '../support/process/run-program.ts';

/** pidfd_open, then process_madvise with MADV_PAGEOUT, which takes less than 2 GiB at a time. Node has neither call. */
const PAGE_OUT = `my ($pid, $from, $to) = ($ARGV[0] + 0, hex $ARGV[1], hex $ARGV[2]);
my $process = syscall(434, $pid, 0);
for (; $from < $to; $from += 2**30) {
  my $range = pack('QQ', $from, $to - $from < 2**30 ? $to - $from : 2**30);
  syscall(440, $process, $range, 1, 21, 0) >= 0 or die "process_madvise: $!";
}`;

const locateDatabase = ({ dataDir }: Member): string => join(dataDir, 'member/snap/db');

/** Removes a running member's database from the page cache, as on a node that is short of memory. It needs root. */
export async function evictDatabase(member: Member): Promise<void> {
  const file = locateDatabase(member);
  await runProgram('sync', [file]);
  const mappings = (await readFile(`/proc/${member.pid}/maps`, 'utf8')).split('\n');
  for (const mapping of mappings.filter((line) => line.endsWith(file)))
    await runProgram('perl', ['-e', PAGE_OUT, String(member.pid), ...mapping.split(/[- ]/, 2)]);
  await runProgram('dd', [`if=${file}`, 'iflag=nocache', 'count=0']);
}

export async function loadDatabase(member: Member): Promise<void> {
  await runProgram('dd', [`if=${locateDatabase(member)}`, 'of=/dev/null', 'bs=1M']);
}
