import { randomBytes } from 'node:crypto';
import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { Failure } from '../errors.ts';
import { at } from '../kubernetes/fields.ts';
import { ignoring } from '../storage/file/system.ts';
import { jsonText } from '../util/text.ts';
import type { MemberSettings } from './data/etcdutl.ts';
import { exists, listDirectory, replaceFile } from './host/files.ts';
import type { Ticket } from './ticket.ts';

/**
 * What is to be done next. Every phase can be done again from its beginning, so that a restore that was interrupted
 * anywhere goes on.
 */
export const PHASES = ['build', 'stop', 'wait', 'swap', 'start', 'look', 'clean', 'done', 'undo'] as const;
export type Phase = (typeof PHASES)[number];

/** Where a restore stands, and what it needs to go on. It holds no secret. */
export interface Journal {
  format: 1;
  phase: Phase;
  /** what the command was asked for: `latest`, a name, a file */
  asked: string;
  /** the backup's name or the file's path */
  backup: string;
  /** the verified snapshot */
  snapshot: string;
  startedAt: string;
  /** what the old `member` is called afterwards, if there is one */
  oldData: string;
  /** the node had no data before the restore */
  hadNoData?: true;
  /** what only the operator can do, once the cluster runs again */
  afterwards: string[];
  /** what the other nodes are restored with; undefined if there are none. All have to stop before one starts */
  ticket?: Ticket;
  member: MemberSettings;
  bumpRevision: number;
}

/** Has the journal, and what is not finished. It lies in etcd's data folder, so that moving is renaming. */
export const WORK = 'restore';
const FILE = 'journal.json';
/** Space for the journal on a disk that is full: otherwise the restore could neither go on nor be undone there. */
const RESERVE = 'reserve';
const RESERVE_BYTES = 2 ** 16;
const FULL = ['ENOSPC', 'EDQUOT'];

/** The journal in etcd's data folder; undefined if there is none. @throws Failure `step` if it cannot be read */
export async function readJournal(data: string): Promise<Journal | undefined> {
  const path = join(data, WORK, FILE);
  const text = await ignoring(['ENOENT'], () => readFile(path, 'utf8'));
  if (text === undefined) return undefined;
  const journal = parsed(text);
  if (journal !== undefined) return journal;
  throw new Failure('step', `${path} was written by another version of etcd-upkeep: use that version`);
}

function parsed(text: string): Journal | undefined {
  try {
    const value: unknown = JSON.parse(text);
    return isJournal(value) ? value : undefined;
  } catch {
    return undefined;
  }
}

/** Only this program writes it, whole or not at all. */
const isJournal = (value: unknown): value is Journal =>
  at(value, 'format') === 1 && PHASES.some((phase) => phase === at(value, 'phase'));

export async function writeJournal(data: string, journal: Journal): Promise<void> {
  const folder = join(data, WORK);
  const reserve = join(folder, RESERVE);
  const write = async (): Promise<true> => {
    await replaceFile(join(folder, FILE), `${jsonText(journal, 2)}\n`);
    return true;
  };
  await mkdir(folder, { recursive: true, mode: 0o700 });
  if (!(await ignoring(FULL, write))) {
    await rm(reserve, { force: true });
    await write();
  }
  if (!(await exists(reserve)))
    await ignoring(FULL, () => replaceFile(reserve, randomBytes(RESERVE_BYTES).toString('base64')));
}

/** Removes what a restore left in its own folder; the old data are not in there. The journal stays, for `--undo`. */
export async function removeRemains(data: string): Promise<void> {
  const folder = join(data, WORK);
  for (const name of (await listDirectory(folder)).filter((one) => ![FILE, RESERVE].includes(one)))
    await rm(join(folder, name), { recursive: true, force: true, maxRetries: 5 });
}

/** The same, with the journal. */
export async function removeWork(data: string): Promise<void> {
  await rm(join(data, WORK), { recursive: true, force: true, maxRetries: 5 });
}
