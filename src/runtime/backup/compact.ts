/** `compact({ dir })` shrinks a store's data file to the size of its contents. */
import { basename } from 'node:path';
import { NO_BYTES } from '../../../crdts/records/record.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { LEAF_SPACE_KEY, savedIdentity } from '../../core/cluster/identity.ts';
import { hasSpaces } from '../../core/spaces/keys.ts';
import type { Storage } from '../../platform/storage/contract.ts';
import { compactLmdb, type Gap, type Settle } from '../../platform/storage/lmdb/compact.ts';
import { openLmdb } from '../../platform/storage/lmdb/lmdb.ts';
import { spaceDirectories, spaceDirectory } from '../../platform/storage/lmdb/space-directories.ts';
import { listedIn } from '../leaves/space-list.ts';
import { hasCorrupt, type Lost, settle } from './salvage.ts';

export interface CompactOptions {
  readonly dir: string;
  /**
   * Drops unreadable data: corrupt pages (`PageDamaged`) and corrupt records in intact pages. Default false, which
   * rejects a file with corrupt pages and keeps corrupt records as they are.
   */
  readonly salvage?: boolean | undefined;
  /** Stops the compaction and removes its copy. `compact` then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

export interface Compacted {
  /** The size of the data file, and those of a leaf's spaces. */
  readonly bytesBefore: number;
  readonly bytesAfter: number;
  /** Describes the unreadable data that `salvage` dropped, if there was any. */
  readonly lost?: Lost;
}

/**
 * Rewrites the store in `dir` without the free space that deletes and overwrites left. The new file replaces the old
 * one atomically, so a crash leaves one of them intact. Needs enough free disk space for the new file. The spaces of a
 * leaf follow, one at a time. A store of an earlier release gets the current format.
 *
 * Throws `StorageLocked` if a node has the store open. Also throws `StorageMissing`, `FormatForeign`, `FormatTooNew`,
 * `StorageTorn`, `StorageFull` or `PageDamaged`.
 */
export async function compact({ dir, salvage = false, signal }: CompactOptions): Promise<Compacted> {
  let { bytesBefore, bytesAfter, lost } = await compactOne(dir, salvage, signal);
  for (const [below, name] of await spacesBelow(dir)) {
    const space = await compactOne(below, salvage, signal).catch((error: unknown) => {
      // The leaf was killed while it was creating or removing this space.
      if (!hasCode(error, ['StorageMissing'])) throw error;
    });
    bytesBefore += space?.bytesBefore ?? 0;
    bytesAfter += space?.bytesAfter ?? 0;
    if (space?.lost !== undefined) lost = together(lost, { ...space.lost, spaces: [name] });
  }
  return { bytesBefore, bytesAfter, ...(lost !== undefined && { lost }) };
}

/** The directories of a leaf's spaces, each with the name of the space, or its own if the leaf does not list it. */
async function spacesBelow(dir: string): Promise<[dir: string, name: string][]> {
  const directories = spaceDirectories(dir);
  if (directories.length === 0) return [];
  const storage = await openLmdb({ dir, readOnly: true });
  try {
    const names = new Map(Array.from(listedIn(storage), ([name]) => [spaceDirectory(dir, name), name]));
    return directories.map((below) => [below, names.get(below) ?? basename(below)]);
  } finally {
    await storage.close();
  }
}

async function compactOne(dir: string, salvage: boolean, signal?: AbortSignal): Promise<Compacted> {
  let lost: Lost | undefined;
  const settleAll: Settle = async (store, gaps, hadSpaces) => {
    if (hadSpaces) keepBound(store);
    lost = await withSpaces(store, gaps, settle(store, gaps));
  };
  const compacted = await compactLmdb(dir, salvage ? settleAll : null, signal);
  if (salvage) lost ??= await leaveOutCorrupt(dir);
  return { ...compacted, ...(lost !== undefined && { lost }) };
}

/** A leaf that has lost the name of its space would sync into the default space. With an empty name, `open` refuses it. */
function keepBound(storage: Storage): void {
  if (storage.get(LEAF_SPACE_KEY) !== undefined || hasSpaces(storage)) return;
  if (savedIdentity(storage)?.role !== 'member') storage.put(LEAF_SPACE_KEY, NO_BYTES);
}

/** Drops corrupt records from a file whose pages are intact. Returns undefined if there are none. */
async function leaveOutCorrupt(dir: string): Promise<Lost | undefined> {
  const storage = await openLmdb({ dir });
  try {
    const lost = await withSpaces(storage, [], hasCorrupt(storage) ? settle(storage, []) : undefined);
    await storage.commit();
    return lost;
  } finally {
    await storage.close();
  }
}

/** Salvages the spaces, and adds their losses to those of the default space. */
async function withSpaces(storage: Storage, gaps: readonly Gap[], lost: Lost | undefined): Promise<Lost | undefined> {
  if (!hasSpaces(storage)) return lost;
  const more = await (await import('./spaces-salvage.ts')).settleSpaces(storage, gaps);
  return more === undefined ? lost : together(lost, more);
}

const SPACES_NAMED = 1_000;

function together(
  lost: Lost | undefined,
  more: Pick<Lost, 'records' | 'isAtLeast'> & { readonly spaces: readonly string[] },
): Lost {
  const { records = 0, isAtLeast = false, keys = [], spaces = [], isIdentityLost = false } = lost ?? {};
  return {
    records: records + more.records,
    isAtLeast: isAtLeast || more.isAtLeast,
    keys,
    spaces: [...spaces, ...more.spaces].slice(0, SPACES_NAMED),
    isIdentityLost,
  };
}
