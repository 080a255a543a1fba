/**
 * Finds the moves of a leaf that no member has validated yet, so that a delete can depend on them. A *move* changes a
 * cascading reference of an existing row, and so gives the row another parent.
 *
 * For example, a user who is offline moves the task `t1` from the project `p1` to `p2`, and then deletes `p1`, which is
 * now empty. If a member refuses the move, `t1` is back in `p1`, and would be lost with it. So the delete names the
 * move in `Edit.dependsOn`, and is refused if the move is.
 *
 * Only a row's last move counts, because if that one is accepted, the row is in none of its earlier parents. The delete
 * depends on that move if the row may have left the deleted parent. The store does not keep earlier parents, so they
 * are known only for the moves that this tab has made through `update`. Any other move, such as one from before a
 * restart, may have left any parent. A delete can then be refused needlessly, and the user has to repeat it.
 *
 * The move of a row that the device has erased since does not count, because the user wants that row gone either way.
 * It counts again if an undo brings the row back. The store no longer has the move by then, so this works only for the
 * last move that this tab has made through `update`.
 */
import { Clock, clockFrom } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { endOfName, type Path } from '../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { ID_SUFFIX } from '../../../../crdts/rows/row-layout.ts';
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { isCascading, parentIdOf, suffixOfReference } from '../../../core/schema/row-state.ts';
import type { Reference } from '../schema/definition.ts';
import { parentsOf } from '../relations/parents.ts';
import type { Table } from '../reading/table.ts';
import type { ReplicaReader } from '../../../api/access/replica.ts';
import { isProvisional } from '../../../../crdts/causality/provisional.ts';

/** The remembered moves are pruned when there are this many, and then whenever their number has doubled. */
const PRUNED_FROM = 1_000;

interface Move {
  /** The ids of the parents that the row has left since its last validated move. Null if they are not known. */
  readonly left: readonly string[] | null;
  /** The write that has made the move. Undefined if this tab has only found the move in the store. */
  readonly write: Write | undefined;
}

/** A move that no member has validated yet. `dots` has the events on which a delete must depend. */
interface Unvalidated extends Pick<Move, 'left'> {
  readonly dots: readonly Dot[];
}

const UNKNOWN: Move = { left: null, write: undefined };

export class UnsentMoves {
  readonly #table: Table;
  readonly #references: readonly Reference[];
  readonly #onMove: ((id: string) => void) | undefined;
  /** The last move of each reference, by the reference's path. Some of these moves may have been validated by now. */
  readonly #moves = new Map<Path, Move>();
  /** The unsent events that `#search` has already looked at. */
  #searched = new Clock();
  #pruneAt = PRUNED_FROM;

  /** `onMove` is called with the id of each row that this tab moves. */
  constructor(table: Table, onMove?: (id: string) => void) {
    this.#onMove = onMove;
    this.#table = table;
    this.#references = table.hub.source.isLeaf ? table.definition.references.filter(isCascading) : [];
  }

