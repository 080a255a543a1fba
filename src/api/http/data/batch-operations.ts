/**
 * The operations of `POST /v1/batch`. Each runs the code of the route that does the same to a single key.
 *
 *     { op: "set" }                            PUT /v1/keys/{key}
 *     { op: "add", "remove", "insert", … }     POST /v1/keys/{key}
 *     { op: "delete" }                         DELETE /v1/keys/{key}
 *     { type: "row" }                          POST /v1/rows/{key}
 *
 * Only a batch has the operations `trash`, `restore` and `purge` of a row.
 *
 * To add a kind of operation, add its fields to `OPERATION` and a case to `stepOf`.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Catalog } from '../../../core/schema/catalog.ts';
import type { Dependents } from '../../../core/schema/row-changes.ts';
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
      'edits?': EDITS,
      'positions?': POSITIONS,
      'dependents?': object(
        { documents: list(TEXT, { maxItems: 100 }), files: list(TEXT, { maxItems: 100 }), hasReferrers: BOOLEAN },
        { description: 'For a purge, if the member may not know the collection: what belongs to its rows.' },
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
      if (body['cascade'] === true) return { isBlind: () => false, apply: (writer) => writer.cascade(address, type)() };
      const expected = 'value' in body ? fromJson(body['value']) : undefined;
      const apply = (writer: Writer): unknown => {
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
  if (op === 'delete') {
    checkFields(body, ['op', 'cascade']);
    const plan = body['cascade'] === true ? 'cascade' : 'removeRow';
    return { isBlind: () => false, apply: (writer) => writer[plan]({ key, fields: [] }, 'map')() };
  }
  if (op === 'trash' || op === 'restore' || op === 'purge') {
    checkFields(body, op === 'purge' ? ['op', 'dependents'] : ['op']);
    splitRowKey(key);
    const dependents = body['dependents'] as Dependents | undefined;
    return {
      isBlind: () => false,
      apply: (writer) => (op === 'purge' ? writer.purge(key, dependents) : writer[op](key)),
    };
  }
  if (op !== 'insert' && op !== 'update')
    throw invalidRequest("The 'op' of a row must be insert, update, delete, trash, restore or purge.");
  checkFields(body, ['op', 'edits', 'positions']);
  if (!('edits' in body)) throw invalidRequest("An insert or update of a row needs 'edits'.");
  const write = rowWriteOf(key, body, caller);
  return { isBlind: () => false, apply: (writer) => writeRow(writer.places, writer.row(write)) };
}
