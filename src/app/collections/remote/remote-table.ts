/**
 * Reads the rows of one collection over HTTP. It has no cache, so every call sees what the node has then.
 *
 * A query reads the rows that the node's indexes propose, or else all rows. Either way it decodes and tests them here, so the result is the same.
 */
import { elementPath, type Path } from '../../../../crdts/encoding/path.ts';
import { ID, isId, ORDER, suffixOf, TRASHED } from '../../../../crdts/rows/row-layout.ts';
import { addToGroup } from '../../../../crdts/ordered/groups.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import { share } from '../../live/sharing.ts';
import { withOwnSignal } from '../../../platform/system/abort.ts';
import type { Definition, Reference } from '../schema/definition.ts';
import { type FieldValues, fieldValues } from '../reading/field-values.ts';
import { fieldsReadFor, type Target, withCleared } from '../writing/edits.ts';
import { type Found, RemoteFinder, type RemotePlan } from '../indexes/remote-finder.ts';
import type { Origin } from '../writing/whole-rows.ts';
import { lastPlan, type Placed } from '../writing/order.ts';
import { isSelected } from '../queries/query.ts';
import { listedIds, planOf, type QueryPlan } from '../queries/query-plan.ts';
import { noteMutableParts } from '../reading/mutable-parts.ts';
import { Origins } from '../reading/origins.ts';
import { Readings } from '../reading/readings.ts';
import { canHave, mapOf } from '../relations/relations.ts';
import { FetchedRows, hasId, missingParents, type ParentTests, storedParent } from './remote-parents.ts';
import { snapshotOfRow } from './snapshot.ts';
import { rowOfValues, type ValidRow } from '../queries/row-list.ts';
import {
  type AnyRow,
  ORPHANED,
  type Problem,
  RowReader,
  type StoredRow,
  type TrashedRow,
  warnOfProblem,
} from '../reading/rows.ts';
import { compareRaw } from '../queries/sorting.ts';
import type { ReadOptions, ListedRow, RemoteRows, RowPageOptions } from '../../../api/client/index.ts';
import { RETENTION_MS } from '../../../core/schema/deleting.ts';

/** The readings (readings.ts) and versions (origins.ts) of the rows that were read longest ago are forgotten beyond this number. */
const READINGS_ROWS_MAX = 10_000;

/** With these, the node's order of keys (UTF-8) can differ from a query's order of ids (UTF-16). */
const SORTS_DIFFERENTLY = /[^\0-\ud7ff]/;

/** The rows that a count or sum holds at once. */
const PAGE_ROWS = 1_000;

const POSITIONS = new RowReader({ columns: new Map() });

const NONE_MISSING: ParentTests = { isMissing: () => false, isInTrash: () => false };

const totalLimitOf = ({ limit, per }: RemotePlan): number => (per === undefined ? limit : Number.POSITIVE_INFINITY);

export class RemoteTable {
  readonly #definition: Definition;
  readonly #shape: Pick<Definition, 'columns' | 'trash'>;
  readonly #prefix: string;
  /** The fields that decide what a row shows. Others, such as a document in the row, are not fetched. */
  readonly #fields: readonly string[];
  readonly #readings = new Readings();
  /** The version that was read last of each remembered row, the latest last. */
  readonly #remembered = new Map<string, AnyRow | undefined>();
  readonly origins: Origins;
  readonly #finder: RemoteFinder;
  readonly #shows: 'shown' | 'stored';
  #isQuiet = false;

  /** With 'stored', it also returns orphans and the rows that a trash hides, and references as they are stored. */
  constructor(definition: Definition, shows: 'shown' | 'stored' = 'shown') {
    const { columns } = definition;
    this.#shows = shows;
    this.origins = new Origins(definition);
    this.#definition = definition;
    this.#shape = { columns, trash: definition.trash };
    this.#prefix = `${definition.name}/`;
    const storedNames = Array.from(columns.values(), ({ storedName }) => storedName);
    // Without its mark, a trashed row decodes like any other.
    const marks = definition.trash !== undefined && shows === 'shown' ? [TRASHED] : [];
    this.#fields = [ID, ORDER, ...marks, ...storedNames];
    this.#finder = new RemoteFinder(definition, shows === 'stored');
  }

  keyOf(id: string): string {
    return this.#prefix + id;
  }

