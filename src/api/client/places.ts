/**
 * Handles for values on a remote node. They mirror the library's handles (crdts/handles/handles.ts), but each call is a
 * request. Reads return promises. A write resolves once it is durable on the node, or on `w` members.
 */
import { checkOptionNames, checkPageOptions, checkRequestOptions } from '../../../crdts/handles/misplaced-options.ts';
import { Opaque } from '../../../crdts/handles/opaque.ts';
import type { TakeOptions } from '../../../crdts/stocks/stock.ts';
import { fromAnswer, type Json } from '../http/json.ts';
import { sentJson } from './body.ts';
import { itemsOfFields } from '../../../crdts/lists/list-fields.ts';
import type { Storable, Value } from '../../../crdts/encoding/value.ts';
import type { StockReport } from '../../core/inspect/stock/stocks.ts';
import type { Copies, Level, ListedField, Page, StoredDocument, Thing, TypeName, Written } from '../types/responses.ts';
import { ClientError, keySegment, type Query } from './http.ts';
import { type CallOptions, itemsOf, type PageOptions, type Requests } from './requests.ts';

interface WaitOptions extends CallOptions {
  /**
   * How long to wait for other members, in ms: 1–600,000, default 5,000. The call then throws `QuorumNotReached`, or
   * `Timeout` if the node is catching up with a session.
   */
  readonly timeoutMs?: number | undefined;
}

export interface ReadOptions extends WaitOptions {
  /** Read quorum: the node first pulls what this many members have under the key, counting itself. */
  readonly r?: Level | undefined;
}

const READ_OPTIONS = ['r', 'timeoutMs', 'signal'];

export interface WriteOptions extends WaitOptions {
  /** Write quorum: wait until this many members, including the node itself, have stored the write durably. */
  readonly w?: Level | undefined;
  /**
   * In a named space: members that are not holders count towards `w`, and the node stores the write if it reaches no
   * holder. The result's `isSloppy` says whether that happened.
   */
  readonly sloppy?: boolean | undefined;
  /** 1–128 ASCII characters. A write that is repeated with the same key within 10 minutes is applied once. */
  readonly idempotencyKey?: string | undefined;
}

export interface DeleteOptions extends WriteOptions {
  /**
   * Throws `InvalidRequest` unless the key is a row of a collection that the node knows. Such a row goes to the trash with its
   * cascade in any case. Throws `NotPermitted`, instead of a warning, if the token may only read a child. Default: false.
   */
  readonly cascade?: boolean | undefined;
}

export interface TtlOption {
  /** Time to live in ms, greater than 0. Default: no expiry. */
  readonly ttlMs?: number | undefined;
}

export interface BiasOption {
  /**
   * Which side wins when on and off (add and remove) are concurrent. It is part of the type, so the two variants under
   * one key are separate values.
   */
  readonly wins?: 'on' | 'off' | undefined;
}

interface Address {
  readonly key: string;
  readonly fields: readonly string[];
}

/** The base class of handles: one place, accessed as one type. */
class Handle extends Opaque {
  protected readonly requests: Requests;
  protected readonly address: Address;
  protected readonly type: TypeName | 'stock';

  constructor(requests: Requests, address: Address, type: TypeName | 'stock') {
    super();
    this.requests = requests;
    this.address = address;
    this.type = type;
  }

  /** Returns undefined if the value does not exist. */
  protected async read<Answer extends object>(
    options: ReadOptions | undefined,
    query: Query = {},
  ): Promise<Answer | undefined> {
    checkRequestOptions(options ?? {});
    try {
      return await read<Answer>(this.requests, this.address, options, { type: this.type, ...query });
    } catch (error) {
      if (error instanceof ClientError && error.code === 'NotFound') return undefined;
      throw error;
    }
  }

  protected async value(options: ReadOptions | undefined, query: Query = {}): Promise<Value | undefined> {
    const answer = await this.read<{ value?: Json }>(options, query);
    if (answer === undefined) return undefined;
    if (answer.value !== undefined) return fromAnswer(answer.value);
    throw new ClientError('AnswerInvalid', 'The response has no value. Is this a hearsay node?');
  }

