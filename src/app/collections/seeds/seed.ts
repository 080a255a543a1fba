/**
 * Adds starter rows under fixed ids. Any number of devices may do so, also before they have synced.
 *
 * A replica seeds a row only if it has no marker for it (crdts/rows/seed-marker.ts). The values lose against edits (seed-edits.ts),
 * and a row that has outlived its delete is removed again (late-seeds.ts). docs/internals/decisions/0045-seeds.md has the reasons.
 *
 * Each row is a batch of its own, so that a member which refuses one keeps the others.
 */
import { crc32 } from '../../../../crdts/encoding/crc32.ts';
import { hasCode } from '../../../../crdts/errors/error.ts';
import { removalsUnder } from '../../../../crdts/handles/host.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { Positions } from '../../../../crdts/lists/positions.ts';
import { hasLiveEntry, ofKind } from '../../../../crdts/records/record.ts';
import type { Edit } from '../../../../crdts/records/records.ts';
import { ID_SUFFIX, ORDER_SUFFIX, type RecordEdit } from '../../../../crdts/rows/row-layout.ts';
import { markerPathOf } from '../../../../crdts/rows/seed-marker.ts';
import { addValue, encodeValue, setRegister } from '../../../../crdts/types/register.ts';
import type { AppStore } from '../../../api/store/app-store.ts';
import { newId } from '../../../platform/system/row-ids.ts';
import { checkBatch } from '../../../runtime/node/limits.ts';
import type { Write } from '../../../runtime/node/write.ts';
import { hubOf } from '../../live/hub.ts';
import { unrecorded } from '../../live/unrecorded.ts';
import { type Parts, partsOf } from '../parts.ts';
import { invalidOption } from '../queries/sorting.ts';
import type { Table } from '../reading/table.ts';
import { checkEdits } from '../relations/constraints.ts';
import { type Definition, isDefinition } from '../schema/definition.ts';
import type { Fields, Input } from '../schema/fields.ts';
import { idToInsert, invalidId, invalidRow } from '../writing/edits.ts';
import { removeLateSeeds } from './late-seeds.ts';
import { asDefault, seedEditOf, seedFields } from './seed-edits.ts';
import { accessOf, type SpaceAccess } from '../../../api/access/contract.ts';
import { storedOf } from '../../../../crdts/deletes/cover.ts';

/** The last digits of a timestamp (crdts/causality/timestamp.ts). Few writes get these, so another `id` does not pass for a seed's. */
const RARE_COUNT = 499;

interface Starter {
  readonly id: string;
  readonly map: Path;
  readonly marker: Path;
  readonly fields: readonly RecordEdit[];
  /** Of the fields and the position. */
  readonly edits: readonly Edit[];
}

/**
 * Adds the starter rows that this store has never had. Call it at each start of the app, on every device. It undoes no edit or
 * delete, a counter's amount counts once, and it is no undo step. It skips a row that the user may not write, whose parent is missing, or whose unique value is taken.
 *
 * The rows that it adds show at once. It resolves with their ids, once they are durable and those of peers show too. Throws `InvalidOption` inside a batch,
 * `InvalidRow`, also for a value in a set, a stock or an optional field that is not `clearable`, and the errors of any write.
 *
 *     await seed(store, categories, [{ id: 'food', name: 'Food' }, { id: 'car', name: 'Car' }]);
 */
export function seed<F extends Fields>(
  store: AppStore,
  definition: Definition<F>,
  rows: readonly NoInfer<Input<F> & { readonly id: string }>[],
): Promise<string[]>;
export function seed(store: AppStore, definition: Definition, rows: readonly object[]): Promise<string[]> {
  const [hub, host] = [hubOf(store), accessOf(store)];
  if (!isDefinition(definition) || !Array.isArray(rows))
    throw invalidOption('seed() takes a store, a collection, and an array of rows.');
  if (hub.source.isWriting) throw invalidOption('seed() cannot be called inside a batch.');
  const parts = partsOf(hub, definition);
  const starters = startersOf(parts, rows);
  const added: string[] = [];
  const writes: Write[] = [];
  hub.wakingOnce(() => {
    for (const starter of starters) {
      removeLateSeeds(parts.table, starter.id);
      const edits = editsFor(host, parts, starter);
      const write = edits.length > 0 ? unrecorded(hub.source, () => writeIfPermitted(host, edits)) : undefined;
      if (write === undefined) continue;
      writes.push(write);
      if (edits.some(({ path }) => path === starter.map + ID_SUFFIX)) added.push(starter.id);
    }
  });
  return Promise.all(writes).then(() => untilShown(parts.table, starters).then(() => added));
}