  /** Throws `PathTooLong`. */
  pathOf(id: string): Path {
    return mapOf(this.#definition, id);
  }

  async get(rows: RemoteRows, id: string, options?: ReadOptions): Promise<AnyRow | undefined> {
    const [stored] = await this.#shown(rows, [await this.#fetch(rows, id, options)], options);
    return stored?.row;
  }

  /** Call with the rows that the app gets. Of a large result, only the first are remembered. */
  noteShown(rows: readonly (AnyRow | undefined)[]): void {
    for (const row of rows.slice(0, PAGE_ROWS)) {
      if (row === undefined) continue;
      this.origins.noteVersion(row.id, row);
      noteMutableParts(row);
      this.#remember(row.id, snapshotOfRow(row));
    }
  }

  /** See `Origins.originOf`. */
  originOf(id: string, values: object): Origin | undefined {
    const row = this.#remembered.get(id);
    return this.origins.originOf(id, values, () => row && { row, mayBeStale: true });
  }

  /** Returns those of the rows that exist and may be read. */
  async several(rows: RemoteRows, ids: readonly unknown[], options: ReadOptions): Promise<AnyRow[]> {
    return (await this.#several(rows, ids, options)).flatMap(({ row }) => row ?? []);
  }

  /** True if the row is in the trash, or a row that it cascades from is. */
  async isHidden(rows: RemoteRows, id: string, options: ReadOptions): Promise<boolean> {
    return (await this.#several(rows, [id], options))[0]?.isHidden === true;
  }

  /** Returns the rows that a restore would show, in any order. The node reads the mark of every row. */
  async trashed(rows: RemoteRows, options: ReadOptions = {}): Promise<TrashedRow<AnyRow>[]> {
    const found: TrashedRow<AnyRow>[] = [];
    const shape = { ...this.#shape, trash: { retentionMs: RETENTION_MS } };
    const fields = [...this.#fields, TRASHED];
    for await (const page of this.#pages(rows, { ...withOwnSignal(options), fields, isTrashed: true }))
      for (const { trashed } of await this.#decoded(rows, page, options, shape))
        if (trashed !== undefined) found.push(trashed);
    return found;
  }

  /** Returns the row for an update, and whether it is stored, valid or not. With `changes`, it serves only those. */
  async target(
    rows: RemoteRows,
    id: string,
    options?: ReadOptions,
    changes?: object,
  ): Promise<Target & { readonly exists: boolean }> {
    const listed = await this.#fetch(rows, id, options, changes && [ID, ...fieldsReadFor(this.#definition, changes)]);
    const map = this.pathOf(id);
    const fields = new Map(listed.fields.map((each) => [map + suffixOf(each.field, each.type), each]));
    const stored: Target['stored'] = {
      register: (path) => ({ value: fields.get(path)?.value, hasConflict: fields.get(path)?.hasConflict === true }),
      counter: (path) => Number(fields.get(path)?.value ?? 0),
      stock: (path) => Number(fields.get(path)?.value ?? 0),
      // A named element counts as stored. The node skips the removal of one that is not.
      elements: (path, among) =>
        changes !== undefined && among !== undefined
          ? [...among]
          : ((fields.get(path)?.value ?? []) as readonly Value[]).map((each) => elementPath(path, each)),
    };
    const readings = this.#remembered.has(id) ? this.#readings : new Readings();
    const { isMissing } = await this.#missingFor(rows, [listed], options);
    return { id, map, stored: withCleared(stored, this.#definition, map, isMissing), readings, exists: hasId(listed) };
  }

  /** Memory grows with the result, not with the collection. Without an index, only an order by id stops reading at the limit. */
  async query(rows: RemoteRows, plan: RemotePlan, options: ReadOptions = {}): Promise<ValidRow[]> {
    const { compare, after, byId } = plan;
    const limit = totalLimitOf(plan);
    const indexed = plan.limit === 0 ? [] : await this.#queryIndex(rows, plan, options);
    if (indexed !== undefined) return indexed;
    let found: ValidRow[] = [];
    const range = byId === undefined ? {} : { reverse: byId === 'desc', limit: after ? 1_000 : Math.min(limit, 1_000) };
    for await (const page of this.#pages(rows, { ...withOwnSignal(options), ...range, fields: this.#fields })) {
      for (const stored of await this.#shown(rows, page, options))
        if (isSelected(plan, stored, after)) found.push(stored);
      if (found.length < limit) continue;
      found = found.sort(compare).slice(0, limit);
      if (byId !== undefined && !found.some(({ id }) => SORTS_DIFFERENTLY.test(id))) break;
    }
    return found.sort(compare);
  }

  /** Returns undefined if the caller has to read all rows. */
  async #queryIndex(rows: RemoteRows, plan: RemotePlan, options: ReadOptions): Promise<ValidRow[] | undefined> {
    const { compare, limit, after, per } = plan;
    const groupOf = ({ row }: ValidRow): unknown => per && row[per];
    const asked = new Set<string>();
    const selected: ValidRow[] = [];
    for (let count = limit; ; count *= 4) {
      const found = await this.#find(rows, plan, 'rows', count, options);
      if (found === undefined) return undefined;
      const ids = found.ids.filter((id) => asked.size < asked.add(id).size);
      for (const stored of await this.#several(rows, ids, options))
        if (isSelected(plan, stored, after)) selected.push(stored);
      const groups = new Map<unknown, ValidRow[]>();
      for (const row of selected.sort(compare)) addToGroup(groups, groupOf(row), row);
      // A row may have moved beyond `last` since its entry was read. Rows that were not read may then precede it.
      const isFull = (last: ValidRow): boolean => {
        const row = groups.get(groupOf(last))?.[limit - 1];
        return row !== undefined && compare(row, last) <= 0;
      };
      if ((found.lasts ?? []).every(isFull)) return selected.slice(0, totalLimitOf(plan));
    }
  }

  async #find(
    rows: RemoteRows,
    plan: QueryPlan,
    wanted: 'rows' | 'ids',
    count: number,
    options: ReadOptions,
  ): Promise<Found | undefined> {
    const ids = listedIds(plan);
    if (ids === undefined) return this.#finder.find(rows, plan, wanted, count, options);
    // This fails like any other query if the collection may not be read.
    await rows.pages(this.#prefix, { ...withOwnSignal(options), limit: 1, fields: [ID] }).next();
    return { ids: ids.filter((id) => canHave(this.#definition, id)), matches: [] };
  }

  /** Calls `visit` with each matching row. That has at least its id and the fields of the plan's conditions. */
  async forEach(
    rows: RemoteRows,
    plan: QueryPlan,
    options: ReadOptions = {},
    visit: (row: ValidRow) => unknown,
  ): Promise<void> {
    const visitAll = (page: readonly StoredRow[]): void => {
      for (const stored of page) if (isSelected(plan, stored, undefined)) visit(stored);
    };
    const found = await this.#find(rows, plan, 'ids', Number.POSITIVE_INFINITY, options);
    if (found === undefined) {
      for await (const page of this.#pages(rows, { ...withOwnSignal(options), fields: this.#fields }))
        visitAll(await this.#shown(rows, page, options));
      return;
    }
    const { isMissing } = await this.#missing(
      rows,
      ({ column }) => found.matches.map(({ row }) => row[column.name]),
      options,
    );
    const ids = [...new Set(found.ids)];
    for (const match of found.matches) {
      if (this.#definition.references.some(({ column }) => isMissing(column, match.row[column.name] as string)))
        ids.push(match.id);
      else visit(match);
    }
    for (let at = 0; at < ids.length; at += PAGE_ROWS)
      visitAll(await this.#several(rows, ids.slice(at, at + PAGE_ROWS), options));
  }

  async problems(rows: RemoteRows, options: ReadOptions = {}): Promise<readonly Problem[]> {
    this.#isQuiet = true;
    const problems: Problem[] = [];
    for await (const page of this.#pages(rows, options)) {
      // A map with too many fields may lack those of the schema.
      for (const [at, listed] of page.entries())
        if (listed.isTruncated) page[at] = await this.#fetch(rows, this.#idOf(listed), options);
      for (const { problem } of await this.#decoded(rows, page, options))
        if (problem !== undefined) problems.push(problem);
    }
    return Object.freeze(problems.sort((a, b) => compareRaw(a.id, b.id)));
  }

  /**
   * Returns a part of the manual order that is enough to place a row after `after`: that row, those that follow up to the next
   * position, and the first row there.
   */
  async order(rows: RemoteRows, after: string | null | undefined, options: ReadOptions = {}): Promise<Placed[]> {
    const table = new RemoteTable(this.#definition, 'stored');
    table.#isQuiet = true;
    const plan = planOf(this.#definition, { limit: 1 });
    if (after === undefined)
      return (await table.#queryIndex(rows, lastPlan(plan), options)) ?? this.#wholeOrder(rows, options);
    const listed = after === null ? undefined : await this.#fetch(rows, after, options);
    if (listed !== undefined && !hasId(listed)) return [];
    const left = listed === undefined ? [] : [this.#placed(listed)];
    const { id = '', position = '' } = left[0] ?? {};
    for (let limit = 1; ; limit *= 16) {
      const next = await table.#queryIndex(
        rows,
        { ...plan, limit, after: rowOfValues(plan.sorts!, [position, id]) },
        options,
      );
      if (next === undefined) return this.#wholeOrder(rows, options);
      if (next.length < limit || next.at(-1)!.position > position) return [...left, ...next];
    }
  }

  #placed(listed: ListedRow): Placed {
    return POSITIONS.decode(this.#idOf(listed), valuesOf(listed)) as StoredRow;
  }

  async #wholeOrder(rows: RemoteRows, options: ReadOptions): Promise<Placed[]> {
    const placed: Placed[] = [];
    for await (const page of this.#pages(rows, { ...withOwnSignal(options), fields: [ID, ORDER] }))
      for (const listed of page.filter(hasId)) placed.push(this.#placed(listed));
    return placed.sort((a, b) => compareRaw(a.position, b.position) || compareRaw(a.id, b.id));
  }

  async #fetch(rows: RemoteRows, id: string, options?: ReadOptions, fields = this.#fields): Promise<ListedRow> {
    const key = this.keyOf(id);
    if (!isId(id)) return { key, fields: [] };
    return rows.whole(await rows.get(key, { ...withOwnSignal(options), fields }), options);
  }

  async #several(rows: RemoteRows, ids: readonly unknown[], options: ReadOptions): Promise<StoredRow[]> {
    const keys = [...new Set(ids)].filter((id) => canHave(this.#definition, id)).map((id) => this.keyOf(id));
    const page: ListedRow[] = [];
    for (const item of await rows.several(keys, { ...withOwnSignal(options), fields: this.#fields }))
      if (item !== undefined) page.push(await rows.whole(item, options));
    return this.#shown(rows, page, options);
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
  async #shown(rows: RemoteRows, page: readonly ListedRow[], options: ReadOptions | undefined): Promise<StoredRow[]> {
    const found = await this.#decoded(
      rows,
      page.filter((listed) => hasId(listed) || listed.isDamaged),
      options,
    );
    const invalid = found.find(({ problem }) => problem?.issues.some(({ message }) => message !== ORPHANED));
    if (invalid !== undefined && !this.#isQuiet) {
      this.#isQuiet = true;
      warnOfProblem(this.#definition, invalid.problem!);
    }
    return found;
  }

  async #decoded(
    rows: RemoteRows,
    page: readonly ListedRow[],
    options: ReadOptions | undefined,
    shape = this.#shape,
  ): Promise<StoredRow[]> {
    const { isMissing, isInTrash } = await this.#missingFor(rows, page, options);
    const reader = new RowReader(shape, this.#readings, isMissing, isInTrash);
    return page.flatMap((listed) => this.#decode(reader, listed) ?? []);
  }

  #missingFor(rows: RemoteRows, page: readonly ListedRow[], options: ReadOptions | undefined): Promise<ParentTests> {
    return this.#missing(rows, (reference) => page.map((listed) => storedParent(listed, reference)), options);
  }

  async #missing(
    rows: RemoteRows,
    idsOf: (reference: Reference) => unknown[],
    options: ReadOptions | undefined,
  ): Promise<ParentTests> {
    if (this.#shows === 'stored') return NONE_MISSING;
    return missingParents(new FetchedRows(rows, options), this.#definition, idsOf);
  }

  #decode(reader: RowReader, listed: ListedRow): StoredRow | undefined {
    const id = this.#idOf(listed);
    if (listed.isDamaged) {
      const issues = [{ field: '', message: 'a record of this row is corrupt on the node' }];
      return { id, row: undefined, problem: { id, issues, stored: {} }, position: '' };
    }
    const stored = reader.decode(id, valuesOf(listed));
    this.#remember(id);
    return stored === 'leftovers' ? undefined : share(undefined, stored);
  }

  #remember(id: string, row?: AnyRow): void {
    this.origins.noteRead(id);
    this.#remembered.delete(id);
    if (row !== undefined || this.#readings.has(id)) this.#remembered.set(id, row);
    if (this.#remembered.size <= READINGS_ROWS_MAX) return;
    const [oldest = ''] = this.#remembered.keys();
    this.#remembered.delete(oldest);
    this.#readings.forget(oldest);
  }
}

/** Only a field that no schema can name, such as a large nested map, still lacks its value. */
function valuesOf({ fields }: ListedRow): FieldValues {
  return fieldValues(new Map(fields.map(({ field, type, value = null }) => [suffixOf(field, type), value])), () => {
    const all = new Map<string, Value>();
    for (const { field, type, value = null } of fields) all.set(all.has(field) ? `${field} (${type})` : field, value);
    return Object.fromEntries(all);
  });
}
