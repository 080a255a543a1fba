/**
 * Lists as unsaved a row that a purge has erased after this device had moved it out (src/app/collections/orphans/moved-rows.ts), and
 * writes it again.
 *
 * A *move* changes a row's cascading reference to another parent. The *copy* is what the device kept of the row and its
 * children at the move (moved-copies.ts). A *return* writes the rows again from that copy. The copy stays until
 * members have validated the return. A refused return is listed as the row's insert, and comes with the copy again.
 *
 * Rows are inserted through their collections. Documents and files return as in an undo: the same chunks are written again, and
 * `hearsay/files` then checks that each file has contents (src/app/live/written-back.ts).
 */
import { fieldPrefix, keyPrefix, type Path, typed } from '../../../crdts/encoding/path.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import { ofKind } from '../../../crdts/records/record.ts';
import { replaceChunks } from '../../../crdts/types/chunks.ts';
import { addValue, encodeValue } from '../../../crdts/types/register.ts';
import { toByteString } from '../../../crdts/encoding/bytes.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import {
  type BatchRefusal,
  type RefusedRecord,
  timeOf,
  lacksRow,
  ORPHAN_DOCUMENT_REASON,
} from '../../core/cluster/notices.ts';
import type { Write } from '../../runtime/node/write.ts';
import { localCollection } from '../collections/collection.ts';
import { partsOf } from '../collections/parts.ts';
import { parentsOf } from '../collections/relations/parents.ts';
import type { Definition, Reference } from '../collections/schema/definition.ts';
import { checkIdIsFree } from '../collections/writing/trash.ts';
import type { Hub } from '../live/hub.ts';
import { deletionsHiding } from '../../core/schema/deleting.ts';
import { isCascading, isPurged } from '../../core/schema/row-state.ts';
import { noteWrittenBack } from '../live/written-back.ts';
import { savedByCopy } from './saved-by-copy.ts';
import { type Declared, describe, type Unsaved, type UnsavedRow, writeOf } from './describe.ts';
import { copiesIn, type Copy, erasedIn, filesIn, isReturned, storedCopy } from '../local/moved-copies.ts';
import { accessOf, type SpaceAccess, type SharedSpace } from '../../api/access/contract.ts';

/** The rows of a move that has met a purge, as they were at the move. `rows` are inserts, parents first. */
export interface ErasedRows extends Unsaved {
  /** False if the device has kept only a part, or nothing, because of a limit. */
  readonly isComplete: boolean;
}

/** The rows of one batch, if all of them do not fit one. */
const BATCH_ROWS = 50;

const keyOf = ({ prefix, collection, id }: UnsavedRow): string => `${prefix}${collection}/${id}`;

const isMove = ({ references }: Definition, { kind, values }: UnsavedRow): boolean =>
  kind === 'update' && references.some((each) => isCascading(each) && each.column.name in values);

const isReturn = (shared: SharedSpace, row: UnsavedRow): boolean =>
  row.kind === 'insert' && isReturned(shared, keyOf(row));

/** Such a row needs no copy, because a restore brings it back. */
const isInTrash = (shared: SharedSpace, row: UnsavedRow): boolean =>
  shared.replica !== undefined &&
  deletionsHiding({ entries: (path) => shared.replica!.read(path).entries }, keyPrefix(keyOf(row))).length > 0;

/** Adds the copies of the action's erased moves and refused returns. The insert of a return stands for the rest of its copy. */
export function withErased(
  unsaved: Unsaved,
  refusal: BatchRefusal,
  declared: Declared,
  shared: SharedSpace,
): Unsaved & { readonly erased?: ErasedRows } {
  const definitionOf = (row: UnsavedRow): Definition =>
    declared.definitions.find(({ name }) => name === row.collection)!;
  const returns = unsaved.rows.filter((row) => isReturn(shared, row));
  const moves = lacksRow(refusal)
    ? unsaved.rows.filter((row) => isMove(definitionOf(row), row) && !isInTrash(shared, row))
    : [];
  if (moves.length + returns.length === 0) return unsaved;
  const erased = describeCopies([...moves, ...returns], declared, shared);
  const copied = new Set(
    returns.flatMap((row) => erasedIn(shared).get(keyOf(row))?.records ?? []).map(({ key }) => key),
  );
  return {
    rows: unsaved.rows.filter((row) => returns.includes(row) || !copied.has(keyOf(row))),
    documents: unsaved.documents.filter(({ key }) => !copied.has(key)),
    files: unsaved.files.filter(({ key }) => !copied.has(key)),
    writes: unsaved.writes,
    erased,
  };
}

