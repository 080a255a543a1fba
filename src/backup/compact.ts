/** Makes the data file of a store as small as what is in it: `compact({ dir })`. */
import { compactLmdb } from '../storage/lmdb/compact.ts';
import { openLmdb } from '../storage/lmdb/lmdb.ts';
import { hasCorrupt, type Lost, settle } from './salvage.ts';

export interface CompactOptions {
  readonly dir: string;
  /**
   * Leaves out what cannot be read: where the disk has damaged pages of the file (`PageDamaged`), and records in pages that are whole.
   * Default false: then the one is refused, and the others stay as they are.
   */
  readonly salvage?: boolean | undefined;
}

export interface Compacted {
  /** Of the data file. */
  readonly bytesBefore: number;
  readonly bytesAfter: number;
  /** What could not be read, where there was something and `salvage` was asked for. */
  readonly lost?: Lost;
}

/**
 * Writes the store in `dir` anew, without the room that deletes and overwrites have left, and puts that in its place in one
 * step: whenever it is killed, the one or the other is there, whole. Needs as much free room as the new file takes. Throws
 * `StorageLocked` while a node has it open, `StorageMissing`, `FormatForeign`, `FormatTooNew`, `StorageTorn`, `StorageFull`, `PageDamaged`.
 */
export async function compact({ dir, salvage = false }: CompactOptions): Promise<Compacted> {
  let lost: Lost | undefined;
  const compacted = await compactLmdb(dir, salvage ? (store, gaps) => void (lost = settle(store, gaps)) : null);
  if (salvage) lost ??= await leaveOutCorrupt(dir);
  return { ...compacted, ...(lost !== undefined && { lost }) };
}

/** Of a file whose pages are whole. Undefined: every record in it can be read. */
async function leaveOutCorrupt(dir: string): Promise<Lost | undefined> {
  const storage = await openLmdb({ dir });
  try {
    if (!hasCorrupt(storage)) return undefined;
    const lost = settle(storage, []);
    await storage.commit();
    return lost;
  } finally {
    await storage.close();
  }
}
