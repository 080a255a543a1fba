/**
 * What the marks of a key hide (mark.ts). A deletion *covers* the dots that it has seen, so readers find the key as an erasing
 * delete would have left it:
 *
 *     stored                                     shown
 *     id 'tea', name 'Tea', mark                 nothing
 *     id 'tea', name 'Green', mark               name 'Green': an edit that the delete has not seen. No collection shows it
 *     two ids, two names, mark                   the row that was inserted after the delete
 *
 * A write replaces only what is shown, so a restore brings back all that was covered.
 *
 * A child's deletion is *void* once a concurrent write has replaced its reference to the parent. So a move saves a row.
 *
 * A stock's ledger is never covered, only its flag (crdts/stocks/stock-ledger.ts).
 */
import { type Path, TYPE_BYTES, typeOf } from '../encoding/path.ts';
import { type Entry, ofKind, TOMBSTONE, without } from '../records/record.ts';
import type { Edit } from '../records/records.ts';
import type { RowRecords } from '../rows/row-access.ts';
import { ID_SUFFIX } from '../rows/row-layout.ts';
import { isLedgerPath } from '../stocks/stock-path.ts';
import { type Chain, chainKey, chainOf, greatest, markOf } from '../types/chains.ts';
import { byPrecedence } from '../types/register.ts';
import { type Deletion, deletionsIn } from './mark.ts';
import { isMarkPath, MARK_SUFFIX, mayBeMarked } from './mark-path.ts';

/** Returns the dots of a record, with those that are covered. */
export type ReadStored = (path: Path) => readonly Entry[];

/** What a cover leaves of a record. It refers to the stored dots, for the code that deletes and restores. */
type Shown = readonly Entry[] & { readonly stored?: readonly Entry[] };

/** Returns the dots as they are stored, given those that a host shows. */
export const storedOf = (entries: Shown): readonly Entry[] => entries.stored ?? entries;

/** The path of a row's `id`, after the prefix of its key. */
export const ROW_ID: Path = TYPE_BYTES.map + ID_SUFFIX;

export class Cover {
  /** The prefix of the key. */
  readonly key: Path;
  /** Those that are not void, the earliest first. */
  readonly deletions: readonly Deletion[];
  readonly voided: readonly Deletion[];
  #totals: ReadonlyMap<string, Chain> | undefined;

  constructor(key: Path, deletions: readonly Deletion[], voided: readonly Deletion[] = []) {
    this.key = key;
    this.deletions = deletions;
    this.voided = voided;
  }

  covers(entry: Entry): boolean {
    return entry.kind === 'live' && this.deletions.some(({ seen }) => seen.has(entry.actor, entry.n));
  }

  /** Returns the greatest totals that a deletion has seen of the chain. */
  totalsOf(chain: Chain): Chain | undefined {
    this.#totals ??= greatest(this.deletions.flatMap(({ totals }) => totals));
    return this.#totals.get(chainKey(chain));
  }

  /** Returns the dots of a record that are covered. */
  coveredIn(path: Path, stored: readonly Entry[]): Entry[] {
    const covered = stored.filter((entry) => this.covers(entry));
    return covered.length === 0 || isLedgerPath(path) || isMarkPath(path) ? [] : covered;
  }

  /** Returns the chains of a counter that have grown since a delete, with the totals that it saw. */
  grownIn(path: Path, stored: readonly Entry[]): Chain[] {
    if (!path.endsWith('\0c') || typeOf(path) !== 'counter' || isLedgerPath(path)) return [];
    return ofKind(stored, 'live').flatMap((entry) => (this.covers(entry) ? [] : (this.totalsOf(chainOf(entry)) ?? [])));
  }

  /** Returns what readers see of a record of the key. */
  show(path: Path, stored: readonly Entry[]): readonly Entry[] {
    if (stored.length === 0) return stored;
    if (isMarkPath(path)) return Object.assign([], { stored });
    const [covered, grown] = [this.coveredIn(path, stored), this.grownIn(path, stored)];
    if (covered.length + grown.length === 0) return stored;
    const shown = [...without(stored, covered)];
    if (grown.length > 0) {
      // The covered part of a chain reads as if the delete had reset it.
      const { actor, n, time } = this.deletions[0]!.entries[0]!;
      shown.push({ actor, n, time, kind: TOMBSTONE, body: markOf(grown), expires: 0 });
    }
    return Object.assign(shown, { stored });
  }

