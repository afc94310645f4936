import {
  ArgumentError,
  type CommandLine,
  defineCommand,
  type Options,
  STORE,
  STORE_FLAGS,
  TLS_FLAGS,
  YES,
} from '../cli/command.ts';
import { ENCRYPTION_HELP, FALLBACK_HELP, STORE_HELP } from '../cli/help.ts';
import { EXIT } from '../errors.ts';
import type { RestoreArguments } from '../restore/arguments.ts';
import { restore } from '../restore/restore.ts';

// --yes, --replace-healthy and --another-cluster only waive a check, so they contradict nothing.
const OPTIONS = {
  before: {
    type: 'string',
    value: 'TIME',
    isUnique: true,
    conflicts: ['ARGUMENT', 'from-member', 'join', 'ticket'],
    help: 'select the newest backup before this time (UTC)',
  },
  'from-member': {
    type: 'boolean',
    conflicts: ['ARGUMENT', 'join', 'ticket'],
    ignores: ['initial-cluster'],
    help: "recover from this member's data, without a quorum",
  },
  join: {
    type: 'boolean',
    takesArgument: true,
    conflicts: ['ticket'],
    ignores: ['initial-cluster'],
    help: "replace this member's data with a running cluster's",
  },
  into: {
    type: 'string',
    value: 'DIR',
    conflicts: ['from-member', 'join', 'ticket', 'initial-cluster'],
    ignores: ['start', 'accept', 'root'],
    isUnique: true,
    help: 'restore into this empty directory, not the node',
  },
  yes: { ...YES, help: 'do not prompt, and accept the data, as with --accept' },
  accept: { type: 'boolean', help: 'the restored data is correct: start the controllers' },
  undo: {
    type: 'boolean',
    conflicts: ['ARGUMENT', 'before', 'from-member', 'join', 'ticket', 'into', 'accept'],
    ignores: ['start', 'initial-cluster'],
    help: 'roll back one restore; a repeat rolls back another',
  },
  start: { type: 'boolean', help: 'in a script: start etcd when the others stop' },
  ticket: {
    type: 'string',
    value: 'TICKET',
    conflicts: ['ARGUMENT'],
    ignores: ['initial-cluster'],
    isUnique: true,
    help: 'in a script: stop, and join after --start',
  },
  'replace-healthy': { type: 'boolean', help: 'continue even if the cluster is healthy' },
  'another-cluster': { type: 'boolean', help: 'restore the backup of another cluster' },
  'initial-cluster': {
    type: 'string',
    value: 'MEMBERS',
    isUnique: true,
    help: "the members that will join (etcd's flag)",
  },
  root: {
    type: 'string',
    value: 'DIR',
    isUnique: true,
    help: "the node's root directory (default /host or /)",
  },
  store: STORE,
} satisfies Options;

export const command = defineCommand({
  summary: 'restore etcd on this node, or into a directory',
  synopsis:
    '[NAME|latest|FILE | --before TIME] [--into DIR]\n--from-member | --join [HOST]\n--accept | --undo',
  help: `Run it as root on a control-plane node, for example through node-script. In a
terminal and without arguments, it queries the other members and proposes the
recovery that loses the least data. Restore one node, check the data, and run
restore --accept. Run restore --join on the others: one that joins earlier also
needs --accept. It shows a plan and prompts for confirmation. The old data is
kept. To resume after an interruption, repeat the command. If the API server
has not become ready, restore --accept finishes anyway, except on k3s and RKE2.
With --into, it restores into an empty directory on any machine.
FILE is a snapshot or a copy of member/snap/db: plain, gzip, zip, zstd or age.
${STORE_HELP}
On a node, the default store is normally /var/backups/etcd-upkeep.
${FALLBACK_HELP}
${ENCRYPTION_HELP}`,
  positionals: [0, 1],
  options: OPTIONS,
  flags: [...TLS_FLAGS, ...STORE_FLAGS],
  ignoresDryRun: true,
  exitCodes: {
    [EXIT.ok]: 'done, or waiting for --start or --accept',
    [EXIT.unreachable]: 'etcd, the API server or the cluster to join did not become ready',
    [EXIT.backupFailed]: 'the backup cannot be used, not enough space, or the answer was not yes',
    [EXIT.partial]: 'refused as unsafe, a step failed, or the result could not be verified',
    [EXIT.locked]: 'another restore is in progress, or has taken over',
    129: 'SIGHUP (closed terminal). Under the node script, work in progress continues',
  },
  // In a disaster, the first store may be gone.
  defaultStore: 'first-or-copy',
  parse: parseRestoreArguments,
  run: restore,
});

function parseRestoreArguments({
  values,
  positionals: [argument],
}: CommandLine<typeof OPTIONS>): RestoreArguments {
  const { join = false, 'from-member': fromMember = false, before } = values;
  return {
    which: join ? undefined : argument,
    before: before === undefined ? undefined : parseTime(before),
    into: values.into,
    root: values.root,
    join,
    host: join ? argument : undefined,
    fromMember,
    yes: values.yes ?? false,
    start: values.start ?? false,
    accept: values.accept ?? false,
    undo: values.undo ?? false,
    ticket: values.ticket,
    replaceHealthy: values['replace-healthy'] ?? false,
    anotherCluster: values['another-cluster'] ?? false,
    initialCluster: values['initial-cluster'],
  };
}

/** Parses a time as RFC 3339, as `list` prints it, or as a backup's name has it. The default zone is UTC. */
function parseTime(given: string): Date {
  const text = given.trim().replace(/^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z$/, '$1-$2-$3T$4:$5:$6Z');
  const [, day = '', clock = '00:00', zone = 'Z'] =
    /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(?:UTC|(Z|[+-]\d\d:?\d\d))?)?$/.exec(text) ??
    [];
  const time = new Date(`${day}T${clock}${zone}`);
  // Date would read 30 February as a day in March.
  if (!Number.isNaN(time.getTime()) && new Date(day).toISOString().startsWith(day)) return time;
  throw new ArgumentError(
    `restore: --before ${JSON.stringify(given)} should be a time such as 2026-12-22T14:30 (UTC)`,
  );
}
