/**
 * The pieces of a backup that has spaces: of a member with all its local copies, or of one space.
 *
 * Each space is written whole, after the default space. No space is loaded: its keys are read from the snapshot.
 *
 * src/runtime/backup/format.ts defines the *pieces*. A null in place of a piece lets the caller pause. A *row* is a
 * space's entry in the *directory* of a member's spaces (src/core/spaces/directory.ts). The *sums* tell which spaces
 * have changed since an earlier backup (space-sums.ts).
 */
import { Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { MemoryStore } from '../../../crdts/ordered/memory.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { savedIdentity, saveIdentity } from '../../core/cluster/identity.ts';
import { spaceDeleted } from '../../core/cluster/space-name.ts';
import { SLOTS } from '../../core/protocol/spaces.ts';
import type { Row } from '../../core/spaces/rows.ts';
import { type Hash, StoredSpaces } from '../../core/spaces/stored.ts';
import { clocksOf, contentsOf, piecesOf } from './pieces.ts';
import type { BackupPiece, BackupSince } from './format.ts';
import { SpaceSums } from './space-sums.ts';

type Pieces<Result = void> = Generator<BackupPiece | null, Result>;

/** Directory rows per step. */
const STEP_ROWS = 200;

/** Like `piecesOf`, for a store with spaces. */
export function* piecesOfMember(store: OrderedStore, since: BackupSince | null, hash: Hash): Pieces {
  const spaces = new StoredSpaces(store, hash);
  const earlier = since === null ? null : sumsOf(since, hash);
  const sums = yield* sumsOfAll(spaces);
  const missingSlots = spaces.missingSlots(savedIdentity(store)?.node ?? '');
  const { copies, slotCount: slots } = spaces;
  yield* piecesOf(store, since, hash, { scope: 'node', copies, slots, missingSlots, sums: sums.encode() });
  let count = 0;
  for (const row of spaces.rows.all()) {
    if (earlier === null || sums.differsAt(row.name, earlier)) yield* piecesOfRow(spaces, row);
    if (++count % STEP_ROWS === 0) yield null;
  }
  yield { type: 'last' };
}

/** The pieces of one space of a member, behind an empty default space. Throws `SpaceDeleted`. */
export function* piecesOfSpace(store: OrderedStore, name: string, since: BackupSince | null, hash: Hash): Pieces {
  const spaces = new StoredSpaces(store, hash);
  const row = spaces.rows.get(name);
  if (row?.isDeleted === true) throw spaceDeleted(name);
  const sums = new SpaceSums(hash);
  if (row !== undefined) sums.add(row);
  const isChanged = since === null || sums.differsAt(name, sumsOf(since, hash));
  const [empty, identity] = [new MemoryStore(), savedIdentity(store)];
  if (identity !== null) saveIdentity(empty, identity, false);
  const { copies, slotCount: slots } = spaces;
  yield* piecesOf(empty, since, hash, { scope: 'space', name, copies, slots, missingSlots: [], sums: sums.encode() });
  if (row !== undefined && isChanged) yield* piecesOfRow(spaces, row);
  yield { type: 'last' };
}

/** A leaf stores its one space where other stores have the default space. The header names it. */
export function* piecesOfLeaf(store: OrderedStore, name: string, since: BackupSince | null, hash: Hash): Pieces {
  yield* piecesOf(store, since, hash, { scope: 'space', name, copies: null, slots: SLOTS, missingSlots: [], sums: '' });
  yield { type: 'last' };
}

export const deletionPiece = (name: string): BackupPiece => ({ type: 'space', name, clocks: null });

/** Throws `RecordDamaged`, with the name of the space. */
export function* piecesOfRow(spaces: StoredSpaces, { name, copy, isDeleted }: Row): Pieces {
  if (isDeleted) return yield deletionPiece(name);
  try {
    const engine = new Engine(spaces.copy(copy));
    yield { type: 'space', name, clocks: clocksOf(engine) };
    yield* contentsOf(engine, null, spaces.hash);
  } catch (error) {
    if (!(error instanceof HearsayError) || !['RecordDamaged', 'Malformed'].includes(error.code)) throw error;
    const text = `The space ${JSON.stringify(name)} is corrupt. ${error.message}`;
    throw new HearsayError('RecordDamaged', text, { ...error.facts, space: name }, error);
  }
}

/** A row that cannot be read is skipped, so the rows must add up to the sums of the slots. */
function* sumsOfAll(spaces: StoredSpaces): Pieces<SpaceSums> {
  const sums = new SpaceSums(spaces.hash);
  const directory = spaces.directory();
  let [count, rest] = [0, directory.sums.reduce((all, sum) => all ^ sum, 0n)];
  for (const row of spaces.rows.all()) {
    sums.add(row);
    rest ^= row.digest;
    if (++count % STEP_ROWS === 0) yield null;
  }
  if (rest === 0n && count === directory.size) return sums;
  const text =
    'The directory of spaces is corrupt, so a backup might lack spaces. Run "hearsay verify --repair" first.';
  throw new HearsayError('RecordDamaged', text);
}

/** An earlier backup without spaces has no sums, so every space counts as changed. */
function sumsOf({ spaces }: BackupSince, hash: Hash): SpaceSums {
  try {
    return new SpaceSums(hash, spaces?.sums);
  } catch (cause) {
    const text = 'The "since" value is corrupt. Get it from the file of an earlier backup.';
    throw new HearsayError('InvalidClock', text, {}, cause);
  }
}