/**
 * A row that a peer has seeded is skipped once a part of it is in the store, but shows only with the rest. A row that a user has
 * deleted never shows, so the wait also ends once the view has caught up, or has given up (../../live/cause-wait.ts).
 */
function untilShown(table: Table, starters: readonly Starter[]): Promise<void> {
  const { source } = table.hub;
  const isOver = (): boolean =>
    source.isClosed || !(source.isBehindStore || source.isLoading) || starters.every(({ id }) => table.lend(id)?.row);
  return new Promise((resolve) => {
    if (isOver()) return resolve();
    const end = (): void => {
      stopSteps();
      source.store.off('closing', end);
      resolve();
    };
    const stopSteps = source.onStep(() => isOver() && end());
    source.store.on('closing', end);
  });
}

/** An app seeds on every device, also on those of users who may only read. */
function writeIfPermitted(host: SpaceAccess, edits: Edit[]): Write | undefined {
  try {
    return host.write(edits);
  } catch (error) {
    if (hasCode(error, ['NotPermitted'])) return undefined;
    throw error;
  }
}

/** Validates all rows before any is written. Throws `InvalidRow`. */
function startersOf({ table }: Parts, rows: readonly object[]): Starter[] {
  const { definition } = table;
  const ids = new Set<string>();
  let position: string | null = null;
  return rows.map((values) => {
    const { id, isProvided } = idToInsert(definition, values);
    if (!isProvided) throw invalidId(definition);
    const map = table.pathOf(id);
    const marker = markerPathOf(map);
    if (marker === undefined || ids.has(id))
      throw invalidRow(definition, [{ field: 'id', message: ids.has(id) ? `${id} is given twice` : 'too long' }]);
    ids.add(id);
    const fields = seedFields(definition, map, values);
    const edits = fields.map((field) => seedEditOf(map, field));
    if (definition.isOrdered) {
      position = positionAfter(position, id);
      edits.push(asDefault(setRegister(map + ORDER_SUFFIX, position, 0)));
    }
    checkBatch(edits);
    return { id, map, marker, fields, edits };
  });
}

/** Every device computes the same position. Otherwise another seed would shift the neighbours of a row that a user has moved. */
function positionAfter(left: string | null, id: string): string {
  const hashes = Uint32Array.from([id, `${id}/`], (text) => crc32(encodeValue(text)));
  const writer = Uint8Array.from({ length: 8 }, (_, at) => hashes[at >> 2]! >>> (8 * (at % 4)));
  return new Positions(writer).between(left, null);
}

/** It asks the store itself, because the view may hold back a marker or a row. */
function editsFor(host: SpaceAccess, parts: Parts, starter: Starter): Edit[] {
  const { id, map, marker, edits } = starter;
  if (hasLiveEntry(host.entries(marker), 0)) return [];
  // The row was inserted by other means, and may be in the trash. It gets a marker, so that it stays deleted once a user deletes it.
  const [found] = ofKind(storedOf(host.entries(map + ID_SUFFIX)), 'live');
  if (found !== undefined) return [addValue(marker, encodeValue(found.time), 0)];
  const hasRemains = removalsUnder(host, map).length > 0;
  if (hasRemains || !fits(parts, starter)) return [];
  const pair = [addValue(marker, encodeValue(newId()), 0), addValue(map + ID_SUFFIX, encodeValue(id), 0)];
  if (parts.table.hub.source.isLeaf) return [...pair, ...edits];
  // The marker and the id need one timestamp, which only a leaf's batch has by itself.
  const time = Math.floor(host.nowMs()) * 1000 + RARE_COUNT;
  return [...pair.map((edit) => ({ ...edit, time })), ...edits];
}

/** Users may have deleted the row's parent, or taken one of its unique values. */
function fits(parts: Parts, { id, fields }: Starter): boolean {
  try {
    checkEdits(parts, 'insert', id, fields);
    return true;
  } catch (error) {
    if (hasCode(error, ['InvalidRow'])) return false;
    throw error;
  }
}
