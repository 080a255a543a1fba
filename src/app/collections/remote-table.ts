/** Reads the rows of one collection over HTTP. It keeps no rows, so every call sees what the node has then. */
import { elementPath, keyPrefix, type Path, typed } from '../../../crdts/path.ts';
import { ID, isId, ORDER, suffixOf } from '../../../crdts/row-layout.ts';
import type { Value } from '../../../crdts/value.ts';
import type { ReadOptions } from '../../api/client/places.ts';
import type { ListedRow, RemoteRows, RowPageOptions } from '../../api/client/rows.ts';
import { share } from '../live/sharing.ts';
import type { Definition } from './definition.ts';
import type { Target } from './edits.ts';
import type { Placed } from './order.ts';
import { isSelected } from './query.ts';
import type { QueryPlan } from './query-plan.ts';
import { Readings } from './readings.ts';
import type { ValidRow } from './row-list.ts';
import {
  type AnyRow,
  type FieldValues,
  fieldValues,
  type Problem,
  RowReader,
  type StoredRow,
  warnOfProblem,
} from './rows.ts';
import { compareRaw } from './sorting.ts';

/** The readings of the rows that were read longest ago are forgotten beyond this number. */
const READINGS_ROWS_MAX = 10_000;

/** With these, the node's order of keys (UTF-8) can differ from a query's order of ids (UTF-16). */
const SORTS_DIFFERENTLY = /[^\0-\ud7ff]/;

export class RemoteTable {
  readonly #definition: Definition;
  readonly #prefix: string;
  /** The fields that decide what a row shows. Others, such as a document in the row, are not fetched. */
  readonly #fields: readonly string[];
  readonly #readings = new Readings();
  readonly #remembered = new Set<string>();
  readonly #reader: RowReader;
  #isQuiet = false;

  constructor(definition: Definition) {
    this.#definition = definition;
    this.#prefix = `${definition.name}/`;
    this.#fields = [ID, ORDER, ...Array.from(definition.columns.values(), ({ storedName }) => storedName)];
    this.#reader = new RowReader(definition, this.#readings);
  }

  keyOf(id: string): string {
    return this.#prefix + id;
  }

  /** Throws `PathTooLong`. */
  pathOf(id: string): Path {
    return typed(keyPrefix(this.keyOf(id)), 'map');
  }

  async get(rows: RemoteRows, id: string, options?: ReadOptions): Promise<AnyRow | undefined> {
    return this.#shown(await this.#fetch(rows, id, options))?.row;
  }

  /** Returns the row for an update, and whether it is stored, valid or not. */
  async target(rows: RemoteRows, id: string, options?: ReadOptions): Promise<Target & { readonly exists: boolean }> {
    const listed = await this.#fetch(rows, id, options);
    const map = this.pathOf(id);
    const fields = new Map(listed.fields.map((each) => [map + suffixOf(each.field, each.type), each]));
    const stored: Target['stored'] = {
      register: (path) => ({ value: fields.get(path)?.value, hasConflict: fields.get(path)?.hasConflict === true }),
      counter: (path) => Number(fields.get(path)?.value ?? 0),
      stock: (path) => Number(fields.get(path)?.value ?? 0),
      elements: (path) => ((fields.get(path)?.value ?? []) as readonly Value[]).map((each) => elementPath(path, each)),
    };
    const readings = this.#remembered.has(id) ? this.#readings : new Readings();
    return { id, map, stored, readings, exists: hasId(listed) };
  }

  /** Memory grows with the result, not with the collection. An order by id stops reading at the limit. */
  async query(rows: RemoteRows, plan: QueryPlan, options: ReadOptions = {}): Promise<ValidRow[]> {
    const { compare, limit, after, byId } = plan;
    let found: ValidRow[] = [];
    const range = byId === undefined ? {} : { reverse: byId === 'desc', limit: after ? 1_000 : Math.min(limit, 1_000) };
    for await (const page of limit === 0 ? [] : this.#pages(rows, { ...options, ...range, fields: this.#fields })) {
      for (const listed of page) {
        const stored = this.#shown(listed);
        if (isSelected(plan, stored, after)) found.push(stored);
      }
      if (found.length < limit) continue;
      found = found.sort(compare).slice(0, limit);
      if (byId !== undefined && !found.some(({ id }) => SORTS_DIFFERENTLY.test(id))) break;
    }
    return found.sort(compare);
  }

