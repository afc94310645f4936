import { FileStore } from '../../src/storage/file/store.ts';
import { type PendingFile, type Store, StoreError } from '../../src/storage/store.ts';
import { toBorrowedChunk } from '../../src/util/streams.ts';

// Replaces the files of directory stores with memory, in this whole process. A history needs thousands of file operations.

export interface Disk {
  files: Map<string, string>;
  state: 'up' | 'down' | 'read-only' | 'append-only';
  /** The bytes that its snapshots may take. By default, there is no limit. */
  capacity?: number | undefined;
  /** Set if etcd uses the disk too, so that it has a soft reserve. */
  isShared?: boolean;
}

export const sumSnapshotBytes = ({ files }: Disk): number =>
  [...files].reduce((sum, [name, { length }]) => sum + (name.endsWith('.json') ? 0 : length), 0);

/** By the location of a store. */
export const disks = new Map<string, Disk>();

export class Killed extends Error {}

/** The process is killed at a write to a store or to etcd, and changes nothing from then on. */
export const fuse = {
  writesLeft: Infinity,
  burn(): void {
    this.writesLeft -= 1;
    if (this.writesLeft < 0) throw new Killed();
  },
};

export function getDisk(location: string): Disk {
  const disk = disks.get(location) ?? { files: new Map(), state: 'up' };
  disks.set(location, disk);
  return disk;
}

function open({ location }: Store, mode: 'read' | 'write'): Map<string, string> {
  const { files, state } = getDisk(location);
  if (state === 'down') throw new StoreError('unreachable', `${location} is down`, 'Wait');
  if (mode === 'read') return files;
  if (state === 'read-only') throw new StoreError('read-only', `${location} is read-only`, 'Wait');
  fuse.burn();
  return files;
}

const methods: Omit<Store, 'location'> & ThisType<Store> = {
  withSignal() {
    return this;
  },
  async prepare() {
    open(this, 'write');
  },
  async readFreeBytes() {
    const disk = getDisk(this.location);
    return disk.capacity === undefined ? undefined : disk.capacity - sumSnapshotBytes(disk);
  },
  removeLeftovers: async () => [],
  async list(isWanted = () => true) {
    return [...open(this, 'read')].flatMap(([name, { length }]) =>
      isWanted(name) ? { name, size: length } : [],
    );
  },
  async readText(name) {
    return open(this, 'read').get(name);
  },
  async *read(name) {
    yield toBorrowedChunk(Buffer.from(open(this, 'read').get(name) ?? ''));
  },
  async writeText(name, text) {
    const files = open(this, 'write');
    if (files.has(name)) throw new StoreError('taken', `${name} exists`, 'Use another name');
    files.set(name, text);
  },
  async remove(name) {
    if (getDisk(this.location).state === 'append-only')
      throw new StoreError('read-only', `${name} cannot be deleted`, 'Wait');
    open(this, 'write').delete(name);
  },
  async create(name): Promise<PendingFile> {
    let text = '';
    return {
      write: async (bytes) => void (text += Buffer.from(bytes).toString()),
      flush: async () => undefined,
      async *read() {
        yield toBorrowedChunk(Buffer.from(text));
      },
      publish: () => this.writeText(name, text),
      discard: async () => undefined,
    };
  },
};
Object.assign(FileStore.prototype, methods);
