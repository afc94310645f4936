import { ELEMENT_BYTES, type Meta } from './file/layout.ts';
import type { Entry } from './leaves.ts';
import { createRepacker } from './repack.ts';
import { createScanner, type NotScanned } from './scan.ts';

/** Computes the size that a streamed database would have after a defragmentation. */
export function createSizeReader() {
  const scanner = createScanner(createSizeRecorder);
  return {
    take: scanner.take,
    end(): { kind: 'measured'; bytes: number } | NotScanned {
      const scan = scanner.end();
      if (scan.kind !== 'scanned') return scan;
      const { structure, visitor } = scan;
      if (!visitor.isComplete()) return { kind: 'unknown' };
      const repacker = createRepacker(structure);
      for (const page of structure.leaves) visitor.replay(page, repacker);
      return {
        kind: 'measured',
        bytes: structure.usedPages * structure.meta.pageSize + repacker.getGrowth(),
      };
    },
  };
}

/** 32 MiB of memory, of which only the written part is resident. */
const MAX_SLOTS = 2 ** 24;
/** A slot with this value continues in the next one. */
const FULL_SLOT = 0xffff;

/** Keeps the size of each record, by the page of its leaf. */
function createSizeRecorder({ pages, pageSize }: Meta) {
  const slots = new Uint16Array(Math.min(MAX_SLOTS, (pages * pageSize) / ELEMENT_BYTES));
  const starts = new Uint32Array(pages);
  const counts = new Uint16Array(pages);
  let used = 0;
  return {
    leaf(page: number, entries: number): void {
      starts[page] = used;
      counts[page] = entries;
    },
    entry({ recordAt, recordEnd }: Entry): void {
      // A typed array ignores a write beyond its end.
      for (let left = recordEnd - recordAt; left >= 0; left -= FULL_SLOT, used += 1)
        slots[used] = Math.min(left, FULL_SLOT);
    },
    isComplete: (): boolean => used <= slots.length,
    replay(page: number, repacker: ReturnType<typeof createRepacker>): void {
      let at = starts[page] ?? 0;
      for (let left = counts[page] ?? 0; left > 0; left -= 1) {
        const first = at;
        while (slots[at] === FULL_SLOT) at += 1;
        repacker.entry({ recordAt: 0, recordEnd: (at - first) * FULL_SLOT + (slots[at] ?? 0) });
        at += 1;
      }
    },
  };
}