function describeCopies(rows: readonly UnsavedRow[], declared: Declared, shared: SharedSpace): ErasedRows {
  const copies = rows.map((row) => erasedIn(shared).get(keyOf(row)));
  const records = copies.flatMap((copy) => copy?.records ?? []);
  // A row may be in the copy of its parent too.
  const distinct = new Map(
    records.map((each) => [JSON.stringify([each.key, each.fields, toByteString(each.element)]), each]),
  );
  const writes = Array.from(distinct.values(), (each) => ({
    ...writeOf(each),
    ...(each.type === 'document' && { value: true }),
  }));
  return { ...describe(writes, declared), isComplete: copies.every((copy) => copy?.isComplete) };
}

interface CopiedRow {
  readonly definition: Definition;
  readonly id: string;
  readonly values: UnsavedRow['values'];
}

/** What `saveAgain` writes for a move whose row is erased. */
export class Erased {
  readonly #hub: Hub;
  readonly #copy: Copy;
  /** The moved row comes first. */
  readonly #rows: readonly CopiedRow[];

  /** Returns undefined unless the change is a listed move or return with a copy. */
  static of(hub: Hub, definition: Definition, change: UnsavedRow): Erased | undefined {
    const { shared } = hub.source;
    const copy =
      (isMove(definition, change) && !isInTrash(shared, change)) || isReturn(shared, change)
        ? erasedIn(shared).get(keyOf(change))
        : undefined;
    return copy === undefined || copy.records.length === 0 ? undefined : new Erased(hub, definition, copy);
  }

  private constructor(hub: Hub, root: Definition, copy: Copy) {
    this.#hub = hub;
    this.#copy = copy;
    const definitions = new Set([root]);
    for (const { referrers } of definitions) for (const { child } of referrers) definitions.add(child);
    const byName = new Map(Array.from(definitions, (each) => [each.name, each]));
    const fields = copy.records.filter(({ type, fields }) => type !== 'document' && fields.length > 0);
    const { rows } = describe(fields.map(writeOf), { definitions: [...definitions], areas: [] });
    this.#rows = rows.map(({ collection, id, values }) => ({ definition: byName.get(collection)!, id, values }));
  }

  /** True while the purge reserves one of the ids. */
  get isReserved(): boolean {
    return this.#rows.some(({ definition, id }) => isPurged(parentsOf(this.#hub).records, definition, id));
  }