  /**
   * Calls `write`, which must write `edits` to the row `id`, and remembers the moves among those edits. It wraps the
   * write because it must read the old parent before the write replaces it.
   */
  around(id: string, edits: readonly Edit[], write: () => Write): Write {
    const pathOf = (reference: Reference): Path => this.#table.pathOf(id) + suffixOfReference(reference);
    const changed = this.#references.filter((each) => edits.some(({ path }) => path === pathOf(each)));
    if (changed.length === 0) return write();
    const unsent = this.#unsent();
    const left = changed.map((reference) => {
      const path = pathOf(reference);
      const earlier = this.#countingAt(path, unsent)?.left;
      const parent = parentIdOf(parentsOf(this.#table.hub).records, reference, id);
      return earlier === null ? null : [...new Set([...(earlier ?? []), ...(parent === undefined ? [] : [parent])])];
    });
    const written = write();
    this.#onMove?.(id);
    if (this.#moves.size >= this.#pruneAt) this.#prune(unsent);
    for (const [at, reference] of changed.entries()) this.#remember(pathOf(reference), left[at]!, written);
    return written;
  }

  /**
   * Remembers a move. If the move is part of a batch that later throws, nothing is written, and the previous move must
   * become the last one again. A batch is synchronous, so a microtask can check how it has ended.
   */
  #remember(path: Path, left: Move['left'], write: Write): void {
    const previous = this.#moves.get(path) ?? UNKNOWN;
    this.#moves.set(path, { left, write });
    if (!this.#table.hub.source.isWriting) return;
    queueMicrotask(() => {
      if (write.currentDots.length === 0 && this.#moves.get(path)?.write === write) this.#moves.set(path, previous);
    });
  }

  /**
   * Returns an event of each move that is not validated, and may have taken a row out of a parent for which `isDeleted`
   * is true. The delete of those parents must depend on these events.
   */
  outOf(reference: Reference, isDeleted: (parent: string) => boolean): Dot[] {
    if (this.#references.length === 0) return [];
    const unsent = this.#unsent();
    this.#search(unsent);
    const suffix = suffixOfReference(reference);
    const dots: Dot[] = [];
    for (const [path, { left }] of this.#moves) {
      if (!path.endsWith(suffix) || left?.some(isDeleted) === false) continue;
      const move = this.#countingAt(path, unsent);
      if (move !== undefined) dots.push(...move.dots);
      else if (this.#madeAt(path, unsent) === undefined) this.#moves.delete(path);
    }
    return dots;
  }

  /** Returns an event of each move of the row `id` that is not validated. */
  of(id: string): Dot[] {
    if (this.#moves.size === 0) return [];
    const paths = this.#references.map((reference) => this.#table.pathOf(id) + suffixOfReference(reference));
    return paths
      .filter((path) => this.#moves.has(path))
      .flatMap((path) => this.#countingAt(path, this.#unsent())?.dots ?? []);
  }

  get #replica(): ReplicaReader | undefined {
    return this.#table.hub.source.shared.replica;
  }

  /** Returns the events of this leaf that no member is known to have. The undo of a move may be in the open commit. */
  #unsent(): Clock {
    const replica = this.#replica;
    return replica === undefined ? new Clock() : clockFrom(replica.openEvents(), clockFrom(replica.unsentEvents()));
  }

  /**
   * Finds the moves that this tab has not made through `update`, among the unsent events that are new since last time.
   */
  #search(unsent: Clock): void {
    const found = this.#replica?.walk(unsent.minus(this.#searched), Number.POSITIVE_INFINITY) ?? [];
    this.#searched = unsent;
    const suffixes = this.#references.map(suffixOfReference);
    for (const { path, ...dot } of found) {
      const isReference = path.startsWith(this.#table.prefix) && suffixes.includes(path.slice(endOfName(path, 0) + 1));
      if (!isReference || this.#moves.get(path)?.write?.hasMade(dot) === true) continue;
      // The delete of a moved row and the undo of that delete also write the reference. Neither is a new move, so they
      // must not replace what is known about this tab's move.
      const isOtherMoveStored = this.#unvalidatedAt(path, unsent)?.left === null;
      if (isOtherMoveStored || this.#madeAt(path, unsent) === undefined) this.#moves.set(path, UNKNOWN);
    }
  }

  #prune(unsent: Clock): void {
    for (const path of this.#moves.keys())
      if ((this.#unvalidatedAt(path, unsent) ?? this.#madeAt(path, unsent)) === undefined) this.#moves.delete(path);
    this.#pruneAt = Math.max(PRUNED_FROM, 2 * this.#moves.size);
  }

  /** Returns the move of this reference on which a delete has to depend, if there is one. */
  #countingAt(path: Path, unsent: Clock): Unvalidated | undefined {
    return this.#unvalidatedAt(path, unsent) ?? this.#restoredAt(path, unsent);
  }

  /**
   * Returns the last move of a reference, as the store has it. Returns undefined if the row is erased, if a member has
   * the move, or if a member has replaced it with a compensating write.
   */
  #unvalidatedAt(path: Path, unsent: Clock): Unvalidated | undefined {
    const { source } = this.#table.hub;
    const ids = source.entries(idPathOf(path));
    if (!ids.some(({ kind }) => kind === 'live')) return undefined;
    const entries = source.entries(path);
    const { left, write } = this.#moves.get(path) ?? UNKNOWN;
    const isUnsent = ({ actor, n }: Entry): boolean => unsent.has(actor, n);
    const made = write && entries.find((entry) => isProvisional(entry) || write.hasMade(entry));
    if (made && (isUnsent(made) || isProvisional(made) || this.#replica?.isDirty || source.isWriting))
      return { left, dots: write.currentDots.slice(-1) };
    const moves = entries.filter((entry) => isUnsent(entry) && !ids.some((id) => cameWith(entry, id)));
    return moves.length === 0 ? undefined : { left: null, dots: moves.map(({ actor, n }) => ({ actor, n })) };
  }

  /** Returns this tab's last move of a reference if no member has it yet, even if the row has been erased since. */
  #madeAt(path: Path, unsent: Clock): Unvalidated | undefined {
    const { left, write } = this.#moves.get(path) ?? UNKNOWN;
    const dots = write?.currentDots.slice(-1) ?? [];
    return dots.some(({ actor, n }) => unsent.has(actor, n)) ? { left, dots } : undefined;
  }

  /** Returns the result of `#madeAt` if the device has erased the row, and an undo has brought it back. */
  #restoredAt(path: Path, unsent: Clock): Unvalidated | undefined {
    const { source } = this.#table.hub;
    const ids = source.entries(idPathOf(path)).filter(({ kind, actor, n }) => kind === 'live' && unsent.has(actor, n));
    const isRestored = source.entries(path).some((value) => !isEntered(value) && ids.some((id) => cameWith(value, id)));
    return isRestored ? this.#madeAt(path, unsent) : undefined;
  }
}

const idPathOf = (field: Path): Path => field.slice(0, endOfName(field, 0) + 1) + ID_SUFFIX;

/**
 * Whether the value `entry` of a reference was written together with the row's `id`, by an insert or by the undo of a
 * delete. It is then not a move. On a leaf, the values that a user enters in one batch have the same timestamp, and so
 * do the tombstones that an undo writes. The values that an undo restores have reserved timestamps instead
 * (crdts/causality/timestamp.ts), so any two of those by one actor count as written together.
 */
const cameWith = (entry: Entry, id: Entry): boolean =>
  entry.actor === id.actor && (entry.time === id.time || (!isEntered(entry) && !isEntered(id)));
