/** Sends several operations in one request, which the node applies atomically (src/api/http/routes/batch.ts). */
import { checkRequestOptions } from '../../../crdts/handles/misplaced-options.ts';
import type { FieldEdit } from '../../../crdts/rows/row-layout.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { bodyEncoder, type Encode } from './body.ts';
import type { TypeName, Written } from '../types/responses.ts';
import { ClientError } from './http.ts';
import type { TtlOption, WriteOptions } from './places.ts';
import type { Requests } from './requests.ts';
import { hasCode } from '../../../crdts/errors/error.ts';
import type { Outline } from '../types/outline.ts';

/** One write of a batch, as in the HTTP API. `fields` is the path through nested maps under the key. */
export type BatchOperation =
  | RowOperation
  | ({ readonly key: string; readonly fields?: readonly string[] | undefined } & (
      | ({ readonly op: 'set'; readonly type?: 'register'; readonly value: Value } & TtlOption)
      | ({ readonly op: 'set'; readonly type: 'flag' | 'flag-disable-wins'; readonly value: boolean } & TtlOption)
      | ({
          readonly op: 'set';
          readonly type: 'map';
          readonly value: Value;
          readonly merge?: boolean;
          readonly types?: Readonly<Record<string, 'register' | 'counter' | 'set' | 'stock'>>;
        } & TtlOption)
      | { readonly op: 'delete'; readonly type?: TypeName | 'list' | 'document' | 'stock' }
      /** See `DeleteOptions`. */
      | { readonly op: 'delete'; readonly type?: 'map'; readonly cascade: boolean }
      /** Deletes the register only if it has this value. */
      | { readonly op: 'delete'; readonly type: 'register'; readonly value: Value }
      | { readonly op: 'add'; readonly type: 'counter'; readonly amount?: number }
      | { readonly op: 'add' | 'take'; readonly type: 'stock'; readonly amount?: number }
      | { readonly op: 'take'; readonly type: 'stock'; readonly amount?: number; readonly hasHappened: boolean }
      | ({ readonly op: 'add'; readonly type: 'set' | 'set-remove-wins'; readonly value: Value } & TtlOption)
      | { readonly op: 'remove'; readonly type: 'set' | 'set-remove-wins'; readonly value: Value }
      | ({ readonly op: 'insert'; readonly type: 'list'; readonly value: Value; readonly index?: number } & TtlOption)
      | { readonly op: 'move'; readonly type: 'list'; readonly index: number; readonly to: number }
      | { readonly op: 'move'; readonly type: 'list'; readonly id: string; readonly after: string | null }
      | { readonly op: 'remove'; readonly type: 'list'; readonly index: number; readonly count?: number }
      | { readonly op: 'remove'; readonly type: 'list'; readonly id: string }
    ));

/** A write of a row. A collection's `toInsert`, `toUpdate` and `toDelete` return one. */
export interface RowOperation {
  readonly key: string;
  readonly type: 'row';
  readonly op: 'insert' | 'update' | 'delete' | 'trash' | 'restore' | 'purge';
  readonly edits?: readonly FieldEdit[];
  /** New places in the manual order, for the row and others of its collection. */
  readonly positions?:
    | readonly { readonly id: string; readonly position: string; readonly isDefault?: boolean }[]
    | undefined;
  /** For a delete. See `DeleteOptions`. */
  readonly cascade?: boolean;
  /** For a delete: what the cascade needs of the caller's schema. A member that knows all of that does not need it. */
  readonly outline?: Outline;
  /** For a purge: members also erase the row's children at once. */
  readonly force?: boolean;
  /** For the purge of a row that 0.6.0 has put in the trash: what belongs to it. */
  readonly dependents?: {
    readonly documents: readonly string[];
    readonly files: readonly string[];
    readonly hasReferrers: boolean;
  };
  /** The row's id, which is also the end of `key`. It is not sent. */
  readonly id?: string;
}

export async function sendBatch(
  requests: Requests,
  operations: readonly BatchOperation[],
  options: WriteOptions = {},
): Promise<Written> {
  checkRequestOptions(options);
  const { w, sloppy, timeoutMs, idempotencyKey, signal } = options;
  const send = (body: readonly JsonOperation[], turn = requests): Promise<Written> =>
    turn.ask<Written>('POST', '/v1/batch', {
      query: { w, sloppy, timeoutMs },
      headers: idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey },
      body: { operations: body },
      waitMs: timeoutMs,
      signal,
    });
  const encode = bodyEncoder();
  const json: JsonOperation[] = checked(operations).map((each) => jsonOf(copyOf(each), encode));
  if (json.every(({ outline, force }) => (outline ?? force) === undefined)) return send(json);
  return requests.inOneTurn(async (turn) => {
    for (let body: typeof json | undefined = json; ; ) {
      try {
        return await send(body, turn);
      } catch (error) {
        body = hasCode(error, ['InvalidRequest']) ? forOlderMember(json, body, error.message) : undefined;
        if (body === undefined) throw error;
      }
    }
  }, signal);
}

type JsonOperation = Partial<Record<'op' | 'outline' | 'force' | 'cascade', unknown>>;

/**
 * Returns what to send after a member of 0.6.0 has refused `sent`, or undefined if the request is invalid for another reason.
 * That member deletes as it did then: into its trash, or else by erasing the row, with the cascade if it knows the collection.
 */
function forOlderMember(
  given: readonly JsonOperation[],
  sent: readonly JsonOperation[],
  message: string,
): JsonOperation[] | undefined {
  if (sent === given && /unknown field '(outline|force)'/.test(message))
    return given.map(({ outline, force: _, ...rest }) =>
      outline !== undefined && rest.op === 'delete' ? { ...rest, cascade: true } : rest,
    );
  const at = Number(/operations\[(\d+)\]: 'cascade' needs a row/.exec(message)?.[1]);
  if (sent[at]?.cascade !== true || given[at]?.cascade === true) return undefined;
  return sent.map((each, index) => (index === at ? { ...each, cascade: undefined } : each));
}

function checked(operations: readonly BatchOperation[]): readonly BatchOperation[] {
  if (Array.isArray(operations) && operations.every((each) => typeof each?.op === 'string')) return operations;
  throw new ClientError(
    'InvalidOption',
    "A client's batch takes an array of operations, such as [{ key, op: 'set', value }]. Await toInsert() and toUpdate().",
  );
}

/** A session sends the request later, when the caller may have changed the operation. `jsonOf` copies its values. */
function copyOf(operation: BatchOperation): BatchOperation {
  const copy: Record<string, unknown> = { ...operation };
  for (const name of ['fields', 'types', 'positions', 'dependents', 'outline'])
    if (copy[name] !== undefined) copy[name] = JSON.parse(JSON.stringify(copy[name]));
  return copy as unknown as BatchOperation;
}

function jsonOf(operation: BatchOperation, encode: Encode): object {
  // Without a type, the node skips a value that equals the key's counter or set.
  if (operation.op === 'set') return { ...withJsonValue(operation, encode), type: operation.type ?? 'register' };
  if (operation.type !== 'row') return withJsonValue(operation, encode);
  return { ...operation, id: undefined, edits: operation.edits?.map((edit) => withJsonValue(edit, encode)) };
}

const withJsonValue = (item: { readonly op: string; readonly value?: Value | undefined }, encode: Encode): object =>
  item.value === undefined ? { ...item } : { ...item, value: encode(item.value) };
