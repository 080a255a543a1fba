/**
 * Keeps a copy of each row that a leaf moves out of a parent that can be purged, with the rows that cascade from it.
 *
 * Members do not wait for devices. A purge therefore erases a child whose move is still unsent, and the same sync that refuses the
 * move removes the row from the device. The refused move then comes with this copy (`RefusedAction.erased`).
 *
 *     moved ──▶ copied ──the leaf is in sync, and lists nothing for the row──▶ removed
 *
 * The copy is made at the move, because the refusal and the removal arrive in either order, and in another tab.
 */
import { type Refusals, refusalsOf, type StoredRefusal } from '../../../api/store/space/refusals.ts';
import { idle } from '../../../platform/system/timers.ts';
import { rightsOf } from '../../live/rights.ts';
import { hostOf } from '../../live/source.ts';
import type { Indexes } from '../indexes/finder.ts';
import type { Table } from '../reading/table.ts';
import { parentsOf } from '../relations/parents.ts';
import { isCascading, isTrashed } from '../relations/relations.ts';
import type { Definition } from '../schema/definition.ts';
import { copiedRecords, copyOf, isCopy } from './moved-copies.ts';
import type { OrphanRecord } from './orphans.ts';
import { recordsUnder } from './row-records.ts';

/** For one collection. Copies count towards the size of the refusals, and every reader of unlisted ones reads them. */
const COPIES_MAX = 1_000;
const BYTES_MAX = 4 * 2 ** 20;
/** The rows of one copy. */
const ROWS_MAX = 1_000;

/** The interval at which copies are removed, and their least age. A follower tab's status may not count its move before. */
const SWEEP_MS = 5_000;

type PartsOf = (definition: Definition) => { readonly table: Table; readonly indexes: Indexes };

export class MovedRows {
  readonly #table: Table;
  readonly #partsOf: PartsOf;
  readonly #refusals: Refusals;
  /** The ids of the rows that were moved in this turn. */
  readonly #moved = new Set<string>();
  /** The bytes of each copy, by the key of its row. */
  #sizes = new Map<string, number>();
  #isSweepDue = false;

  constructor(table: Table, partsOf: PartsOf) {
    this.#table = table;
    this.#partsOf = partsOf;
    this.#refusals = refusalsOf(hostOf(table.hub.source.store).context);
    this.#sweepLater();
  }

  /** The rows are read after the batch of the move, and before anything can arrive. */
  keep(id: string): void {
    // The store reports its own failure.
    if (this.#moved.size === 0) queueMicrotask(() => void this.#copyMoved().catch(() => {}));
    this.#moved.add(id);
  }

  async #copyMoved(): Promise<void> {
    const ids = [...this.#moved];
    this.#moved.clear();
    const copies: StoredRefusal[] = [];
    let bytes = [...this.#sizes.values()].reduce((sum, each) => sum + each, 0);
    for (const id of ids.filter((each) => this.#table.exists(each))) {
      const key = `${this.#table.definition.name}/${id}`;
      if (!this.#sizes.has(key) && (this.#sizes.size >= COPIES_MAX || bytes >= BYTES_MAX)) continue;
      const copy = copyOf(key, this.#recordsFrom(id, BYTES_MAX - bytes + (this.#sizes.get(key) ?? 0)));
      bytes += copy.value.length - (this.#sizes.get(key) ?? 0);
      this.#sizes.set(key, copy.value.length);
      copies.push(copy);
    }
    this.#sweepLater();
    if (copies.length > 0) await this.#refusals.change([], copies);
  }

  /** Parents come before their children. A child that is in the trash is left out. */
  #recordsFrom(rootId: string, bytesMax: number): OrphanRecord[] {
    const records: OrphanRecord[] = [];
    const rows = new Map([[this.#table.pathOf(rootId), { table: this.#table, id: rootId }]]);
    let bytes = 0;
    for (const [map, { table, id }] of rows) {
      for (const record of recordsUnder(table, map)) {
        records.push(record);
        bytes += record.key.length + record.element.length + record.value.length;
      }
      if (bytes >= bytesMax) break;
      for (const { child, column } of table.definition.referrers.filter(isCascading)) {
        const parts = this.#partsOf(child);
        for (const other of parts.indexes.lookupOf(column).idsWith([id]))
          if (rows.size < ROWS_MAX && !isTrashed(parentsOf(table.hub).records, child, other))
            rows.set(parts.table.pathOf(other), { table: parts.table, id: other });
      }
    }
    return records;
  }

  #sweepLater(): void {
    if (this.#isSweepDue) return;
    this.#isSweepDue = true;
    idle(
      setTimeout(() => {
        this.#isSweepDue = false;
        // The store has failed, or is moving to another tab. It reports that itself.
        if (!this.#table.hub.source.isClosed) this.#sweep().catch(() => this.#sweepLater());
      }, SWEEP_MS),
    );
  }

  async #sweep(): Promise<void> {
    const { definition, hub } = this.#table;
    const isOwn = ({ key }: StoredRefusal): boolean => key.slice(0, key.lastIndexOf('/')) === definition.name;
    const copies = this.#refusals.unlisted.filter((each) => isCopy(each) && isOwn(each));
    this.#sizes = new Map(copies.map(({ key, value }) => [key, value.length]));
    if (copies.length === 0) return;
    this.#sweepLater();
    const { sync, leaf, local } = hub.source.store.status();
    const listed = new Set(this.#refusals.list.map(({ key }) => key));
    const isOver = ({ key, atMs }: StoredRefusal): boolean =>
      sync === 'in sync' && leaf?.onlyHere === 0 && !listed.has(key) && Math.abs(Date.now() - atMs) >= SWEEP_MS;
    const readable = (local?.state ?? 'held') === 'held' ? (rightsOf(hub.source.store)?.read ?? ['']) : [];
    const isForbidden = (copy: StoredRefusal): boolean =>
      !readable.includes('') &&
      copiedRecords(this.#refusals, copy.key).some(({ key }) => !readable.some((prefix) => key.startsWith(prefix)));
    const ended = copies.filter((copy) => isOver(copy) || isForbidden(copy)).map(({ id }) => id);
    if (ended.length > 0) await this.#refusals.change(ended);
  }
}
