/** What all users of one collection in one store share. Using a collection also starts those that it is related to. */
import type { FieldEdit } from '../../../crdts/rows/row-layout.ts';
import type { Hub } from '../live/hub.ts';
import { isCascading, parentIdOf } from '../../core/schema/row-state.ts';
import { WeakCache } from '../live/weak-cache.ts';
import type { Definition } from './schema/definition.ts';
import { noteInUse } from './in-use.ts';
import { Indexes } from './indexes/finder.ts';
import { ManualOrder } from './writing/order.ts';
import { KeptTitles } from './orphans/kept-titles.ts';
import { MovedRows } from './orphans/moved-rows.ts';
import { OrphanDocuments } from './orphans/orphan-documents.ts';
import { OrphanFiles } from './orphans/orphan-files.ts';
import { OrphanRows } from './orphans/orphan-rows.ts';
import { Orphans } from './orphans/orphans.ts';
import { parentsOf } from './relations/parents.ts';
import { writtenIn } from './relations/unique-groups.ts';
import { outlineOf } from './schema-description/outline.ts';
import { EditedRows } from './queries/edited-rows.ts';
import { Table } from './reading/table.ts';
import { UnsentMoves } from './orphans/unsent-moves.ts';
import { declareCollection, type RowDeleter } from '../live/row-keys.ts';
import { RETENTION_MS } from '../../core/schema/deleting.ts';
import { deleteRow, deleteSourceOf, editsOfRowDelete } from './writing/row-delete.ts';
import { checkReturnedRow } from './relations/constraints.ts';

export interface Parts {
  readonly table: Table;
  readonly indexes: Indexes;
  readonly order: ManualOrder;
  readonly moves: UnsentMoves;
  readonly titles: KeptTitles;
  readonly edited: EditedRows;
  /** The live values, so that asking twice gives the same one. */
  readonly values: WeakCache<object>;
  /** What has to live as long as the collection. */
  readonly held: object[];
  /** Returns those of another collection in the same store. */
  readonly of: (definition: Definition) => Parts;
}

const all = new WeakMap<Hub, WeakMap<Definition, Parts>>();

export function partsOf(hub: Hub, definition: Definition): Parts {
  if (!all.has(hub)) all.set(hub, new WeakMap());
  const known = all.get(hub)!.get(definition);
  if (known !== undefined) return known;
  const table = new Table(hub, definition);
  const indexes = new Indexes(table);
  const isPurgedWithParent = definition.references.some(isCascading);
  const moved =
    hub.source.isLeaf && isPurgedWithParent ? new MovedRows(table, (each) => partsOf(hub, each)) : undefined;
  const [order, moves] = [new ManualOrder(table, indexes), new UnsentMoves(table, (id) => moved?.keep(id))];
  const parts: Parts = {
    table,
    indexes,
    order,
    moves,
    titles: new KeptTitles(table),
    edited: new EditedRows(table),
    values: new WeakCache(),
    held: [],
    of: (each) => partsOf(hub, each),
  };
  all.get(hub)!.set(definition, parts);
  for (const reference of definition.references) {
    const lookup = indexes.lookupOf(reference.column);
    parts.held.push(parentsOf(hub).add({ reference, childrenOf: (ids) => lookup.idsWith(ids) }));
    parts.held.push(partsOf(hub, reference.parent));
  }
  for (const { child } of definition.referrers) parts.held.push(partsOf(hub, child));
  if (isPurgedWithParent) parts.held.push(new Orphans(table, new OrphanRows(table)));
  if (definition.files.length > 0) parts.held.push(new Orphans(table, new OrphanFiles(table)));
  if (definition.documents.length > 0) parts.held.push(new Orphans(table, new OrphanDocuments(table)));
  hub.source.shared.trash?.use({ description: outlineOf(definition) });
  noteInUse(hub, definition);
  declareCollection(hub.source, definition.name, () => deleterOf(partsOf(hub, definition)));
  hub.source.shared.declareRows(definition.name, (host, id) => {
    parts.titles.keep(id);
    return deleteRow(host, parts, id);
  });
  return parts;
}

const deleterOf = (parts: Parts): RowDeleter => ({
  editsOfDelete: (id, records) => editsOfRowDelete(parts, id, records),
  records: deleteSourceOf(parts.table.hub.source),
  retentionMs: parts.table.definition.trash?.retentionMs ?? RETENTION_MS,
  checkReturned: (id, isRoot) => checkReturnedRow(parts, id, isRoot),
});

/** Call before a write to the row `id`. Keeps its title, and those of the rows that it refers to, or will after `edits`. */
export function keepTitles({ table, titles }: Parts, id: string, edits: readonly FieldEdit[] = []): void {
  const { definition, hub } = table;
  if (!hub.source.isLeaf) return;
  titles.keep(id);
  for (const reference of definition.references) {
    if (reference.parent.title === undefined) continue;
    const parent = writtenIn(edits, reference.column)?.value ?? parentIdOf(parentsOf(hub).records, reference, id);
    if (typeof parent === 'string') partsOf(hub, reference.parent).titles.keep(parent);
  }
}