  /** Returns an edit that leaves the covered dots. One that names the dots it replaces may name covered ones, as a purge does. */
  spare(edit: Edit): Edit {
    if (edit.replaces !== undefined || this.deletions.length === 0) return edit;
    const decide: Edit['decide'] = (stored, dot) => {
      let spared = this.coveredIn(edit.path, stored);
      if (spared.length === 0) return edit.decide(stored, dot);
      if (edit.isOwnOnly) {
        // An actor may extend only its newest chain. If that is covered, it starts another.
        const own = ofKind(stored, 'live').filter(({ actor }) => actor === dot.actor);
        if (own.length > 0 && this.covers(own.reduce((a, b) => (a.n > b.n ? a : b))))
          spared = [...new Set([...spared, ...own])];
      }
      const decision = edit.decide(without(stored, spared), dot);
      return decision && { ...decision, keep: [...spared, ...decision.keep] };
    };
    return { ...edit, decide };
  }

  /** Returns the deletions that a restore of the key's row removes. It is empty if the row is shown or erased. */
  hiding(read: ReadStored): readonly Deletion[] {
    return ofKind(read(this.key + ROW_ID), 'live').every((id) => this.covers(id)) ? this.ofLastRow(read) : [];
  }

  /**
   * Returns the deletions that cover the `id` which was deleted last. That need not be the newest, because an undo may have brought
   * an older row back. A delete also covers what was covered before, so the first deletion of each `id` counts.
   */
  ofLastRow(read: ReadStored): Deletion[] {
    const [last = []] = this.coveredIn(this.key + ROW_ID, read(this.key + ROW_ID))
      .sort(byPrecedence)
      .map(({ actor, n }) => this.deletions.filter(({ seen }) => seen.has(actor, n)))
      .sort((a, b) => b[0]!.atMs - a[0]!.atMs || a.length - b.length);
    return last;
  }

  /** Returns the cover that a restore would leave. A document or file has no `id`, and loses its latest deletion. */
  lifted(read: ReadStored): Cover {
    const isRow = ofKind(read(this.key + ROW_ID), 'live').length > 0;
    const lifted = isRow
      ? this.hiding(read)
      : this.deletions.slice(-1).filter(({ parent }) => isBelongingOf(this.key, parent));
    return lifted.length === 0
      ? this
      : new Cover(
          this.key,
          this.deletions.filter((each) => !lifted.includes(each)),
        );
  }
}

/** Whether the key lies under the parent's, as its documents and files do. */
export const isBelongingOf = (key: Path, parent: Path | undefined): boolean =>
  parent !== undefined && key.startsWith(`${parent.slice(0, -1)}/`);

/** Returns the cover of the key with this prefix, or undefined if it has no marks. */
export function coverOf(read: ReadStored, key: Path): Cover | undefined {
  const marks = mayBeMarked(key) ? read(key + MARK_SUFFIX) : [];
  if (!marks.some(({ kind }) => kind === 'live')) return undefined;
  const holds = (suffix: Path, dots: Deletion['seen']): boolean =>
    read(key + suffix).some(({ kind, actor, n }) => kind === 'live' && dots.has(actor, n));
  // Without its `id`, the row was erased and not moved.
  const isVoid = ({ reference, seen }: Deletion): boolean =>
    reference !== undefined && !holds(reference.suffix, reference.dots) && holds(ROW_ID, seen);
  const all = deletionsIn(marks);
  const voided = all.filter(isVoid);
  return new Cover(key, voided.length === 0 ? all : all.filter((each) => !voided.includes(each)), voided);
}

/** Returns what readers see of a whole map. */
export function showRow(row: RowRecords): RowRecords {
  const { map, suffixes, records } = row;
  if (!suffixes.includes(MARK_IN_MAP) || !map.endsWith(TYPE_BYTES.map)) return row;
  const cover = coverOf((path) => records[suffixes.indexOf(path.slice(map.length))]?.entries ?? [], map.slice(0, -1));
  return cover
    ? {
        map,
        suffixes,
        records: records.map(({ entries }, at) => ({ entries: cover.show(map + suffixes[at]!, entries) })),
      }
    : row;
}

const MARK_IN_MAP = MARK_SUFFIX.slice(1);
