import { Failure } from '../errors.ts';
import type { CommandContext } from './output.ts';

/** A lock that must know when its holder only waits for the user. */
interface IdleLock {
  whileIdle: <T>(wait: () => Promise<T>) => Promise<T>;
}

/** The parts of a confirmation's messages that depend on the command. */
interface Wording {
  question: string;
  /** The beginning of an error: what has not happened. */
  consequence: string;
  /** Completes the sentence "Add --yes to". */
  action: string;
}

const CONTINUE: Wording = { question: 'Continue?', consequence: 'nothing was changed', action: 'continue' };

export const canPrompt = ({ readLine, stderrIsTTY }: CommandContext): boolean =>
  readLine !== undefined && stderrIsTTY;

/**
 * Asks the user a question.
 * @returns the answer, or undefined at the end of the input
 * @throws Failure `configuration` without a terminal
 */
export async function promptUser(
  question: string,
  context: CommandContext,
  lock?: IdleLock,
  { consequence, action } = CONTINUE,
): Promise<string | undefined> {
  const { note, readLine, signal } = context;
  if (readLine === undefined || !canPrompt(context))
    throw new Failure(
      'configuration',
      'not-confirmed',
      `${consequence}: confirmation requires a terminal. Add --yes to ${action}`,
    );
  note(question);
  const answer = await (lock?.whileIdle(readLine) ?? readLine());
  signal.throwIfAborted();
  return answer?.trim();
}

/** Asks the user to type yes. @throws Failure for any other answer */
export async function confirm(context: CommandContext, lock?: IdleLock, wording = CONTINUE): Promise<void> {
  const answer = await promptUser(`${wording.question} Type yes:`, context, lock, wording);
  if (answer?.toLowerCase() !== 'yes')
    throw new Failure('backup', 'not-confirmed', `${wording.consequence}: the answer was not yes`);
}
