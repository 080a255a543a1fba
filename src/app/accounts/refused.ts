/** The writes of this leaf that members have refused, as live values: by action, and by record. */
import { addToGroup } from '../../../crdts/ordered/groups.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { TRASHED } from '../../../crdts/rows/row-layout.ts';
import { batchOf, type Notice, type StoredRefusal } from '../../core/cluster/notices.ts';
import type { Definition } from '../collections/schema/definition.ts';
import { ORPHAN_FILE_REASON } from '../collections/relations/relations.ts';
import type { Schema } from '../collections/schema/schema.ts';
import { attentionOf } from '../live/attention.ts';
import type { Source } from '../live/source.ts';
import { hubOf } from '../live/hub.ts';
import { type Live, LiveValue } from '../live/live.ts';
import { share } from '../live/sharing.ts';
import { check } from '../../platform/system/checks.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import {
  type Declared,
  declaredIn,
  describe,
  inStockTerms,
  type Unsaved,
  type UnsavedWrite,
  writeOf,
} from './describe.ts';
import { type ErasedRows, withErased } from './erased-rows.ts';
import { asKeyDelete, isMark, isRootWrite } from './marks.ts';
import type { SharedSpace } from '../../api/access/contract.ts';

/** One batch that a member refused, or several that continue each other. */
export interface RefusedAction extends Unsaved {
  readonly id: string;
  readonly reason: string;
  /** The member's wall clock time at the refusal. */
  readonly atMs: number;
  /** The number of refused batches that the item stands for. */
  readonly batchCount: number;
  /** The number of records whose content was dropped at a limit. Normally 0. */
  readonly missingCount: number;
  /**
   * Present if a purge has erased a row that this device had moved out: that row and its children, with their documents and
   * files. `saveAgain` of the move brings them back. If that is refused, it is listed as the row's insert, again with `erased`.
   */
  readonly erased?: ErasedRows;
}

/** One record of a batch that a member refused. */
export interface RefusedWrite extends Omit<Notice, 'type' | 'value'> {
  readonly id: string;
  readonly type: UnsavedWrite['type'];
  /**
   * A register's value, the amount added to a counter or stock, or true for a flag or element that was turned on. It is
   * negative for a take, and undefined for a delete and for a document.
   */
  readonly value: Value | undefined;
  /** Present if this many further records were refused, and were dropped at a limit. */
  readonly missingCount?: number;
}

interface Dismissable<Item> extends Live<readonly Item[]> {
  /**
   * Deletes an item from the device. An inserted row, a document or a file that a delete has missed then joins that delete.
   * Resolves when the item's removal is durable, also if the id is unknown.
   * Throws `InvalidOption` or `StorageClosed`.
   */
  readonly dismiss: (id: string) => Promise<void>;
}

export interface RefusedWrites extends Dismissable<RefusedWrite> {}
export interface RefusedActions extends Dismissable<RefusedAction> {}

/** Definitions with one name may differ, so the cache of live values knows them by a number. */
const numbers = new WeakMap<Definition, number>();
let numberCount = 0;

/**
 * Returns the refused actions of a store, oldest first. Changes to the rows and files that `collections` declare, under
 * any prefix, are described as such. Items survive restarts until they are dismissed. A member lists only its work that has met a
 * delete, and a closed store lists none. It is safe to call in a render. Throws `InvalidOption`.
 */
export function refusedActions(
  store: AppStore<Write>,
  collections: Schema | readonly (Schema | Definition)[] = [],
): RefusedActions {
  const { source, values } = hubOf(store);
  const declared = declaredIn(collections);
  const { definitions, areas } = declared;
  for (const each of definitions) if (!numbers.has(each)) numbers.set(each, numberCount++);
  return values.get(
    `refused actions ${definitions.map((each) => numbers.get(each)).join()} ${JSON.stringify(areas)}`,
    () =>
      listOf(
        source,
        (stored) => groupsOf(stored).all.map((records) => actionOf(records, declared, source.shared)),
        // An item's id is that of its last batch. More edits of a document may have joined the item since the app read
        // it. The user has not seen those, so only the batches up to `id` are dismissed.
        (stored, id) =>
          (groupsOf(stored).byBatch.get(id) ?? []).map((each) => each.id).filter((each) => batchOf(each) <= id),
      ),
  );
}

/** Like `refusedActions`, with one item for each record. Dismissing in one list also changes the other. */
export function refusedWrites(store: AppStore<Write>): RefusedWrites {
  const { source, values } = hubOf(store);
  return values.get('refused', () =>
    listOf(
      source,
      (stored) => stored.map(refusedWriteOf),
      (_, id) => [id],
    ),
  );
}