  protected write<Answer extends Written = Written>(
    method: string,
    options: WriteOptions | undefined,
    body?: object,
  ): Promise<Answer> {
    return write<Answer>(this.requests, this.address, method, options, { type: this.type }, body);
  }

  protected page<Item>(options: ReadOptions, query: Query): Promise<Page<Item>> {
    return read<Page<Item>>(this.requests, this.address, options, { type: this.type, ...query });
  }
}

function read<Answer extends object>(
  requests: Requests,
  { key, fields }: Address,
  { r, timeoutMs, signal }: ReadOptions = {},
  query: Query = {},
): Promise<Answer> {
  return requests.ask<Answer>('GET', `/v1/keys/${keySegment(key)}`, {
    query: { field: fields, r, timeoutMs, ...query },
    waitMs: timeoutMs,
    signal,
  });
}

export async function write<Answer extends Written>(
  requests: Requests,
  { key, fields }: Address,
  method: string,
  options: WriteOptions = {},
  query: Query = {},
  body?: object,
): Promise<Answer> {
  const takesTtl = body !== undefined && 'ttlMs' in body;
  checkRequestOptions(options, ['cascade', 'hasHappened', ...(takesTtl ? ['ttlMs'] : [])]);
  const { w, sloppy, timeoutMs, idempotencyKey, signal } = options;
  return requests.ask<Answer>(method, `/v1/keys/${keySegment(key)}`, {
    query: { field: fields, w, sloppy, timeoutMs, ...query },
    headers: idempotencyKey === undefined ? {} : { 'idempotency-key': idempotencyKey },
    body,
    waitMs: timeoutMs,
    signal,
  });
}

/** A register: a single value. */
export class RemoteRegister<T extends Storable<T> = Value> extends Handle {
  /** Returns the value, or undefined if there is none. After concurrent writes, returns the winner. */
  async get(options?: ReadOptions): Promise<T | undefined> {
    return (await this.value(options)) as T | undefined;
  }

  /** Returns all concurrent values, winner first. */
  async conflicts(options?: ReadOptions): Promise<T[]> {
    const answer = await this.read<{ value: Json; conflicts?: readonly Json[] }>(options);
    if (answer === undefined) return [];
    return (answer.conflicts ?? [answer.value]).map((value) => fromAnswer(value) as T);
  }

  async set(value: T, options: WriteOptions & TtlOption = {}): Promise<Written> {
    return this.write('PUT', options, { value: sentJson(value), ttlMs: options.ttlMs });
  }

  /** Removes the values that the node has seen; a concurrent `set` survives. */
  delete(options?: WriteOptions): Promise<Written> {
    return this.write('DELETE', options);
  }
}

/** An exact counter. */
export class RemoteCounter extends Handle {
  /** Returns the sum, or 0 if the counter does not exist. A sum beyond ±(2^53 − 1) is rounded; see `exact`. */
  async get(options?: ReadOptions): Promise<number> {
    return Number(await this.exact(options));
  }

  async exact(options?: ReadOptions): Promise<bigint> {
    return BigInt((await this.value(options)) as number | bigint);
  }

  /** Adds a safe integer, positive or negative. The result has the new sum, unless the write was stored as a hint. */
  async add(amount = 1, options?: WriteOptions): Promise<Written & { readonly value: number | bigint }> {
    checkFinite(amount);
    const answer = await this.write<Written & { value: Json }>('POST', options, { op: 'add', amount });
    return { ...answer, value: (answer.value && fromAnswer(answer.value)) as number | bigint };
  }

  subtract(amount = 1, options?: WriteOptions): Promise<Written & { readonly value: number | bigint }> {
    return this.add(-amount, options);
  }

  /** Resets the counter to 0. Concurrent additions survive. */
  reset(options?: WriteOptions): Promise<Written> {
    return this.write('DELETE', options);
  }
}

