/**
 * What seeds add to the rules of a row (row-rules.ts). The first seed of a row is an insert like any other. Nobody has entered a
 * later one, so the member discards it without a refusal:
 *
 *     the row is deleted            all of it is discarded
 *     the row has a marker          its values are discarded. Its id stays if `insert` allows the stored row
 *     the row has no marker         all of it is discarded. A marker that comes alone stays
 *
 * The id stays so that a delete by the same device counts, although that device has never seen the first seed. So does a
 * cascading reference that equals the stored one. Without it, that device's delete of the parent would take the row for moved out.
 *
 * A *seed* is one device's write of a starter row (src/app/collections/seeds/seed.ts). Its *marker* is a register
 * beside the row, which outlasts a delete (crdts/rows/seed-marker.ts). A value is *entered* unless it has one of the
 * timestamps that are reserved for defaults and restored values (crdts/causality/timestamp.ts).
 */
import { isEntered } from '../../../../crdts/causality/timestamp.ts';
import { ofKind, TOMBSTONE, except } from '../../../../crdts/records/record.ts';
import { markerPathOf } from '../../../../crdts/rows/seed-marker.ts';
import { stockRecordAt } from '../../../../crdts/stocks/stock-path.ts';
import { isUndoTombstone } from '../../../../crdts/types/counter-undo.ts';
import { decodeValue, registerValue } from '../../../../crdts/types/register.ts';
import { type Change, isCounter, type ProposedBatch } from '../../../core/replica/rules/validation/rule.ts';
import type { AnyRow } from '../reading/rows.ts';
import { mapOf } from '../relations/relations.ts';
import type { ProposedRow } from './proposed-row.ts';
import { isCascading, suffixOfReference } from '../../../core/schema/row-state.ts';

/** Returns true if the batch is a later seed of the row, and has been dealt with. Otherwise the usual rules validate it. */
export function acceptsLateSeed(row: ProposedRow, batch: ProposedBatch, mayInsert: (row: AnyRow) => boolean): boolean {
  const { before, changes, existsAfter, idChange } = row;
  if (batch.discard === undefined || (before === null && existsAfter)) return false;
  const map = mapOf(row.definition, row.id);
  const markerPath = markerPathOf(map);
  const marker = changes.find(({ path }) => path === markerPath);
  if (marker === undefined || !changes.every(addsOneValue)) return false;
  const values = changes.filter((change) => change !== marker && change !== idChange);
  if (!values.every((change) => change.path.startsWith(map) && isUnentered(change))) return false;
  const hasMarker = ofKind(marker.before, 'live').length > 0;
  const isKept =
    before !== null &&
    existsAfter &&
    (idChange === undefined ? !hasMarker && namesStoredId(marker) : hasMarker && mayInsert(before.row));
  const references = row.definition.references.filter(isCascading).map((each) => map + suffixOfReference(each));
  const repeatsParent = ({ path, before: stored, added }: Change): boolean =>
    references.includes(path) && registerValue(added, 0) === registerValue(stored, 0);
  batch.discard(isKept ? values.filter((change) => !repeatsParent(change)) : changes);
  return true;
}

/** Discarding such a change leaves the record as it was. */
function addsOneValue({ path, before, after, added }: Change): boolean {
  const [value, other] = ofKind(added, 'live');
  if (value?.expires !== 0 || other !== undefined || stockRecordAt(path) !== null) return false;
  if (isCounter(path) && !ofKind(added, TOMBSTONE).every(isUndoTombstone)) return false;
  return except(ofKind(before, 'live'), after).length === 0;
}

const isUnentered = ({ added }: Change): boolean => !ofKind(added, 'live').some(isEntered);

const namesStoredId = ({ added }: Change): boolean =>
  ofKind(added, 'live').every(({ body }) => typeof decodeValue(body) === 'number');
