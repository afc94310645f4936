import assert from 'node:assert/strict';
import { runProgram } from '../process/run-program.ts';

/** The first `--set` after `part` in the same paragraph of Helm's notes, as the arguments that a shell makes of it. */
export async function readAdvisedFlag(notes: string, part: string): Promise<string[]> {
  const paragraph = notes.split('\n\n').find((one) => one.includes(part));
  const [flag] =
    /--set\S* \S+=.*/.exec(paragraph?.slice(paragraph.indexOf(part)) ?? '') ??
    assert.fail(`no advice on ${part}:\n${notes}`);
  return (await runProgram('bash', ['-c', `printf '%s\\n' ${flag}`])).trimEnd().split('\n');
}
