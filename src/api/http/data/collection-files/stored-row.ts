/**
 * Reads the stored rows of a described collection.
 *
 * A collection or row is *described* if the member has its schema as plain data (src/core/schema/description.ts).
 * src/app/collections/schema/definition.ts explains the internal fields of a row.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { readStored } from '../../../../../crdts/errors/corruption.ts';
import { type Host, isPresent, readRecord } from '../../../../../crdts/handles/host.ts';
import { endOfPrefix, parsePath, type Path } from '../../../../../crdts/encoding/path.ts';
import { isPosition } from '../../../../../crdts/lists/positions.ts';
import { isId, ORDER, REMAINS_SUFFIXES, suffixOf } from '../../../../../crdts/rows/row-layout.ts';
import { Ledger } from '../../../../../crdts/stocks/stock-ledger.ts';
import { counterValue } from '../../../../../crdts/types/counter.ts';
import { registerValue } from '../../../../../crdts/types/register.ts';
import type { Value } from '../../../../../crdts/encoding/value.ts';
import { plainNumber } from '../../../../core/inspect/reading.ts';
import type { DescribedCollection } from '../../../../core/schema/catalog.ts';
import type { DescribedField } from '../../../../core/schema/described-field.ts';
import { existsIn, mapAt } from '../../../../core/schema/row-records.ts';
import type { ApiStore } from '../../../types/api-store.ts';

/** Use it within one synchronous step. Everything throws `RecordDamaged`. */
export class StoredRow {
  readonly map: Path;
  /** `leftovers` are the remains of an edit that met a delete, and of a purge. They read as empty. */
  readonly state: 'present' | 'without id' | 'leftovers';
  readonly #host: Host<unknown>;

  /** Throws `PathTooLong`. */
  constructor(host: Host<unknown>, { name }: DescribedCollection, id: string) {
    this.#host = host;
    this.map = mapAt(`${name}/${id}`);
    if (existsIn(host, this.map)) this.state = 'present';
    else this.state = REMAINS_SUFFIXES.some((suffix) => this.#has(this.map + suffix)) ? 'leftovers' : 'without id';
  }

  /** In the manual order. Rows without one have '', and come first. */
  get position(): string {
    const position = this.register(ORDER);
    return typeof position === 'string' && isPosition(position) ? position : '';
  }

  register(storedName: string): Value | undefined {
    if (this.state === 'leftovers') return undefined;
    return readRecord(this.#host, this.map + suffixOf(storedName, 'register'), registerValue);
  }

  /** Returns an array for a set, and undefined for a field without a value. */
  value({ description: { storedName, type } }: DescribedField): Value | undefined {
    if (this.state === 'leftovers') return undefined;
    if (type === 'register') return this.register(storedName);
    const path = this.map + suffixOf(storedName, type);
    if (type === 'counter')
      return this.#has(path) ? plainNumber(readRecord(this.#host, path, counterValue)) : undefined;
    return readStored(path, () => (type === 'set' ? this.#elements(path) : this.#amount(path)));
  }

  #elements(set: Path): Value[] | undefined {
    const elements: Value[] = [];
    for (const [path, entries] of this.#host.scan(set, endOfPrefix(set)))
      if (isPresent(path, entries, this.#host.nowMs())) elements.push(parsePath(path).element as Value);
    return elements.length === 0 ? undefined : elements;
  }

  #amount(stock: Path): Value | undefined {
    const ledger = new Ledger(this.#host, stock);
    return ledger.exists ? plainNumber(ledger.amount) : undefined;
  }

  #has(path: Path): boolean {
    return readRecord(this.#host, path, (entries, nowMs) => isPresent(path, entries, nowMs));
  }
}

/** The rows to read between two turns of the event loop: a few milliseconds of work. */
export const PAGE_ROWS = 200;

/** Yields the ids of all maps in the collection, in pages. */
export async function* idPages(
  store: ApiStore,
  { name }: DescribedCollection,
  signal: AbortSignal,
): AsyncGenerator<string[], void> {
  const prefix = `${name}/`;
  let after: string | undefined;
  do {
    const { items, next } = await store.inspect().list({ prefix, after, limit: PAGE_ROWS, signal });
    const ids = items.filter(({ type }) => type === 'map').map((item) => item.name.slice(prefix.length));
    yield [...new Set(ids)].filter(isId);
    after = next ?? undefined;
    await nextTurn();
    signal.throwIfAborted();
  } while (after !== undefined);
}
