/**
 * Keeps a copy (row-copy.ts) of each row that a leaf moves to another parent.
 *
 * A move saves a row from a concurrent delete of its old parent. But members wait for offline devices only during the grace
 * period, and a forced purge does not wait at all. So a purge can erase a row that a device has moved to safety:
 *
 * 1. Ann is offline, and moves the task `t1` from the project `p1` to `p2`. Her leaf copies `t1` and its comments.
 * 2. Bob deletes `p1` and purges it by force. For the members, `t1` is still in `p1`, so they erase it too.
 * 3. Ann connects. Her move is listed as unsaved, and the same sync removes `t1` from her leaf.
 * 4. The listed move comes with the copy (`RefusedAction.erased`), so the app can save `t1` again under `p2`.
 *
 * The copy cannot wait until the move is refused, because the refusal and the removal arrive in either order, in parts,
 * and possibly in another tab. Edits that follow the move are not in the copy, and are listed as unsaved on their own.
 *
 * A periodic *sweep* removes a copy once the leaf is in sync and lists nothing for that row, or once the user may no
 * longer read it.
 */
import { idle } from '../../../platform/system/timers.ts';
import { rightsOf } from '../../live/rights.ts';
import type { Table } from '../reading/table.ts';
import { copyOfRow, type PartsOf } from './row-copy.ts';
import { UndoneMoves } from './undone-moves.ts';
import { coversKey } from '../../../core/cluster/prefixes.ts';
import { copiesIn, copyIn, isReturned, type StoredCopy, storedCopy } from '../../local/moved-copies.ts';
import type { SharedSpace } from '../../../api/access/contract.ts';

/**
 * The limits on the copies of one collection. A row that is moved beyond them gets no copy, or an incomplete one.
 * Copies count towards the size of the list of refusals, and each sweep reads them all.
 */
const COPIES_MAX = 1_000;
const BYTES_MAX = 6 * 2 ** 20;
/** Documents are copied only up to this total, so that they leave room for the fields of rows that are moved later. */
const WITH_DOCUMENTS_BYTES_MAX = 4 * 2 ** 20;

/**
 * The interval between sweeps, and the age that a copy must have before it counts as no longer needed. A younger copy
 * stays, because the status of a follower tab may not count its move as unsent yet.
 */
const SWEEP_MS = 5_000;

export class MovedRows {
  readonly #table: Table;
  readonly #partsOf: PartsOf;
  readonly #shared: SharedSpace;
  readonly #undone: UndoneMoves;
  /** The ids of the rows that were moved in this turn of the event loop, and have yet to be copied. */
  readonly #moved = new Set<string>();
  /** The size of each copy in bytes, by the key of its row. */
  #sizes = new Map<string, number>();
  #isSweepDue = false;

  constructor(table: Table, partsOf: PartsOf) {
    this.#table = table;
    this.#partsOf = partsOf;
    this.#shared = table.hub.source.shared;
    this.#undone = new UndoneMoves(table, (id) => this.keep(id));
    this.#sweepLater();
  }

  /**
   * Schedules the copy of a row that is being moved. The row is read in a microtask, which runs after the batch of the
   * move and before anything can arrive from a member.
   */
  keep(id: string): void {
    // The store reports its own failure.
    if (this.#moved.size === 0) queueMicrotask(() => void this.#copyMoved().catch(() => {}));
    this.#moved.add(id);
  }

  async #copyMoved(): Promise<void> {
    const table = this.#table;
    const ids = [...this.#moved];
    this.#moved.clear();
    const copies: StoredCopy[] = [];
    let bytes = [...this.#sizes.values()].reduce((sum, each) => sum + each, 0);
    for (const id of ids.filter((each) => table.exists(each))) {
      const key = `${table.definition.name}/${id}`;
      const others = bytes - (this.#sizes.get(key) ?? 0);
      if (!this.#sizes.has(key) && (this.#sizes.size >= COPIES_MAX || bytes >= BYTES_MAX)) continue;
      const copy = copyOfRow({ table, id }, this.#partsOf, BYTES_MAX - others, WITH_DOCUMENTS_BYTES_MAX - others);
      const stored = storedCopy(key, copy, isReturned(this.#shared, key));
      bytes = others + stored.bytes.length;
      this.#sizes.set(key, stored.bytes.length);
      copies.push(stored);
    }
    this.#sweepLater();
    if (copies.length > 0) await copiesIn(this.#shared).change([], copies);
  }

  #sweepLater(): void {
    if (this.#isSweepDue) return;
    this.#isSweepDue = true;
    idle(
      setTimeout(() => {
        this.#isSweepDue = false;
        // A sweep fails if the store has failed or is moving to another tab. The store reports that itself.
        if (!this.#table.hub.source.isClosed) this.#sweep().catch(() => this.#sweepLater());
      }, SWEEP_MS),
    );
  }

  async #sweep(): Promise<void> {
    const { definition, hub } = this.#table;
    const isOwn = ({ key }: StoredCopy): boolean => key.slice(0, key.lastIndexOf('/')) === definition.name;
    await this.#undone.decide(SWEEP_MS);
    const copies = copiesIn(this.#shared).all().filter(isOwn);
    this.#sizes = new Map(copies.map(({ key, bytes }) => [key, bytes.length]));
    if (copies.length + this.#undone.undecided.size === 0) return;
    this.#sweepLater();
    const { sync, leaf, local } = hub.source.store.status();
    const needed = new Set([...this.#shared.refusals.list.map(({ key }) => key), ...this.#undone.undecided.keys()]);
    const isOver = ({ key, atMs }: StoredCopy): boolean =>
      sync === 'in sync' && leaf?.onlyHere === 0 && !needed.has(key) && Math.abs(Date.now() - atMs) >= SWEEP_MS;
    const readable = (local?.state ?? 'held') === 'held' ? (rightsOf(hub.source.store)?.read ?? ['']) : [];
    const isForbidden = (copy: StoredCopy): boolean =>
      !readable.includes('') && copyIn(copy).records.some(({ key }) => !coversKey(readable, key));
    const ended = copies.filter((copy) => isOver(copy) || isForbidden(copy));
    if (ended.length > 0) await copiesIn(this.#shared).change(ended);
  }
}