/** The bias is part of the type, so a misspelt one would address another value. */
function isOffWinning(options: BiasOption = {}): boolean {
  checkOptionNames(options, ['wins']);
  const { wins = 'on' } = options;
  if (wins === 'on' || wins === 'off') return wins === 'off';
  throw new ClientError('InvalidOption', "Option wins must be 'on' or 'off'.", { facts: { option: 'wins' } });
}

/** JSON cannot carry other values. The node rejects all other invalid amounts. */
function checkFinite(amount: number): void {
  if (Number.isFinite(amount)) return;
  const text = `Amount must be a safe integer, not ${typeof amount} ${String(amount)}.`;
  throw new ClientError('InvalidAmount', text, { facts: { amount: String(amount) } });
}

/** A counter that never falls below zero. A client holds no share: it takes from that of the node. */
export class RemoteStock extends Handle {
  /** Returns what is left, or 0 if the stock does not exist. */
  async get(options?: ReadOptions): Promise<number> {
    return Number(await this.value(options));
  }

  /** Returns the amount with its shares by holder, or undefined if the stock does not exist. */
  async report(options: ReadOptions = {}): Promise<StockReport | undefined> {
    checkRequestOptions(options);
    const { r, timeoutMs, signal } = options;
    const { key, fields } = this.address;
    const request = { query: { field: fields, r, timeoutMs }, waitMs: timeoutMs, signal };
    try {
      return await this.requests.ask<StockReport>('GET', `/v1/stocks/${keySegment(key)}`, request);
    } catch (error) {
      if (error instanceof ClientError && error.code === 'NotFound') return undefined;
      throw error;
    }
  }

  /** Adds a whole number from 0. The result's `value` is what is left. */
  add(amount: number, options?: WriteOptions): Promise<Written & { readonly value: number }> {
    return this.#change('add', amount, options);
  }

  /** Takes all of `amount`, or throws `SoldOut` or `ShareUnreachable`. The result's `value` is what is left. */
  take(amount = 1, options?: WriteOptions & TakeOptions): Promise<Written & { readonly value: number }> {
    return this.#change(
      'take',
      amount,
      options ?? undefined,
      options?.hasHappened === true ? { hasHappened: true } : {},
    );
  }

  /** Allows takes that `hasHappened`, until the stock is deleted. It needs admin rights. */
  allowShortfall(options?: WriteOptions): Promise<Written> {
    return this.write('POST', options, { op: 'allowShortfall' });
  }

  /** Records a stocktake: afterwards, `amount` is left. It is safe to repeat. Throws like `take`. */
  recount(amount: number, options?: WriteOptions): Promise<Written & { readonly value: number }> {
    return this.#change('recount', amount, options);
  }

  /** Deletes the stock. A concurrent `add` keeps it. */
  delete(options?: WriteOptions): Promise<Written> {
    return this.write('DELETE', options);
  }

  async #change(
    op: string,
    amount: number,
    options?: WriteOptions,
    more = {},
  ): Promise<Written & { readonly value: number }> {
    checkFinite(amount);
    const answer = await this.write<Written & { value: Json }>('POST', options, { op, amount, ...more });
    return { ...answer, value: Number(fromAnswer(answer.value)) };
  }
}

/** A flag: on or off. */
export class RemoteFlag extends Handle {
  async get(options?: ReadOptions): Promise<boolean> {
    return (await this.value(options)) as boolean;
  }

  enable(options: WriteOptions & TtlOption = {}): Promise<Written> {
    return this.write('PUT', options, { value: true, ttlMs: options.ttlMs });
  }

  disable(options?: WriteOptions): Promise<Written> {
    return this.write('PUT', options, { value: false });
  }
}

/** A set of values. */
export class RemoteSet<T extends Storable<T> = Value> extends Handle {
  /** Returns all elements. Throws `AnswerTooLarge` for a large set; use `values` instead. */
  async get(options?: ReadOptions): Promise<T[]> {
    return (await this.value(options)) as T[];
  }

