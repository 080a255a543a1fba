/**
 * Finds the rows that have a value in a reference, or values in a unique group. Unlike a query, it decodes no rows, and also
 * finds orphans.
 *
 * The index gives *candidates*, and so do the rows whose entries may be out of date (finder.ts). Each candidate's fields
 * are then read. Without an index, the candidates of all values are collected once and kept up to date, so that a loop
 * of inserts does not scan again and again.
 */
import { hasCode } from '../../../../crdts/errors/error.ts';
import { endOfPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import { ID_SUFFIX, suffixOf } from '../../../../crdts/rows/row-layout.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { registerValue } from '../../../../crdts/types/register.ts';
import type { Group, Values } from '../../../core/schema/row-checks.ts';
import { Cursor } from '../../live/hub.ts';
import type { Column } from '../schema/column.ts';
import type { Table } from '../reading/table.ts';
import { keyIn } from '../relations/unique-groups.ts';
import { partOf, PartReader } from './keys.ts';
import { type Index, PARTS_BYTES_MAX } from './layout.ts';
import type { StoredSet } from './stored-set.ts';
import { readingIn } from '../schema/row-defaults.ts';

/** Calls `read` if the index is complete. `staleIds` gives undefined if the index cannot be used after all. */
export type WithEntries = <Result>(
  read: (stored: StoredSet, staleIds: () => readonly string[] | undefined) => Result | undefined,
) => Result | undefined;

/** Rows that have had certain values, by their key. */
type Candidates = Map<string, { readonly values: Values; readonly ids: Set<string> }>;

export class Lookup {
  readonly #table: Table;
  readonly #group: Group;
  readonly #fields: readonly { readonly column: Column; readonly suffix: Path }[];
  readonly #index: Index;
  readonly #withEntries: WithEntries;
  /** By the paths of a running batch: its candidates, and how many of the paths they reflect. */
  readonly #batches = new WeakMap<object, { readonly candidates: Candidates; pathCount: number; hasStale: boolean }>();
  /** While there is no index. */
  #scanned: { readonly cursor: Cursor; readonly candidates: Candidates } | undefined;

  /** The index begins with the fields of `group`, in any order. */
  constructor(table: Table, group: Group, index: Index, withEntries: WithEntries) {
    this.#table = table;
    this.#group = group;
    this.#fields = group
      .map((name) => table.definition.columns.get(name)!)
      .map((column) => ({ column, suffix: suffixOf(column.storedName, 'register') }));
    this.#index = index;
    this.#withEntries = withEntries;
  }

  /** Like `idsMatching`, for a lookup of one field. */
  idsWith(values: readonly unknown[]): string[] {
    return this.idsMatching(values.map((value) => ({ [this.#group[0]!]: value })));
  }

  /** Returns the ids of the stored rows that have all values of one item, in any order. */
  idsMatching(wanted: readonly Values[]): string[] {
    if (wanted.length === 0) return [];
    const keys = new Set(wanted.map((values) => keyIn(this.#group, values)));
    const candidates = this.#collect(
      (stored) => wanted.flatMap((values) => this.#idsIn(stored, values)),
      (others) => [...keys].flatMap((key) => [...(others.get(key)?.ids ?? [])]),
    );
    return candidates.filter((id) => keys.has(keyIn(this.#group, this.valuesOf(id))) && this.#exists(id));
  }

  /** For a lookup of one field: returns every value that a row has, and maybe others. It costs one read for each. */
  values(): unknown[] {
    return this.#collect(
      (stored) => [...this.#valuesIn(stored)],
      (others) => Array.from(others.values(), ({ values }) => values[this.#group[0]!]),
    );
  }

  #collect<Item>(inIndex: (stored: StoredSet) => Item[], inOthers: (others: Candidates) => Item[]): Item[] {
    const batch = this.#batch();
    const indexed = this.#withEntries((stored, staleIds) => {
      // Nothing else changes during a batch.
      const ids = batch.hasStale ? [] : staleIds();
      if (ids === undefined) return undefined;
      this.#add(batch.candidates, ids);
      batch.hasStale = true;
      this.#scanned = undefined;
      return inIndex(stored);
    });
    return [...new Set([...(indexed ?? inOthers(this.#scan())), ...inOthers(batch.candidates)])];
  }

  #batch(): { readonly candidates: Candidates; hasStale: boolean } {
    const paths = this.#table.hub.source.touched ?? [];
    const batch = this.#batches.get(paths) ?? { candidates: new Map(), pathCount: 0, hasStale: false };
    if (batch.pathCount === 0) this.#batches.set(paths, batch);
    this.#add(batch.candidates, this.#idsAt(paths.slice(batch.pathCount)));
    batch.pathCount = paths.length;
    return batch;
  }

  #scan(): Candidates {
    const { hub, prefix } = this.#table;
    const { cursor, candidates } = (this.#scanned ??= { cursor: new Cursor(hub, prefix), candidates: new Map() });
    cursor.pull((paths) => {
      if (paths === null) candidates.clear();
      const all = paths ?? Array.from(hub.source.scan(prefix, endOfPrefix(prefix)), ([path]) => path);
      this.#add(candidates, this.#idsAt(all));
    });
    return candidates;
  }

  #idsAt(paths: Iterable<Path>): string[] {
    const table = this.#table;
    const isOfField = (path: Path): boolean => this.#fields.some(({ suffix }) => path.endsWith(suffix));
    return [...paths]
      .filter((path) => path.startsWith(table.prefix) && (isOfField(path) || path.endsWith(ID_SUFFIX)))
      .flatMap((path) => table.idOf(path) ?? []);
  }

  #add(candidates: Candidates, ids: readonly string[]): void {
    for (const id of new Set(ids)) {
      const values = this.valuesOf(id);
      const key = keyIn(this.#group, values);
      if (candidates.get(key)?.ids.add(id) === undefined) candidates.set(key, { values, ids: new Set([id]) });
    }
  }

  /** Returns what a row has in the fields, also if it is an orphan or invalid. */
  valuesOf(id: string): Values {
    const map = this.#table.pathOf(id);
    const values: Record<string, unknown> = {};
    for (const { column, suffix } of this.#fields) {
      const input = unlessDamaged(() => registerValue(this.#table.hub.source.entries(map + suffix), Date.now()));
      values[column.name] = (readingIn(id, column, input) ?? readingIn(id, column, undefined))?.output;
    }
    return values;
  }

  #exists(id: string): boolean {
    return unlessDamaged(() => this.#table.exists(id)) ?? true;
  }

  #idsIn(stored: StoredSet, values: Values): string[] {
    const { number, fields } = this.#index;
    const parts = fields.slice(0, this.#group.length).map(([name, direction]) => partOf(values[name], direction));
    const joined = parts.join('');
    // A row with such a value has no entries.
    if (parts.includes(undefined) || joined.length > PARTS_BYTES_MAX) return [];
    const start = stored.prefixOf(number) + joined;
    const upToId = fields.slice(parts.length, fields.findIndex(([name]) => name === 'id') + 1);
    return stored.entries(start, endOfKeys(start), {}).map(([key]) => {
      const reader = new PartReader(key, start.length);
      return upToId.map(([, direction]) => reader.value(direction, '')).at(-1) as string;
    });
  }

  *#valuesIn(stored: StoredSet): Generator {
    const prefix = stored.prefixOf(this.#index.number);
    for (let start = prefix; ; ) {
      const [[key, kinds] = []] = stored.entries(start, endOfKeys(prefix), { limit: 1 });
      if (key === undefined) return;
      const reader = new PartReader(key, prefix.length);
      yield reader.value(this.#index.fields[0]![1], kinds!.charAt(0));
      start = endOfKeys(key.slice(0, reader.at));
    }
  }
}

/** Returns undefined for a corrupt record. A lookup does not fail for it, because reading that row reports it. */
function unlessDamaged<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (hasCode(error, ['RecordDamaged', 'Malformed'])) return undefined;
    throw error;
  }
}
