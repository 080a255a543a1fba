/** Names the rows that a change which was not saved concerns, finds the missing row that has caused it, and makes the change again. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import { keyPrefix } from '../../../crdts/encoding/path.ts';
import { areRestorable, deletionsHiding } from '../../core/schema/deleting.ts';
import type { Table } from '../collections/reading/table.ts';
import { hasLiveEntry } from '../../../crdts/records/record.ts';
import { ID, ID_SUFFIX } from '../../../crdts/rows/row-layout.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import type { Write } from '../../runtime/node/write.ts';
import { localCollection } from '../collections/collection.ts';
import { partsOf } from '../collections/parts.ts';
import { keyOfQuery } from '../collections/queries/query-key.ts';
import { isOrphan } from '../collections/reading/rows.ts';
import { parentsOf } from '../collections/relations/parents.ts';
import { isOrphanReason, PURGED_REASON } from '../collections/relations/relations.ts';
import type { Definition } from '../collections/schema/definition.ts';
import type { Schema } from '../collections/schema/schema.ts';
import { invalidRow } from '../collections/writing/edits.ts';
import { type Hub, hubOf } from '../live/hub.ts';
import { type Live, LiveValue } from '../live/live.ts';
import { share } from '../live/sharing.ts';
import { isCascading, parentIdOf } from '../../core/schema/row-state.ts';
import { declaredIn, type UnsavedRow } from './describe.ts';
import { Erased } from './erased-rows.ts';
import { describeWithheld, withheldWrites } from './withheld.ts';
import { lacksRow, type StoredRefusal } from '../../core/cluster/notices.ts';

/** A row as its user knows it. */
export interface NamedRow extends Pick<UnsavedRow, 'collection' | 'id'> {
  /** The value of the collection's `title` field. Undefined without that option, and for a missing row whose title was not kept. */
  readonly title: string | undefined;
  /** The parent of a `hidden` row is missing. A `deleted` one may be in the trash. The insert of an `unsaved` row was refused or withheld. */
  readonly state: 'shown' | 'hidden' | 'deleted' | 'unsaved';
}

export interface RowExplanation {
  readonly row: NamedRow;
  /** The rows that the change's values refer to, by field. */
  readonly references: { readonly [field: string]: NamedRow };
  /**
   * The row for whose lack the change was not saved: `row` itself, or a parent. It may have returned since. Undefined for any
   * other reason.
   */
  readonly cause: NamedRow | undefined;
  /** True if `saveAgain` can repeat the change. It needs another value for each reference whose row is not shown. */
  readonly canSaveAgain: boolean;
}

/**
 * Returns a live explanation of an element of `rows`. `reason` is that of its action. It is safe to call in a render. Throws
 * `InvalidOption`.
 */
export function explainRow(
  store: AppStore<Write>,
  collections: Schema | readonly (Schema | Definition)[],
  change: UnsavedRow,
  reason = '',
): Live<RowExplanation> {
  const hub = hubOf(store);
  const definition = definitionOf(collections, change);
  return partsOf(hub, definition).values.get(`explained ${keyOfQuery([change, reason])}`, () => {
    let value: RowExplanation | undefined;
    return new LiveValue(
      () => (value = share(value, explanationOf(hub, definition, change, reason))),
      (wake) => {
        const stops = [hub.source.onStep(wake), hub.source.shared.refusals.subscribe(wake)];
        return () => stops.forEach((stop) => stop());
      },
    );
  });
}

/**
 * Makes the change again, as a new write that members validate anew. `values` replace some of its values, such as a reference to
 * a deleted row. It does not dismiss the item. Throws `InvalidOption` unless `canSaveAgain`, and the errors of the collection's write.
 *
 * For a row whose action has `erased`, it writes all of that, and dismisses the other items that the copy includes. It throws `RowExists` while the purge still reserves an id.
 */
export function saveAgain(
  store: AppStore<Write>,
  collections: Schema | readonly (Schema | Definition)[],
  change: UnsavedRow,
  values: UnsavedRow['values'] = {},
): Write {
  const definition = definitionOf(collections, change);
  const { table } = partsOf(hubOf(store), definition);
  const { id, kind } = change;
  const isStored = table.exists(id);
  const erased = isStored ? undefined : Erased.of(table.hub, definition, change);
  if (erased !== undefined) {
    // `erased` is this device's copy of the purged row (erased-rows.ts). The copy was made after the change, so it has
    // the change's other values, and has counted its additions. Only the references are taken from the change.
    const names = definition.references.map(({ column }) => column.name);
    const references = names.filter((name) => kind === 'insert' || name in change.values);
    return erased.save(store, {
      ...Object.fromEntries(references.map((name) => [name, change.values[name]])),
      ...values,
    });
  }
  if (kind === 'move' || (kind !== 'insert' && !isStored && !isForTrash(table, change))) {
    const why = kind === 'move' ? 'its place was not kept' : 'the row is deleted';
    throw new HearsayError('InvalidOption', `The ${kind} of ${definition.name}/${id} cannot be repeated: ${why}.`);
  }
  const rows = localCollection(store, definition);
  if (kind !== 'insert' && kind !== 'update') return rows[kind](id);
  const all = { ...change.values, ...values };
  // An orphan has its reference already, so `update` would write nothing and succeed.
  for (const { column } of definition.references) {
    const parent = all[column.name];
    if (typeof parent === 'string' && table.isMissing(column, parent))
      throw invalidRow(definition, [{ field: column.name, message: `there is no row with the id ${parent}` }]);
  }
  // A listed orphan has its values already, and its counters must not be added to twice.
  const isListed = table.hub.source.shared
    .localState('orphan')
    .all()
    .some(({ key }) => key === `${definition.name}/${id}`);
  if (kind === 'update') return rows.update(id, isListed ? withoutAdditions(definition, all) : all);
  if (isBeingRemoved(table.hub, definition, id))
    throw new HearsayError('InvalidOption', `The refusal of ${definition.name}/${id} is still arriving. Try again.`);
  // An orphan has its values already, and its stock must not be added twice. Any other row with this id is somebody else's.
  const stored = isStored ? table.get(id) : undefined;
  return stored !== undefined && isOrphan(stored) ? rows.update(id, values) : rows.insert({ ...all, id });
}

