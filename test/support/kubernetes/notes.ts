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

/** The chart values that the warning about an upgrade, or its refusal, lists. */
export const findDroppedValues = (notes: string): string[] =>
  (notes.match(/^- (backup\.|image\.|clusterName)[^:]*/gm) ?? []).flatMap(
    (line) => line.match(/(backup|image)\.[\w.]+|clusterName/g) ?? [],
  );

/** The arguments of the `helm` command whose output the notes save in a file. */
export const readAdvisedHelmArgs = (notes: string): string[] =>
  (/^ +helm (.*) > /m.exec(notes)?.[1] ?? assert.fail(notes)).split(' ');

/** The flag with which a message says that a refused upgrade can be confirmed. */
export const findConfirmation = (message: string): string | undefined =>
  /--set \S*confirmDroppedValues=\d+/.exec(message)?.[0].replace(' ', '=');

/** Runs an upgrade, and repeats it with the confirmation if it is refused for the values that it drops. */
export const upgradeConfirmed = (upgrade: (...flags: string[]) => Promise<string>): Promise<string> =>
  upgrade().catch((error: Error) => {
    const flag = findConfirmation(error.message);
    if (flag === undefined) throw error;
    return upgrade(flag);
  });
