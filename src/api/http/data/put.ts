/**
 * Sets the value of a place, for a `PUT` and for `{ op: "set" }` in a batch.
 *
 * A write is *blind* if it has the same effect without the earlier values. Only such a write may be stored as a hint,
 * in a guest copy that may lack those values (`Route.isBlind` in src/api/http/route.ts).
 */
import { Place } from '../../../../crdts/handles/handles.ts';
import { readRecord } from '../../../../crdts/handles/host.ts';
import { kindOfName } from '../../../../crdts/handles/map-kinds.ts';
import { liveEntries } from '../../../../crdts/records/record.ts';
import { EDITED } from '../../../../crdts/rows/row-layout.ts';
import { STOCK } from '../../../../crdts/stocks/stock-path.ts';
import type { Writes } from '../../types/hosts.ts';
import { fromAnswer } from '../json.ts';
import { invalidRequest } from '../request.ts';
import type { Body } from '../route.ts';
import type { AskedType } from './kinds.ts';
import { checkUnchanged, hasStock } from './stocks.ts';
import { put } from './values.ts';
import { putMap, putMapBlindly, putUnchanged, type Typing } from './whole-map.ts';
import { batchingHostAt } from './store-host.ts';

export interface Put {
  /** Default: a register. */
  readonly type: AskedType | undefined;
  /** Has the fields of `PUT_BODY`. */
  readonly body: Body;
  readonly isMerged: boolean | undefined;
}

/** Throws `InvalidRequest`. */
export function checkPut({ type, body, isMerged }: Put): void {
  if (isMerged !== undefined && type !== 'map') throw invalidRequest("'merge' needs type=map.");
  if ('types' in body && type !== 'map') throw invalidRequest("'types' needs type=map.");
  // The schema's alternatives are not validated.
  if (typeof (body['ttlMs'] ?? 0) !== 'number') throw invalidRequest("'ttlMs' must be a number or null.");
}

/** Call `checkPut` first. Returns the write, and the type that it addressed. For `isHint`, see `Call`. */
export function putValue(
  place: Place<Writes>,
  { type: asked, body, isMerged }: Put,
  isHint: boolean,
  typing: Typing,
): { type: AskedType; written: Writes } {
  const type = asked ?? 'register';
  if (meansStock(place, asked, body)) return { type: 'stock', written: putStock(place, body) };
  if (type === 'map')
    return {
      type,
      written: isHint ? putMapBlindly(place, body, typing) : putMap(place, body, isMerged === true, typing),
    };
  return (isHint ? undefined : putUnchanged(place, asked, body)) ?? { type, written: put(place, type, body) };
}

/** A read gives a stock as a number, with the type `map`. */
function meansStock(place: Place<Writes>, asked: AskedType | undefined, { value }: Body): boolean {
  if (asked === 'stock') return true;
  if (typeof value !== 'number' || (asked !== undefined && asked !== 'map')) return false;
  const isRegister =
    asked === undefined && readRecord(Place.hostOf(place), place.register().path, liveEntries).length > 0;
  return !isRegister && hasStock(Place.hostOf(place), place.stock().path);
}

/** Writes nothing. Throws `TypeMismatch`, `InvalidRequest`. */
function putStock(place: Place<Writes>, { value, ttlMs }: Body): Writes {
  if (typeof ttlMs === 'number') throw invalidRequest("A stock cannot expire. Omit 'ttlMs'.");
  const [host, { path }] = [batchingHostAt(place), place.stock()];
  checkUnchanged(host, path, fromAnswer(value));
  return host.batch(() => {}, { reliesOn: [path] });
}

/**
 * A flag can be set blindly only to the side that wins. Without `merge`, a map loses its other fields. An object with
 * internal fields was read from a row, list or document, whose types only a holder knows.
 */
export function isBlindPut({ type = 'register', body, isMerged }: Put): boolean {
  if (type === 'flag' || type === 'flag-disable-wins') return body['value'] === (type === 'flag');
  if (type !== 'map') return type === 'register';
  return (
    isMerged === true &&
    !('types' in body) &&
    Object.keys(body['value'] ?? {}).every((name) => name !== EDITED && name !== STOCK && kindOfName(name) === 'map')
  );
}