  /** Calls `visit` with each matching row. */
  async forEach(
    rows: RemoteRows,
    plan: QueryPlan,
    options: ReadOptions | undefined,
    visit: (row: ValidRow) => unknown,
  ): Promise<void> {
    for await (const page of this.#pages(rows, { ...options, fields: this.#fields }))
      for (const stored of page.map((listed) => this.#shown(listed)))
        if (isSelected(plan, stored, undefined)) visit(stored);
  }

  async problems(rows: RemoteRows, options: ReadOptions = {}): Promise<readonly Problem[]> {
    this.#isQuiet = true;
    const problems: Problem[] = [];
    for await (const page of this.#pages(rows, options)) {
      for (const listed of page) {
        // A map with too many fields may lack those of the schema.
        const id = this.#idOf(listed);
        const problem = this.#decode(listed.isTruncated ? await this.#fetch(rows, id, options) : listed)?.problem;
        if (problem !== undefined) problems.push(problem);
      }
    }
    return Object.freeze(problems.sort((a, b) => compareRaw(a.id, b.id)));
  }

  /** Returns all rows in the manual order. */
  async order(rows: RemoteRows, options: ReadOptions = {}): Promise<Placed[]> {
    const reader = new RowReader({ columns: new Map() });
    const placed: Placed[] = [];
    for await (const page of this.#pages(rows, { ...options, fields: [ID, ORDER] }))
      for (const listed of page.filter(hasId))
        placed.push(reader.decode(this.#idOf(listed), valuesOf(listed)) as StoredRow);
    return placed.sort((a, b) => compareRaw(a.position, b.position) || compareRaw(a.id, b.id));
  }

  async #fetch(rows: RemoteRows, id: string, options?: ReadOptions): Promise<ListedRow> {
    const key = this.keyOf(id);
    if (!isId(id)) return { key, fields: [] };
    return rows.whole(await rows.get(key, { ...options, fields: this.#fields }), options);
  }

  async *#pages(rows: RemoteRows, options: RowPageOptions): AsyncGenerator<ListedRow[]> {
    for await (const { items } of rows.pages(this.#prefix, { ...options, isShallow: true })) {
      const page: ListedRow[] = [];
      for (const item of items) {
        const isWhole = item.fields.every(({ value }) => value !== undefined);
        if (item.key !== this.#prefix) page.push(isWhole ? item : await rows.whole(item, options));
      }
      yield page;
    }
  }

  #idOf({ key }: ListedRow): string {
    return key.slice(this.#prefix.length);
  }

  /** Without `id`, the fields of the schema cannot tell an invalid row from leftovers. Neither is shown. */
  #shown(listed: ListedRow): StoredRow | undefined {
    const stored = hasId(listed) || listed.isDamaged ? this.#decode(listed) : undefined;
    if (stored?.problem !== undefined && !this.#isQuiet) {
      this.#isQuiet = true;
      warnOfProblem(this.#definition, stored.problem);
    }
    return stored;
  }

  #decode(listed: ListedRow): StoredRow | undefined {
    const id = this.#idOf(listed);
    if (listed.isDamaged) {
      const issues = [{ field: '', message: 'a record of this row is corrupt on the node' }];
      return { id, row: undefined, problem: { id, issues, stored: {} }, position: '' };
    }
    const stored = this.#reader.decode(id, valuesOf(listed));
    this.#remember(id);
    return stored === 'leftovers' ? undefined : share(undefined, stored);
  }

  #remember(id: string): void {
    this.#remembered.delete(id);
    if (this.#readings.has(id)) this.#remembered.add(id);
    if (this.#remembered.size <= READINGS_ROWS_MAX) return;
    const [oldest = ''] = this.#remembered;
    this.#remembered.delete(oldest);
    this.#readings.forget(oldest);
  }
}

const hasId = ({ fields }: ListedRow): boolean => fields.some(({ field, type }) => field === ID && type === 'register');

/** Only a field that no schema can name, such as a large nested map, still lacks its value. */
function valuesOf({ fields }: ListedRow): FieldValues {
  return fieldValues(new Map(fields.map(({ field, type, value = null }) => [suffixOf(field, type), value])), () => {
    const all = new Map<string, Value>();
    for (const { field, type, value = null } of fields) all.set(all.has(field) ? `${field} (${type})` : field, value);
    return Object.fromEntries(all);
  });
}
