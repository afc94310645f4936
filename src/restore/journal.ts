import { randomBytes } from 'node:crypto';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as z from 'zod/mini';
import { Failure } from '../errors.ts';
import type { RestoreOrigin } from '../etcd/restore-keys.ts';
import { tryParseJson } from '../util/json.ts';
import { exists, ignoreErrors, listDirectory, replaceFile, syncDirectory } from '../util/fs.ts';
import { stringifyJson } from '../util/format.ts';
import { type MemberSettings, UNFINISHED } from './data/etcdutl.ts';
import type { Peer } from './plan/members.ts';
import { FORMAT, type Ticket } from './ticket.ts';

/**
 * The phases of each method, in order. The journal names the next phase. Every phase can be repeated from its beginning,
 * so a restore continues after an interruption at any point. `look` waits for --accept.
 */
export const PHASES = {
  backup: ['build', 'stop', 'wait', 'swap', 'start', 'look', 'clean', 'done'],
  'from-member': [
    'stop',
    'wait',
    'copy',
    'replay',
    'save',
    'build',
    'swap',
    'start',
    'look',
    'clean',
    'done',
  ],
  join: ['stop', 'wait', 'add', 'swap', 'start', 'look', 'clean', 'done'],
} as const;
/** `undo` puts the old data back, `restart` starts etcd on it. */
const UNDO_PHASES = ['undo', 'restart'] as const;

/**
 * Only this program writes a journal, and it does so atomically. So the other fields are not checked: a refused journal would
 * also prevent --undo.
 */
const HEADER = z.object({ format: FORMAT, phase: z.enum([...Object.values(PHASES).flat(), ...UNDO_PHASES]) });

export type Phase = Journal['phase'];

/** The state of a restore on its node. It holds no secret. Format 1 has no `peers` or `revision`. */
export type Journal = RestoreJournal | JoinJournal;

interface BaseJournal extends z.infer<typeof HEADER> {
  /** What is restored, for messages: a backup's name, a file's path, or a description. */
  backup: string;
  startedAt: string;
  /** The name that the old directory `member` gets. */
  oldData: string;
  /** Set if the node had no directory `member`. */
  hadNoData?: boolean;
  /** The steps that are left to the operator. */
  afterwards: string[];
  /** The other members, as far as they are known. */
  peers?: Peer[];
  /** With a ticket, the restore pauses until --start unless it runs in a terminal. */
  ticket?: Ticket;
  /** The lowest revision that the member can have afterwards. */
  revision?: number;
}

/** The journal of the first node, which starts a new cluster. */
export interface RestoreJournal extends BaseJournal {
  method: 'backup' | 'from-member';
  /** The command's argument: `latest`, a name, or a file. */
  asked: string;
  /** The path of the verified snapshot. */
  snapshot: string;
  member: MemberSettings;
  /** What etcdutl adds to the snapshot's revision. */
  bumpRevision: number;
  /** Missing in journals of earlier versions. */
  origin?: RestoreOrigin;
  /** Whether the operator has agreed to replace a cluster with a quorum. Missing in journals of earlier versions. */
  replacesQuorum?: boolean;
  /** Set if the operator has confirmed a recovery without the WAL. */
  isDatabaseAlone?: boolean;
}

export interface JoinJournal extends BaseJournal {
  method: 'join';
  /** Set if `peers` is the node that the operator named. */
  isHostGiven?: boolean;
  /** Set if this member joins despite its higher revision: the operator wants that, or the majority has other data. */
  acceptsOlder?: boolean;
  /** The cluster that is being replaced. It is not joined, even while it has a quorum. */
  oldClusterId?: string;
  /** This member's ID in that cluster. A second reset of a k3s server has the same cluster ID, but does not list it. */
  oldMemberId?: string;
  /** The cluster that has added this member. */
  clusterId?: string;
  /** Set if that cluster had this member before. Its controllers are running, so there is nothing to accept. */
  isRejoin?: boolean;
  /** Set if the controllers started without --accept, because another node had accepted the restore. */
  isAcceptedByPeer?: boolean;
}

/** Holds the journal and unfinished files. It is next to etcd's data, so that every move is a rename. */
export const WORK = 'restore';
const FILE = 'journal.json';
/** Reserves space for the journal, so that a restore can continue or be undone on a full disk. */
const RESERVE = 'reserve';
const RESERVE_BYTES = 2 ** 16;
/** Shows that the files in `WORK` are a restore's, before its journal does. */
const MARKER = 'in-use';
const FULL = ['ENOSPC', 'EDQUOT'];

/** @returns undefined if there is no journal @throws Failure `step` if it cannot be read */
export async function readJournal(home: string): Promise<Journal | undefined> {
  const path = join(home, WORK, FILE);
  const text = await ignoreErrors(['ENOENT'], () => readFile(path, 'utf8'));
  if (text === undefined) return undefined;
  const journal = tryParseJson(text);
  // Format 1 has no `method`. It keeps its number, because it restores all members at once.
  if (isJournal(journal)) return Object.assign(journal, { method: journal.method ?? 'backup' });
  throw new Failure(
    'step',
    'restore-unfinished',
    `${path} was written by another version of etcd-upkeep: use that version`,
  );
}

const isJournal = (value: unknown): value is Journal => HEADER.safeParse(value).success;

/** Writes the journal atomically and durably. On a full disk it uses the reserved space. */
export async function writeJournal(home: string, journal: Journal): Promise<void> {
  const work = join(home, WORK);
  const write = async (name: string, content: string): Promise<true> => {
    await replaceFile(join(work, name), content);
    await syncDirectory(work);
    return true;
  };
  const json = `${stringifyJson(journal, 2)}\n`;
  await mkdir(work, { recursive: true, mode: 0o700 });
  if (!(await ignoreErrors(FULL, () => write(FILE, json)))) {
    await rm(join(work, RESERVE), { force: true });
    await write(FILE, json);
  }
  if (!(await exists(join(work, RESERVE))))
    await ignoreErrors(FULL, () => write(RESERVE, randomBytes(RESERVE_BYTES).toString('base64')));
}

/** Creates an empty place for the temporary files of a new restore. */
export async function prepareWork(home: string): Promise<void> {
  await removeTempFiles(home);
  await mkdir(join(home, WORK), { recursive: true, mode: 0o700 });
  await writeFile(join(home, WORK, MARKER), '');
}

/** Lists the files in `WORK` that no restore has written, such as an operator's snapshot. A restore would delete them. */
export async function listForeignFiles(home: string, journal: Journal | undefined): Promise<string[]> {
  const names = await listDirectory(join(home, WORK));
  if ((journal !== undefined && journal.phase !== 'done') || names.includes(MARKER)) return [];
  // etcdutl can outlive a killed restore, and an interrupted `replaceFile` leaves a hidden file.
  const prefixes = [UNFINISHED, `.${FILE}-`, `.${RESERVE}-`];
  return names.filter(
    (name) => ![FILE, RESERVE].includes(name) && !prefixes.some((one) => name.startsWith(one)),
  );
}

/** Removes a restore's temporary files. The journal stays, for --undo. */
export async function removeTempFiles(home: string): Promise<void> {
  const directory = join(home, WORK);
  for (const name of (await listDirectory(directory)).filter((one) => ![FILE, RESERVE].includes(one)))
    await rm(join(directory, name), { recursive: true, force: true, maxRetries: 5 });
}

/** Removes the temporary files and the journal. */
export async function removeWork(home: string): Promise<void> {
  await rm(join(home, WORK), { recursive: true, force: true, maxRetries: 5 });
}
