import type { CommandContext } from '../cli/output.ts';
import { createEnvironmentReader } from '../config/environment.ts';
import { readSinks } from '../config/sinks.ts';
import { EXIT } from '../errors.ts';
import { notify } from '../sinks/notify.ts';
import { failed, type Finding, passed, skipped } from './finding.ts';

const NAME = 'notification';
const SUMMARY = 'This is a test message: notifications work.';

/** Sends a test message to NOTIFY_WEBHOOK_URL, whatever NOTIFY_ON and DRY_RUN are. */
export async function checkNotification(
  cluster: string | undefined,
  context: Pick<CommandContext, 'env' | 'redactor' | 'signal'>,
): Promise<Finding> {
  const reader = createEnvironmentReader(context.env);
  const sinks = readSinks(reader);
  // With an invalid proxy, the message would be sent directly.
  if (reader.problems.some(({ variable }) => /^NOTIFY_WEBHOOK_URL$|_PROXY$/i.test(variable)))
    return skipped(NAME, 'its configuration is not valid');
  if (sinks.webhook === undefined)
    return failed(
      NAME,
      'config-invalid',
      'no test message was sent: NOTIFY_WEBHOOK_URL is not set. Set it, or omit --notify',
      EXIT.configuration,
    );
  const report = { summary: SUMMARY, exitCode: EXIT.ok, cluster };
  const message = { command: 'check', cluster, summary: SUMMARY, isProblem: true, report };
  const [problem] = await notify(message, sinks, context);
  return problem === undefined
    ? passed(NAME, 'the webhook accepted a test message; check that the chat shows it')
    : failed(NAME, problem.code, problem.message, EXIT.configuration);
}