function listOf<Item extends { readonly id: string }>(
  source: Source,
  itemsOf: (stored: readonly StoredRefusal[]) => Item[],
  idsOf: (stored: readonly StoredRefusal[], id: string) => string[],
): Dismissable<Item> {
  const { refusals } = source.shared;
  let stored: readonly StoredRefusal[] | undefined;
  let list: readonly Item[] = Object.freeze([]);
  const get = (): readonly Item[] => {
    if (stored === refusals.list) return list;
    stored = refusals.list;
    const known = new Map(list.map((item) => [item.id, item]));
    const items = itemsOf(stored).map((item) => share(known.get(item.id), item));
    const isSame = items.length === list.length && items.every((item, i) => item === list[i]);
    return isSame ? list : (list = Object.freeze(items));
  };
  const { subscribe } = new LiveValue(get, (wake) => refusals.subscribe(wake));
  const dismiss = async (id: string): Promise<void> => {
    check('id', id, typeof id === 'string' && /^[0-9a-f-]{1,100}$/.test(id), 'the id of a refused write');
    await refusals.dismiss(idsOf(refusals.list, id));
  };
  return { get, subscribe: attentionOf(source).counting('refused', subscribe), dismiss };
}

interface Groups {
  readonly all: readonly StoredRefusal[][];
  readonly byBatch: ReadonlyMap<string, readonly StoredRefusal[]>;
}

const knownGroups = new WeakMap<readonly StoredRefusal[], Groups>();

/**
 * Groups records by batch. All batches that only edit one document form one group, at the place of the first. So do the batches
 * of a large delete or restore.
 */
function groupsOf(stored: readonly StoredRefusal[]): Groups {
  const known = knownGroups.get(stored);
  if (known !== undefined) return known;
  const batches = new Map<string, StoredRefusal[]>();
  for (const each of stored) addToGroup(batches, batchOf(each.id), each);
  const groups = new Map<string, StoredRefusal[]>();
  let previous: string | undefined;
  for (const [id, records] of batches) {
    const [{ key }] = records as [StoredRefusal];
    const isEdit = records.every((each) => each.type === 'document' && each.key === key && !isDocumentDelete(each));
    const hasRoot = records.some((each) => (isMark(each) || each.fields[0] === TRASHED) && isRootWrite(writeOf(each)));
    const isSlice = !hasRoot && records.every(isMark);
    const name: string = isEdit ? `/${key}` : isSlice ? (previous ?? id) : id;
    if (!isSlice) previous = hasRoot ? id : undefined;
    for (const record of records) addToGroup(groups, name, record);
    batches.set(id, groups.get(name) as StoredRefusal[]);
  }
  const result = { all: [...groups.values()], byBatch: batches };
  knownGroups.set(stored, result);
  return result;
}

/**
 * `slot` is the name of the field that holds the chunk (src/core/cluster/notices.ts). It is empty in refusals that
 * early releases have stored. Those do not say what happened to the document, so they never count as a delete.
 */
const isDocumentDelete = ({ slot, value, isDropped }: StoredRefusal): boolean =>
  slot !== '' && value.length === 0 && !isDropped;

function actionOf(records: readonly StoredRefusal[], declared: Declared, shared: SharedSpace): RefusedAction {
  const [{ reason, atMs }] = records as [StoredRefusal];
  const batches = [...new Map(records.map((each) => [batchOf(each.id), each])).values()];
  const lost = records.filter(({ isDropped, type, slot }) => isDropped || (type === 'document' && slot === ''));
  const writes = records.map((each) =>
    each.type === 'document' && !isDocumentDelete(each) ? { ...writeOf(each), value: true } : writeOf(each),
  );
  const unsaved = describe(writes, declared, reason === ORPHAN_FILE_REASON);
  return {
    id: batchOf((records.at(-1) as StoredRefusal).id),
    reason,
    atMs,
    ...withErased(unsaved, records[0]!, declared, shared),
    batchCount: batches.reduce((sum, { batchCount }) => sum + batchCount, 0),
    missingCount: batches.reduce((sum, { missingCount }) => sum + missingCount, lost.length),
  };
}

function refusedWriteOf(stored: StoredRefusal): RefusedWrite {
  const { id, reason, atMs, batchSize, missingCount } = stored;
  return {
    id,
    ...asKeyDelete(inStockTerms(writeOf(stored))),
    reason,
    atMs,
    batchSize,
    ...(missingCount > 0 && { missingCount }),
  };
}
