/**
 * Migrates a store of formats 1 to 6 (../lmdb/format.ts) to the packed layout. Those formats have one entry per record.
 * The first open for writing runs this step, so no other code writes them.
 *
 * The entries of the data file and of its write-ahead log are packed into a new file, which is read back and compared,
 * and then replaces the original (../lmdb/rewrite.ts). The original is only read. After a kill or an error the store is
 * therefore either unchanged or migrated, and the next open starts again if it must.
 *
 * Limitation: a reader that was opened earlier keeps its snapshot. If the store's last writer was killed, the reader's
 * later snapshots lack that writer's log, which has moved into the new file.
 */
import { join } from 'node:path';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { Turns } from '../../system/turns.ts';
import { diskSpaceOf, shortageText } from '../disk-space.ts';
import { HEAD_BYTES, LmdbFile, NODE_HEAD_BYTES } from '../integrity/lmdb-file.ts';
import { isSound } from '../integrity/soundness.ts';
import { buildLmdb, inCommits, KEYS_END, readStored, refuseOtherCopy, TURN_MS } from '../lmdb/data-file.ts';
import { DATA_FILE } from '../lmdb/directory.ts';
import { RECORDS } from '../lmdb/format.ts';
import { type Rewritten, rewrite } from '../lmdb/rewrite.ts';
import { PackedStore } from '../../../../crdts/packed/packed-store.ts';
import { corruptPageError } from '../storage-errors.ts';
import type { Entry } from '../../../../crdts/ordered/overlay.ts';

/**
 * The caller holds the lock of `dir`, and has closed the store. Throws `StorageFull` with the fact `bytesNeeded`,
 * `PageDamaged`, `StorageTorn`, and the errors of `rewrite`.
 */
export async function migrateLayout(dir: string): Promise<Rewritten> {
  // ⚑ damage-first: LMDB may take a corrupt page for the end of the data.
  if (!isSound(join(dir, DATA_FILE), RECORDS)) throw corruptPageError(dir);
  // A trial would fill the disk for every other program, at each start.
  const bytesNeeded = await readStored(dir, (stored) => bytesOfCopy(stored, pageBytesOf(dir)));
  if (diskSpaceOf(dir).freeBytes < bytesNeeded) throw noRoom(dir, bytesNeeded);
  return rewrite(dir, (workDir) => readStored(dir, (stored) => copyPacked(stored, workDir))).catch((cause: unknown) =>
    Promise.reject(hasCode(cause, ['StorageFull']) ? noRoom(dir, bytesNeeded, cause) : cause),
  );
}

/** Builds a store in `workDir` from the entries of an older layout. */
export async function copyPacked(stored: OrderedStore, workDir: string, signal?: AbortSignal): Promise<void> {
  await buildLmdb(workDir, packedCommits(stored), signal);
  await readStored(workDir, (copy) => refuseOtherCopy(workDir, stored, new PackedStore(copy)));
}

/**
 * Yields the packed entries in key order. The records of a map are adjacent, so only the last pack can still change, and
 * only while no loose record follows it. The last entry is therefore held back for the next commit.
 */
function* packedCommits(stored: OrderedStore): Generator<Entry[], void> {
  const below = new MemoryStore();
  const packed = new PackedStore(below);
  for (const entries of inCommits(stored)) {
    for (const [key, value] of entries) packed.put(key, value);
    packed.closeBatch();
    const commit = [...below.range('', KEYS_END)].slice(0, -1);
    for (const [key] of commit) below.delete(key);
    yield commit;
  }
  yield [...below.range('', KEYS_END)];
}

/** Room for branch pages, for the pages that commits replace, and for the other files of a store. */
const MARGIN = { ratio: 1.25, bytes: 2 ** 20 } as const;

/** Estimates the size of the new file, by filling pages in key order. A value of over half a page has pages of its own. */
async function bytesOfCopy(stored: OrderedStore, pageBytes: number): Promise<number> {
  const turns = new Turns(() => TURN_MS);
  const room = pageBytes - HEAD_BYTES;
  let [pageCount, bytesLeft] = [0, 0];
  for (const entries of packedCommits(stored)) {
    for (const [key, value] of entries) {
      // Each node also has a 2-byte offset, and padding. In place of a long value, it has up to 24 bytes.
      const headBytes = NODE_HEAD_BYTES + 4 + key.length;
      const isLong = headBytes + value.length > room / 2;
      if (isLong) pageCount += Math.ceil((HEAD_BYTES + value.length) / pageBytes);
      const nodeBytes = headBytes + (isLong ? 24 : value.length);
      if (nodeBytes > bytesLeft) [pageCount, bytesLeft] = [pageCount + 1, room];
      bytesLeft -= nodeBytes;
    }
    if (turns.isOver) await turns.next();
  }
  return Math.ceil(MARGIN.ratio * pageCount * pageBytes) + MARGIN.bytes;
}

/** The new file gets the system's page size. So did the original, unless it was copied from another machine. */
function pageBytesOf(dir: string): number {
  const file = new LmdbFile(join(dir, DATA_FILE));
  try {
    return file.meta()?.pageBytes ?? 4_096;
  } finally {
    file.close();
  }
}

function noRoom(dir: string, bytesNeeded: number, cause?: unknown): HearsayError {
  const { freeBytes } = diskSpaceOf(dir);
  const advice = shortageText(dir, cause, `Its disk has ${freeBytes} bytes free. Make room, then open it again.`);
  const text =
    `The store in ${dir} has the format of an earlier release. Migrating it needs ${bytesNeeded} bytes ` +
    `(${Math.ceil(bytesNeeded / 2 ** 20)} MiB) for a copy. ${advice} ` +
    'Nothing was changed, and "hearsay export" and "hearsay backup" can read it with --dir.';
  return new HearsayError('StorageFull', text, { dir, bytesNeeded, freeBytes }, cause);
}
