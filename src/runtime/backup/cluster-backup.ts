/**
 * Streams a backup of the whole cluster from one member. It has every write that a quorum acknowledged before it began.
 * Each space is consistent in itself, but the spaces are read at different times.
 *
 *     a page of rows from a read quorum of each of 32 slots
 *       ├─ deleted                              ──▶ a deletion row
 *       ├─ the local copy equals the quorum's   ──▶ read from a snapshot
 *       └─ otherwise, eight at a time           ──▶ borrowed, read from a snapshot, and returned
 *
 * So the member needs room for eight spaces besides its own.
 *
 * A *row* is a space's entry in the *directory* of a member's spaces (src/core/spaces/directory.ts), and its *digest*
 * is a hash of the copy's state. To *borrow* a space is to bring a local copy up to date from a read quorum, and to
 * keep it until `release`.
 */
import type { HearsayError } from '../../../crdts/errors/error.ts';
import type { ClusterSource } from '../spaces/contract.ts';
import type { BorrowedCopy, QuorumRow } from '../../core/spaces/quorum-reads.ts';
import { StoredSpaces } from '../../core/spaces/stored.ts';
import { sha256 } from '../../platform/system/hash.ts';
import { type HeaderFacts, Streaming } from './backup.ts';
import { piecesOf } from './pieces.ts';
import type { BackupPiece } from './format.ts';
import { deletionPiece, piecesOfRow } from './spaces-backup.ts';

const SLOTS_AT_ONCE = 32;
const BORROWED_MAX = 8;

export async function* clusterBackupOf(
  source: ClusterSource,
  signal: AbortSignal | undefined,
  facts?: HeaderFacts,
): AsyncGenerator<Uint8Array, void> {
  const out = new Streaming(signal, facts);
  async function* fromSnapshot(
    read: (spaces: StoredSpaces) => Iterable<BackupPiece | null>,
  ): AsyncGenerator<Uint8Array> {
    const snapshot = await source.snapshot();
    try {
      yield* out.write(read(new StoredSpaces(snapshot, sha256)));
    } finally {
      snapshot.close();
    }
  }

  // A backup that is bound to fail does so before its first byte.
  const [unreachable] = source.unreachableSlots();
  if (unreachable !== undefined) await source.rows(unreachable, '');
  await source.refresh();
  yield* fromSnapshot(({ store, copies, slotCount: slots }) =>
    piecesOf(store, null, sha256, { scope: 'cluster', copies, slots, missingSlots: [], sums: '' }),
  );
  for await (const rows of rowsOfCluster(source, signal)) {
    const others: string[] = [];
    yield* fromSnapshot((spaces) => currentOnes(spaces, rows, others));
    for (let at = 0; at < others.length; at += BORROWED_MAX) {
      const names = others.slice(at, at + BORROWED_MAX);
      const borrowed = await Promise.allSettled(names.map((name) => source.borrow(name)));
      try {
        for (const copy of borrowed)
          if (copy.status === 'rejected' && (copy.reason as HearsayError).code !== 'SpaceDeleted') throw copy.reason;
        yield* fromSnapshot((spaces) => borrowedOnes(spaces, names, borrowed));
      } finally {
        for (const copy of borrowed) if (copy.status === 'fulfilled') copy.value.release();
      }
    }
  }
  yield* out.write([{ type: 'last' }]);
}

/** Yields the rows of all slots, up to `SLOTS_AT_ONCE` pages at a time. */
async function* rowsOfCluster(source: ClusterSource, signal: AbortSignal | undefined): AsyncGenerator<QuorumRow[]> {
  const todo = Array.from({ length: source.slotCount }, (_, slot) => ({ slot, after: '' }));
  while (todo.length > 0) {
    signal?.throwIfAborted();
    const pages = todo.splice(0, SLOTS_AT_ONCE).map(async ({ slot, after }) => {
      const { rows, next } = await source.rows(slot, after);
      if (next !== null) todo.push({ slot, after: next });
      return rows;
    });
    const rows = (await Promise.all(pages)).flat();
    if (rows.length > 0) yield rows;
  }
}

/** Writes the rows that need no transfer, and adds the names of the rest to `others`. */
function* currentOnes(
  spaces: StoredSpaces,
  rows: readonly QuorumRow[],
  others: string[],
): Generator<BackupPiece | null> {
  for (const { name, isDeleted, digest } of rows) {
    const local = spaces.rows.get(name);
    if (isDeleted) yield deletionPiece(name);
    else if (local?.digest === digest) yield* piecesOfRow(spaces, local);
    else others.push(name);
    yield null;
  }
}

function* borrowedOnes(
  spaces: StoredSpaces,
  names: readonly string[],
  borrowed: readonly PromiseSettledResult<BorrowedCopy>[],
): Generator<BackupPiece | null> {
  for (const [i, name] of names.entries()) {
    const row = spaces.rows.get(name);
    if (borrowed[i]?.status === 'rejected') yield deletionPiece(name);
    else if (row !== undefined) yield* piecesOfRow(spaces, row);
  }
}
