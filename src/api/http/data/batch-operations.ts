/**
 * The operations of `POST /v1/batch`. Each runs the code of the route that does the same to a single key.
 *
 *     { op: "set" }                            PUT /v1/keys/{key}
 *     { op: "add", "remove", "insert", … }     POST /v1/keys/{key}
 *     { op: "delete" }                         DELETE /v1/keys/{key}
 *     { type: "row" }                          POST /v1/rows/{key}
 *
 * Only a batch has the operations `restore` and `purge` of a row. Its `trash` is another name of `delete`.
 *
 * To add a kind of operation, add its fields to `OPERATION` and a case to `stepOf`.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Catalog } from '../../../core/schema/catalog.ts';
import type { Belongings } from '../../../core/schema/belongings.ts';
import type { Outline } from '../../types/outline.ts';
import { catalogOfOutline, OUTLINE } from './rows/outline.ts';
import { fromJson } from '../json.ts';
import { invalidRequest } from '../request.ts';
import type { Body, Call } from '../route.ts';
import { BOOLEAN, list, object, oneOf, type Schema, TEXT } from '../schema.ts';
import { checkKey } from '../server/callers.ts';
import type { AskedType } from './kinds.ts';
import { EDITS, POSITIONS, rowWriteOf, splitRowKey, writeRow } from './rows/writing.ts';
import { refuseLedger } from './stocks.ts';
import { checkFields, isBlindOperation, OPERATION_BODY, placeAt, PUT_BODY, TYPES } from './values.ts';
import { isBlindPutAt, type Writer } from './writer.ts';

export const OPERATION: Schema = {
  ...object(
    {
      key: TEXT,
      'fields?': { ...list(TEXT), description: 'The path through nested maps under the key.' },
      'type?': oneOf(...TYPES, 'list', 'document', 'stock', 'row'),
      ...optional(OPERATION_BODY),
      ...optional(PUT_BODY),
      'merge?': BOOLEAN,
      'cascade?': BOOLEAN,
      'outline?': OUTLINE,
      'force?': { ...BOOLEAN, description: "For a purge: members also erase the row's children at once." },
      'edits?': EDITS,
      'positions?': POSITIONS,
      'dependents?': object(
        { documents: list(TEXT, { maxItems: 100 }), files: list(TEXT, { maxItems: 100 }), hasReferrers: BOOLEAN },
        { description: 'For the purge of a row that 0.6.0 has put in the trash: what belongs to it.' },
      ),
      op: oneOf('set', 'delete', 'add', 'take', 'remove', 'insert', 'move', 'update', 'trash', 'restore', 'purge'),
    },
    { title: 'Operation' },
  ),
};

function optional({ properties = {} }: Schema): Record<string, Schema> {
  const fields = Object.entries(properties).filter(([name]) => name !== 'op');
  return Object.fromEntries(fields.map(([name, schema]) => [`${name}?`, schema]));
}

/** A validated operation that the caller may perform. */
export interface Step {
  /** See `Route.isBlind`. */
  readonly isBlind: (catalog: Catalog) => boolean;
  /** The key, if it deletes a row. */
  readonly deletedRow?: string;
  /** Its reads are those of one row and its cascade, which may have any size. */
  readonly isCascade?: true;
  /** Runs inside the batch, so it is synchronous and reads what earlier steps wrote. An error cancels the batch. */
  readonly apply: (writer: Writer) => unknown;
}

/** `operation` must match `OPERATION`. Throws `InvalidRequest`, `InvalidValue`, `NotPermitted`. */
export function stepOf(operation: Body, { caller }: Pick<Call, 'caller'>): Step {
  const { key, fields = [], type, ...body } = operation as Operation;
  checkKey(caller, key, true);
  refuseLedger(fields);
  const address = { key, fields };
  if (type === 'row') {
    if (fields.length > 0) throw invalidRequest("A row takes 'edits', not 'fields'.");
    return rowStep(key, body, caller);
  }
  switch (body['op']) {
    case 'set': {
      checkFields(body, ['op', 'value', 'ttlMs', 'merge', 'types']);
      if (!('value' in body)) throw invalidRequest(`{"op": "set"} needs a 'value'.`);
      const put = { type, body, isMerged: body['merge'] as boolean | undefined };
      return {
        isBlind: (catalog) => isBlindPutAt(catalog, address, put),
        apply: (writer) => writer.put(address, put)(),
      };
    }
    case 'delete': {
      checkFields(body, type === 'register' ? ['op', 'value'] : ['op', 'cascade']);
      if (body['cascade'] === true)
        return { isBlind: () => false, isCascade: true, apply: (writer) => writer.cascade(address, type)() };
      const expected = 'value' in body ? fromJson(body['value']) : undefined;
      const apply = (writer: Writer): unknown => {
        if (expected !== undefined && writer.isClearedByDelete(address, expected)) return false;
        const place = placeAt(writer.places, writer.addressToRemove(address));
        return (
          (expected === undefined || isDeepStrictEqual(place.register().get(), expected)) &&
          writer.remove(address, type)()
        );
      };
      return { isBlind: () => false, apply };
    }
    default:
      if (type === undefined) throw invalidRequest("This operation needs a 'type': counter, stock, set, list or row.");
      return {
        isBlind: () => isBlindOperation(type, body),
        apply: (writer) => writer.operate(address, type, body)(),
      };
  }
}

type Operation = Body & {
  readonly key: string;
  readonly fields?: readonly string[];
  readonly type?: AskedType | 'row';
};

function rowStep(key: string, body: Body, caller: Call['caller']): Step {
  const { op } = body;
  const ofCascade = { isBlind: () => false, isCascade: true } as const;
  if (op === 'trash' || op === 'restore' || op === 'purge') splitRowKey(key);
  if (op === 'delete' || op === 'trash') {
    checkFields(body, ['op', 'cascade', 'outline']);
    const plan = body['cascade'] === true ? 'cascade' : 'deleteRow';
    const outline = catalogOfOutline((body['outline'] ?? []) as Outline);
    return { ...ofCascade, deletedRow: key, apply: (writer) => writer[plan]({ key, fields: [] }, 'map', outline)() };
  }
  if (op === 'restore') {
    checkFields(body, ['op']);
    return { ...ofCascade, apply: (writer) => writer.restore(key) };
  }
  if (op === 'purge') {
    checkFields(body, ['op', 'dependents', 'force', 'outline']);
    const outline = catalogOfOutline(
      (body['outline'] as Outline | undefined) ?? [
        { ...(body['dependents'] as Belongings | undefined), name: splitRowKey(key)[0] },
      ],
    );
    return { ...ofCascade, apply: (writer) => writer.purge(key, body['force'] === true, outline) };
  }
  if (op !== 'insert' && op !== 'update')
    throw invalidRequest("The 'op' of a row must be insert, update, delete, trash, restore or purge.");
  checkFields(body, ['op', 'edits', 'positions']);
  if (!('edits' in body)) throw invalidRequest("An insert or update of a row needs 'edits'.");
  const write = rowWriteOf(key, body, caller);
  return { isBlind: () => false, apply: (writer) => writeRow(writer.places, writer.row(write)) };
}
