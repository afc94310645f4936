import type { Finding } from '../check/finding.ts';
import { checkSetup } from '../check/setup.ts';
import { defineCommand, ETCD_FLAGS, OUTPUT } from '../cli/command.ts';
import { type Columns, formatTable, formatWithCode } from '../cli/output.ts';
import { EXIT } from '../errors.ts';
import { pluralize } from '../util/format.ts';

export const command = defineCommand({
  summary: 'test everything that a run needs, and report all problems',
  synopsis: '[--notify] [-o json]',
  help: `Reads the same variables as a run. Tests the members, the permissions, the
certificates, the quota, the free space, and both stores. Warns if the backups
are missing or overdue, if the newest has the wrong size or manifest, and of a
suspected data loss. Only verify finds damaged data in a backup. If
BACKUP_AGE_IDENTITY_FILE is set, tests that the key fits the newest backup.

Changes nothing in etcd. Writes a small probe file to each store, and deletes it
if the store allows that. Sends no heartbeat or metrics.`,
  options: { notify: { type: 'boolean', help: 'send a test message to NOTIFY_WEBHOOK_URL' }, output: OUTPUT },
  flags: ETCD_FLAGS,
  reportsErrorsOnStdout: true,
  exitCodes: {
    [EXIT.ok]: 'no test failed; there may be warnings',
    [EXIT.configuration]:
      'a variable, an argument, a permission in etcd, the age key or the webhook is wrong',
    [EXIT.unreachable]: 'etcd cannot be reached',
    [EXIT.backupFailed]: 'a backup would fail',
    [EXIT.partial]: 'etcd is full or unhealthy, or a step after the backup would fail',
    [EXIT.locked]: 'a lock that never expires blocks every run',
  },
  parse: ({ json, values: { notify = false } }) => ({ json, notify }),
  async run({ json, notify }, context) {
    const { print, redactor, columns: width } = context;
    const { findings, exitCode } = await checkSetup(context, { sendsNotification: notify });
    const count = (status: Finding['status']): number =>
      findings.filter((one) => one.status === status).length;
    const summary = `${pluralize(count('failed'), 'problem')}, ${pluralize(count('warning'), 'warning')}`;
    // Redacted before it is wrapped: a secret on two lines would not be recognized.
    const rows = findings.map((finding) => ({ ...finding, message: redactor.text(finding.message) }));
    print(
      json
        ? { summary, exitCode, checks: findings }
        : `${formatTable(COLUMNS, rows, width)}\n${summary} (exit code ${exitCode})\n`,
    );
    return exitCode;
  },
});

const COLUMNS: Columns<Finding> = {
  CHECK: ({ name }) => name,
  RESULT: ({ status }) => (status === 'failed' ? 'FAILED' : status),
  DETAILS: ({ code, message }) => formatWithCode(message, code),
};