  async has(element: T, options?: ReadOptions): Promise<boolean> {
    return (await this.value(options, { element: JSON.stringify(sentJson(element)) })) as boolean;
  }

  async add(element: T, options: WriteOptions & TtlOption = {}): Promise<Written> {
    return this.write('POST', options, { op: 'add', value: sentJson(element), ttlMs: options.ttlMs });
  }

  async remove(element: T, options?: WriteOptions): Promise<Written> {
    return this.write('POST', options, { op: 'remove', value: sentJson(element) });
  }

  clear(options?: WriteOptions): Promise<Written> {
    return this.write('DELETE', options);
  }

  /** Yields the elements. Makes one request per page. */
  async *values(options: ReadOptions & PageOptions<T> = {}): AsyncGenerator<T, void> {
    checkPageOptions(options, READ_OPTIONS);
    const { limit, reverse, r, timeoutMs, signal } = options;
    const [after, until] = [options.after, options.until].map((each) =>
      each === undefined ? undefined : JSON.stringify(sentJson(each)),
    );
    const pages = itemsOf<Json>((query) => this.page({ r, timeoutMs, signal }, query), {
      after,
      until,
      limit,
      reverse,
    });
    for await (const element of pages) yield fromAnswer(element) as T;
  }
}

/** An ordered list that replicas can edit concurrently. A negative index counts from the end. */
export class RemoteList<T extends Storable<T> = Value> extends Handle {
  /** Returns all items. Throws `AnswerTooLarge` for a very long list. */
  async get(options?: ReadOptions): Promise<T[]> {
    const value = await this.value(options);
    // The value is an object if the map also has other fields or does not exist.
    return (Array.isArray(value) ? value : itemsOfFields(new Map(Object.entries(value ?? {})))) as T[];
  }

  async push(value: T, options: WriteOptions & TtlOption = {}): Promise<Written> {
    return this.write('POST', options, { op: 'insert', value: sentJson(value), ttlMs: options.ttlMs });
  }

  async insert(index: number, value: T, options: WriteOptions & TtlOption = {}): Promise<Written> {
    return this.write('POST', options, { op: 'insert', value: sentJson(value), index, ttlMs: options.ttlMs });
  }

  move(index: number, to: number, options?: WriteOptions): Promise<Written> {
    return this.write('POST', options, { op: 'move', index, to });
  }

  delete(index: number, count = 1, options?: WriteOptions): Promise<Written> {
    return this.write('POST', options, { op: 'remove', index, count });
  }

  /** Removes the items. Other fields of the map, and documents in it, stay. */
  clear(options?: WriteOptions): Promise<Written> {
    return write(this.requests, this.address, 'DELETE', options, { type: 'list' });
  }
}

/** A map of named fields. A field can have any type, including map. */
export class RemoteMap extends Handle {
  field(name: string): RemotePlace {
    const { key, fields } = this.address;
    return new RemotePlace(this.requests, key, [...fields, name]);
  }

  /** Sets a register field. */
  set<T extends Storable<T>>(name: string, value: T, options?: WriteOptions & TtlOption): Promise<Written> {
    return this.field(name).register<T>().set(value, options);
  }

  /** Reads a register field. */
  get(name: string, options?: ReadOptions): Promise<Value | undefined> {
    return this.field(name).register().get(options);
  }

  delete(name: string, options?: WriteOptions): Promise<Written> {
    return this.field(name).delete(options);
  }

  clear(options?: DeleteOptions): Promise<Written> {
    return write(this.requests, this.address, 'DELETE', options, { type: this.type, cascade: options?.cascade });
  }

  /** Returns the map as a plain object. Throws `AnswerTooLarge` for a large map; use `entries` instead. */
  async toObject(options?: ReadOptions): Promise<{ [name: string]: Value }> {
    return (await this.value(options)) as { [name: string]: Value };
  }