const withoutAdditions = ({ columns }: Definition, values: UnsavedRow['values']): UnsavedRow['values'] =>
  Object.fromEntries(Object.entries(values).filter(([name]) => columns.get(name)?.type !== 'counter'));

/** Whether the change is a restore or a purge that the row in the trash allows. */
function isForTrash(table: Table, { id, kind }: UnsavedRow): boolean {
  if ((kind !== 'restore' && kind !== 'purge') || !table.canHave(id)) return false;
  const deletions = deletionsHiding(table.hub.source, keyPrefix(`${table.definition.name}/${id}`));
  return kind === 'restore' ? areRestorable(deletions) : deletions.some(({ parent }) => parent === undefined);
}

/**
 * True while live values still show a refused row that the store has removed (../live/consistent-view.ts). It would pass for
 * an orphan, and members would refuse its update.
 */
function isBeingRemoved(hub: Hub, definition: Definition, id: string): boolean {
  const { table } = partsOf(hub, definition);
  return table.exists(id) && !hasLiveEntry(hub.source.access.entries(table.pathOf(id) + ID_SUFFIX), Date.now());
}

function definitionOf(collections: Schema | readonly (Schema | Definition)[], change: UnsavedRow): Definition {
  const found = declaredIn(collections).definitions.find(({ name }) => name === change?.collection);
  if (found !== undefined) return change.prefix === '' ? found : found.under(change.prefix);
  throw new HearsayError('InvalidOption', 'Pass an element of `rows`, with the collections that have described it.');
}

const byReason = new WeakMap<readonly StoredRefusal[], ReadonlyMap<string, StoredRefusal>>();

/** `explainRow` gets only the reason of an action. Returns undefined once no item has that reason. */
function listedWith(hub: Hub, reason: string): StoredRefusal | undefined {
  const { list } = hub.source.shared.refusals;
  if (!byReason.has(list)) byReason.set(list, new Map(list.map((each) => [each.reason, each])));
  return byReason.get(list)!.get(reason);
}

function explanationOf(hub: Hub, definition: Definition, change: UnsavedRow, reason: string): RowExplanation {
  const { id, kind, values } = change;
  const stored = nameOf(hub, definition, id);
  const entered = definition.title === undefined ? undefined : values[definition.title];
  const isEntered = typeof entered === 'string' && entered !== '' && (kind === 'insert' || stored.title === undefined);
  const row = { ...stored, collection: change.collection, title: isEntered ? entered : stored.title };
  const references: Record<string, NamedRow> = {};
  const parents: NamedRow[] = [];
  for (const reference of definition.references) {
    const given = values[reference.column.name];
    const parentId = typeof given === 'string' ? given : parentIdOf(parentsOf(hub).records, reference, id);
    if (parentId === undefined) continue;
    const named = nameOf(hub, reference.parent, parentId);
    const parent = { ...named, collection: named.collection.slice(change.prefix.length) };
    if (parentId === given) references[reference.column.name] = parent;
    if (isCascading(reference)) parents.push(parent);
  }
  const isGone = row.state === 'deleted' || row.state === 'unsaved';
  const canReturn = row.state === 'deleted' && Erased.of(hub, definition, change)?.isReserved === false;
  const missing = parents.length === 1 ? parents[0] : parents.find(({ state }) => state !== 'shown');
  const isOwnCause = lacksRow(listedWith(hub, reason) ?? { reason }) || (reason === PURGED_REASON && isGone);
  return {
    row,
    references,
    cause: isOwnCause ? row : isOrphanReason(reason) ? missing : undefined,
    canSaveAgain:
      kind === 'insert'
        ? row.state !== 'shown' && !(row.state === 'hidden' && isBeingRemoved(hub, definition, id))
        : canReturn ||
          isForTrash(partsOf(hub, definition).table, change) ||
          (kind !== 'move' && !isGone && reason !== PURGED_REASON),
  };
}

function nameOf(hub: Hub, definition: Definition, id: string): NamedRow {
  const { table, titles } = partsOf(hub, definition);
  const name = { collection: definition.name, id, title: titles.of(id) };
  if (table.canHave(id) && table.exists(id))
    return { ...name, state: parentsOf(hub).isMissing(definition, id) ? 'hidden' : 'shown' };
  const isUnsaved = hub.source.shared.refusals.list.some(
    ({ key, fields, value }) => key === `${definition.name}/${id}` && fields[0] === ID && value.length > 0,
  );
  if (isUnsaved) return { ...name, state: 'unsaved' };
  const withheld = withheldWrites(hub.source.store)
    .get()
    .filter(({ key }) => key === `${definition.name}/${id}`);
  const [row] = describeWithheld(withheld, [definition]).rows;
  if (row?.kind !== 'insert') return { ...name, state: 'deleted' };
  const entered = definition.title === undefined ? undefined : row.values[definition.title];
  return { ...name, title: typeof entered === 'string' ? entered : name.title, state: 'unsaved' };
}
