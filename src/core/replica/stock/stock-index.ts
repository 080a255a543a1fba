/**
 * Stores what a replica must know about stocks beside their records. None of it is replicated. There are three kinds of
 * key, and each ends with the path of a stock's map:
 *
 *     i <map>            The stock is *listed* in the index, so it is reviewed when the membership changes.
 *     r <map> → amount   The app has reserved this amount. A further byte marks a standing reserve.
 *     f <map>            The stock is *fenced*: the replica may lack lines that it has written itself
 *                        (share-manager.ts). If the path is empty, all stocks are fenced.
 *
 * Without the index, finding the stocks would take a scan of all records. A member lists every stock that has a line. A
 * leaf lists only those in which a line names it, or of which it has a standing reserve.
 */
import type { Path } from '../../../../crdts/encoding/path.ts';
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import { type Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';

/** These keys are in the range for a replica's own state (../../sync/key-spaces.ts). */
export const LISTED_STOCKS: Key = 'h\0\0Ki';
const RESERVED: Key = 'h\0\0Kr';
const FENCED: Key = 'h\0\0Kf';

/** Pass this to `fence` to fence all stocks. */
export const EVERY_STOCK: Path = '';

export interface Reservation {
  readonly amount: number;
  /** Whether the leaf refills the reservation while it is connected (refills.ts). */
  readonly isStanding: boolean;
}

const NONE: Reservation = { amount: 0, isStanding: false };

export class StockIndex {
  /**
   * Whether a stock was listed when the replica started, or has been since. While it is false, fences and reviews of
   * all stocks are skipped.
   */
  isUsed: boolean;
  readonly #store: OrderedStore;
  readonly #fenced = new Set<Path>();

  constructor(store: OrderedStore) {
    this.#store = store;
    this.isUsed = this.page('', 1).length > 0;
    if (this.isUsed)
      for (const [key] of store.range(FENCED, endOfKeys(FENCED))) this.#fenced.add(key.slice(FENCED.length));
  }

  /** Lists the stock. Returns true if it was not listed before. */
  add(map: Path): boolean {
    if (this.#store.get(LISTED_STOCKS + map) !== undefined) return false;
    this.#store.put(LISTED_STOCKS + map, NO_BYTES);
    return (this.isUsed = true);
  }

  /** Removes the stock from the index, with its reservation and its fence. Call it when a leaf evicts the stock. */
  delete(map: Path): void {
    for (const kind of [LISTED_STOCKS, RESERVED, FENCED]) this.#store.delete(kind + map);
    this.#fenced.delete(map);
  }

  /** Returns up to `limit` stocks after `after`, in path order. */
  page(after: Path, limit: number): Path[] {
    const keys = this.#store.range(`${LISTED_STOCKS}${after}\0`, endOfKeys(LISTED_STOCKS), { limit });
    return Array.from(keys, ([key]) => key.slice(LISTED_STOCKS.length));
  }

  /**
   * Returns the amount 0 if nothing is reserved. A corrupt reservation counts as none, so a leaf gives that share back.
   */
  reservationOf(map: Path): Reservation {
    const stored = this.#store.get(RESERVED + map);
    const read = (reader: Reader): Reservation => ({
      amount: reader.varint(),
      isStanding: !reader.done && reader.byte() === 1,
    });
    return (stored && readChecksummed(stored, read)) ?? NONE;
  }

  reserve(map: Path, { amount, isStanding }: Reservation): void {
    const stored = this.reservationOf(map);
    if (amount === stored.amount && (amount === 0 || isStanding === stored.isStanding)) return;
    if (amount === 0) return this.#store.delete(RESERVED + map);
    const writer = new Writer();
    writer.varint(amount);
    if (isStanding) writer.byte(1);
    this.#store.put(RESERVED + map, withChecksum(writer.finish()));
  }

  get hasFences(): boolean {
    return this.#fenced.size > 0;
  }

  isFenced(map: Path): boolean {
    return this.hasFences && (this.#fenced.has(EVERY_STOCK) || this.#fenced.has(map));
  }

  fence(map: Path): void {
    if (!this.isUsed || this.#fenced.has(map)) return;
    this.#fenced.add(map);
    this.#store.put(FENCED + map, NO_BYTES);
  }

  liftFences(): void {
    for (const map of this.#fenced) this.#store.delete(FENCED + map);
    this.#fenced.clear();
  }
}