  /** Yields the fields with their values, one item for each type under a name. Makes one request per page. */
  async *entries(options: ReadOptions & PageOptions = {}): AsyncGenerator<ListedField, void> {
    checkPageOptions(options, READ_OPTIONS);
    const pages = itemsOf<ListedField & { value?: Json }>(
      (query) => this.page(options, { ...query, values: true }),
      options,
      ({ field }) => field,
    );
    for await (const { value, ...item } of pages) {
      yield value === undefined ? item : { ...item, value: fromAnswer(value) };
    }
  }
}

/** A key, or a field of a map. It can hold independent values of several types at once. */
export class RemotePlace extends Opaque {
  readonly #requests: Requests;
  readonly #address: Address;

  constructor(requests: Requests, key: string, fields: readonly string[] = []) {
    super();
    this.#requests = requests;
    this.#address = { key, fields };
  }

  register<T extends Storable<T> = Value>(): RemoteRegister<T> {
    return new RemoteRegister<T>(this.#requests, this.#address, 'register');
  }

  counter(): RemoteCounter {
    return new RemoteCounter(this.#requests, this.#address, 'counter');
  }

  stock(): RemoteStock {
    return new RemoteStock(this.#requests, this.#address, 'stock');
  }

  flag(options?: BiasOption): RemoteFlag {
    return new RemoteFlag(this.#requests, this.#address, isOffWinning(options) ? 'flag-disable-wins' : 'flag');
  }

  set<T extends Storable<T> = Value>(options?: BiasOption): RemoteSet<T> {
    return new RemoteSet<T>(this.#requests, this.#address, isOffWinning(options) ? 'set-remove-wins' : 'set');
  }

  map(): RemoteMap {
    return new RemoteMap(this.#requests, this.#address, 'map');
  }

  list<T extends Storable<T> = Value>(): RemoteList<T> {
    return new RemoteList<T>(this.#requests, this.#address, 'map');
  }

  /** Returns the values here, one per type, or an empty array. */
  async things(options?: ReadOptions): Promise<Thing[]> {
    checkRequestOptions(options ?? {});
    try {
      const answer = await read<{ values: readonly JsonThing[] }>(this.#requests, this.#address, options);
      return answer.values.map(thingOf);
    } catch (error) {
      if (error instanceof ClientError && error.code === 'NotFound') return [];
      throw error;
    }
  }

  /** Removes the values of all types that the node has seen here. Concurrent updates survive. */
  delete(options?: DeleteOptions): Promise<Written> {
    return write(this.#requests, this.#address, 'DELETE', options, { cascade: options?.cascade });
  }

  /** Returns the documents stored here, such as those of Yjs or Automerge. */
  async documents(options?: ReadOptions): Promise<StoredDocument[]> {
    const { key, fields } = this.#address;
    checkRequestOptions(options ?? {});
    const { r, timeoutMs, signal } = options ?? {};
    const path = `/v1/documents/${keySegment(key)}`;
    const query = { field: fields, r, timeoutMs };
    type Answer = { items: readonly (Omit<StoredDocument, 'value'> & { readonly value?: Json })[] };
    const { items } = await this.#requests.ask<Answer>('GET', path, { query, waitMs: timeoutMs, signal });
    return items.map(({ value, ...rest }) => ({ ...rest, ...(value !== undefined && { value: fromAnswer(value) }) }));
  }

  /** Reports which members hold everything under the whole key. */
  copies({ signal }: CallOptions = {}): Promise<Copies> {
    return this.#requests.ask<Copies>('GET', `/v1/copies/${keySegment(this.#address.key)}`, { signal });
  }
}

interface JsonThing {
  readonly type: TypeName | 'list';
  readonly value: Json;
  readonly conflicts?: readonly Json[];
}

const thingOf = ({ type, value, conflicts }: JsonThing): Thing => ({
  // As in the library, a list is a map whose value is an array.
  type: type === 'list' ? 'map' : type,
  value: fromAnswer(value),
  ...(conflicts && { conflicts: conflicts.map((each) => fromAnswer(each)) }),
});
