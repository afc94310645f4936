import { readManifest } from '../backup/validate.ts';
import {
  APISERVER_OPTIONS,
  ArgumentError,
  defineCommand,
  ETCD_FLAGS,
  OUTPUT,
  parseApiServerOptions,
  RECEIPT,
  STORE,
} from '../cli/command.ts';
import { SECOND_STORE_HELP } from '../cli/help.ts';
import type { CommandContext } from '../cli/output.ts';
import { type Config, loadConfig } from '../config/config.ts';
import { loadStoreSettings } from '../config/settings.ts';
import { conductDrill, formatDrillReport, type OriginalBackup } from '../drill/compare.ts';
import { notifyOfDrill, pushDrill } from '../drill/sinks.ts';
import { type ApiServer, readReceipt } from '../drill/scratch.ts';
import { markDone, watchDrill } from '../drill/watchdog.ts';
import { EXIT, toExitCode } from '../errors.ts';
import { openForReading } from '../repository/open.ts';
import { chooseAndWarn } from '../repository/choose.ts';

export const command = defineCommand({
  summary: 'compare a restored test etcd with its backup',
  synopsis:
    '[NAME|latest] [--kubeconfig FILE] [-o json]\n--receipt RECEIPT [--kubeconfig FILE] [-o json]\n--receipt RECEIPT --watch FILE',
  help: `ETCDCTL_ENDPOINTS points to an etcd that was restored from the backup. Compares
its revision, number of keys and hash with the manifest. Changes nothing, and
refuses to run against the original cluster.
${SECOND_STORE_HELP}
With --receipt, no store is needed, and the duration of the restore is shown.
With --kubeconfig, it also compares the objects that a kube-apiserver on this
etcd serves with the keys in etcd, and reads every Secret.
The result goes to METRICS_PUSHGATEWAY_URL, if set. By default,
NOTIFY_WEBHOOK_URL receives only failures.`,
  positionals: [0, 1],
  options: {
    output: OUTPUT,
    receipt: { ...RECEIPT, conflicts: ['ARGUMENT'] },
    kubeconfig: { type: 'string', value: 'FILE', help: 'also compare the objects of this API server' },
    ...APISERVER_OPTIONS,
    store: STORE,
    done: { type: 'string', value: 'FILE', help: 'create FILE after the result is sent' },
    watch: {
      type: 'string',
      value: 'FILE',
      conflicts: ['done', 'kubeconfig'],
      help: 'wait for SIGTERM; fail if FILE is missing',
    },
  },
  flags: ETCD_FLAGS,
  reportsErrorsOnStdout: true,
  exitCodes: {
    [EXIT.ok]: 'no difference',
    [EXIT.unreachable]: 'the restored etcd cannot be reached',
    [EXIT.backupFailed]: 'there is a difference, no such backup, or the API server did not start',
  },
  parse: (line) => {
    const { receipt, kubeconfig, done, watch } = line.values;
    const [name] = line.positionals;
    if (watch !== undefined && receipt === undefined)
      throw new ArgumentError('drill: --watch requires --receipt');
    // A wrong duration is refused even without a kubeconfig.
    const options = parseApiServerOptions(line);
    const server = kubeconfig === undefined ? undefined : { kubeconfig, ...options };
    return { which: name ?? 'latest', receipt, server, done, watch, json: line.json };
  },
  async run({ watch, done, ...args }, context) {
    if (watch !== undefined && args.receipt !== undefined) return watchDrill(args.receipt, watch, context);
    try {
      return await runDrill(args, context);
    } finally {
      await markDone(done, context);
    }
  },
});

interface DrillArguments {
  which: string;
  receipt: string | undefined;
  server: ApiServer | undefined;
  json: boolean;
}

/** Compares a restored member, and an API server on it, with the backup's manifest. */
async function runDrill(args: DrillArguments, context: CommandContext): Promise<number> {
  let subject = {};
  try {
    const config = loadConfig(context.env);
    const { which, receipt } = args;
    const original =
      receipt === undefined ? await readOriginal(which, context) : await readReceipt(receipt, context.signal);
    subject = { cluster: original.manifest.cluster.name, backup: original.manifest.name };
    await compareAndReport(original, config, args, context);
  } catch (failure) {
    await notifyOfDrill({ ...subject, failure }, context);
    throw failure;
  }
  await notifyOfDrill(subject, context);
  return EXIT.ok;
}

async function compareAndReport(
  original: OriginalBackup,
  config: Config,
  { server, json }: DrillArguments,
  { print, note, signal }: CommandContext,
): Promise<void> {
  const { report, failure } = await conductDrill(original, config, server, signal);
  if (report) print(json ? report : formatDrillReport(report));
  const figures = {
    exitCode: failure === undefined ? EXIT.ok : toExitCode(failure),
    wayBackSeconds: report?.wayBackSeconds,
    resources: report?.kubernetes?.resources ?? [],
  };
  const sinkProblem = await pushDrill(figures, original.manifest.cluster.name, config.sinks, signal);
  if (sinkProblem !== undefined) note(sinkProblem);
  if (failure) throw failure;
}

async function readOriginal(which: string, context: CommandContext): Promise<OriginalBackup> {
  const open = () => openForReading(loadStoreSettings(context.env), context);
  const { repository, entry } = await chooseAndWarn(which, open, context);
  return { manifest: await readManifest(repository, entry) };
}