  /** `values` replace those of the moved row. Throws `RowExists` while `isReserved`, and the errors of an insert. */
  save(store: AppStore<Write>, values: UnsavedRow['values']): Write {
    const host = accessOf(store);
    const [root, ...children] = this.#rows as [CopiedRow, ...CopiedRow[]];
    // A child that the purge has missed shows again by itself.
    const rows = [{ ...root, values: { ...root.values, ...values } }, ...children.filter((row) => !this.#exists(row))];
    for (const { definition, id } of rows) checkIdIsFree(partsOf(this.#hub, definition).table, id);
    const ordered = this.#inOrder(rows);
    const steps = [
      ...ordered.map((row) => () => this.#insert(store, row)),
      ...ordered.map((row) => () => this.#refer(store, row)),
    ];
    const owners = [...ordered, ...children.filter((row) => this.#exists(row))];
    const prefixes = owners.map(({ definition, id }) => `${definition.name}/${id}/`);
    const isOwned = (key: string): boolean => prefixes.some((prefix) => key.startsWith(prefix));
    const contents = [this.#documentsWrite(host, isOwned), this.#filesWrite(host, isOwned)];
    const inBatch = (some: readonly (() => void)[]): Write => host.batch(() => some.forEach((step) => step()));
    const writeAll = (): Write => {
      try {
        return inBatch([...steps, ...contents]);
      } catch (error) {
        if (!hasCode(error, ['BatchTooLarge']) || this.#hub.source.isWriting) throw error;
        for (let at = 0; at < steps.length; at += BATCH_ROWS) void inBatch(steps.slice(at, at + BATCH_ROWS));
        return inBatch(contents);
      }
    };
    const refusals = host.shared.refusals;
    const keys = ordered.map(({ definition, id }) => `${definition.name}/${id}`);
    const saved = savedByCopy(refusals.list, this.#copy, root.definition, keys);
    // The copy is marked as returned first, so that the return is never durable without that mark. The write reports a
    // failure of either change.
    copiesIn(host.shared)
      .change([], [storedCopy(keys[0]!, this.#copy, true)])
      .catch(() => {});
    const write = writeAll();
    // An enclosing batch may yet fail.
    Promise.resolve(write)
      .then(() => (this.#exists(root) ? refusals.dismiss(saved) : undefined))
      .catch(() => {});
    return write;
  }

  #exists({ definition, id }: CopiedRow): boolean {
    return partsOf(this.#hub, definition).table.exists(id);
  }

  #missingIn({ definition, values }: CopiedRow): Reference[] {
    return definition.references.filter(({ column, parent }) => {
      const id = values[column.name];
      return typeof id === 'string' && parentsOf(this.#hub).isMissing(parent, id);
    });
  }

  /** Puts each child after all its parents. A child that also cascades from a deleted row outside the copy is left out. */
  #inOrder([root, ...children]: readonly CopiedRow[]): CopiedRow[] {
    const nameOf = ({ name }: Definition, id: unknown): string => `${name}/${id as string}`;
    const ordered = new Map([[nameOf(root!.definition, root!.id), root!]]);
    const stored = new Set(this.#rows.filter((row) => this.#exists(row)).map((row) => nameOf(row.definition, row.id)));
    for (let count = 0; count < ordered.size; ) {
      count = ordered.size;
      for (const row of children) {
        const awaited = this.#missingIn(row).filter(isCascading);
        const keys = awaited.map(({ parent, column }) => nameOf(parent, row.values[column.name]));
        if (keys.every((key) => ordered.has(key) || stored.has(key))) ordered.set(nameOf(row.definition, row.id), row);
      }
    }
    return [...ordered.values()];
  }

  /** A *clearing* reference (`onDelete: 'clear'`) stays empty if the row that it refers to is missing. */
  #insert(store: AppStore<Write>, row: CopiedRow): void {
    const values = { ...row.values };
    for (const each of this.#missingIn(row)) if (!isCascading(each)) delete values[each.column.name];
    void localCollection(store, row.definition).insert({ ...values, id: row.id });
  }

  /** Sets the clearing references to the rows that were inserted after this one. */
  #refer(store: AppStore<Write>, row: CopiedRow): void {
    const missing = this.#missingIn(row);
    const names = row.definition.references
      .filter((each) => !isCascading(each) && !missing.includes(each) && each.column.name in row.values)
      .map(({ column }) => column.name);
    const values = Object.fromEntries(names.map((name) => [name, row.values[name]]));
    if (names.length > 0) void localCollection(store, row.definition).update(row.id, values);
  }

  /**
   * It adds the edits that were made after the move and refused, because they build on the copy. A record's `slot` is
   * the name of its chunk field (crdts/documents/chunk-path.ts). A name with `:~` is that of a marker or a draft,
   * which is not added.
   */
  #documentsWrite(host: SpaceAccess, isOwned: (key: string) => boolean): () => void {
    const { records, atMs } = this.#copy;
    const isChunk = ({ type, value }: RefusedRecord): boolean => type === 'document' && value.length > 0;
    const keys = new Set([...new Set(records.filter(isChunk).map(({ key }) => key))].filter(isOwned));
    const later = host.shared.refusals.list.filter(
      ({ id, slot, reason }) => timeOf(id) >= atMs * 1_000 && !slot.includes(':~') && reason !== ORPHAN_DOCUMENT_REASON,
    );
    const chunks = [...records, ...later].filter((each) => isChunk(each) && each.slot !== '' && keys.has(each.key));
    const distinct = new Map(chunks.map((each) => [pathOfChunk(each) + toByteString(each.value), each]));
    // Chunks that are stored are written too. They may be a rescue that members have yet to refuse (document-rescue.ts).
    return () => {
      for (const chunk of distinct.values())
        void host.write([replaceChunks(pathOfChunk(chunk), new Set(), chunk.value)]);
    };
  }

  /** A key that has got another file since the move keeps that one. */
  #filesWrite(host: SpaceAccess, isOwned: (key: string) => boolean): () => void {
    const pathOf = (key: string): Path => typed(keyPrefix(key), 'register');
    const atMs = Date.now();
    const files = filesIn(this.#copy)
      .filter(({ key }) => isOwned(key) && ofKind(host.entries(pathOf(key)), 'live').length === 0)
      .map((file) => ({ ...file, atMs }));
    noteWrittenBack(this.#hub.source.store, files);
    return () => {
      // The times keep the winner of a conflict.
      for (const [at, { key, description }] of files.entries()) {
        const origin = { time: (atMs - (files.length - at)) * 1_000 };
        void host.write([{ ...addValue(pathOf(key), encodeValue({ ...description }), 0), origin }]);
      }
    };
  }
}

const pathOfChunk = ({ key, fields, slot }: RefusedRecord): Path =>
  typed(
    [...fields, slot].reduce((prefix, field) => fieldPrefix(typed(prefix, 'map'), field), keyPrefix(key)),
    'register',
  );
