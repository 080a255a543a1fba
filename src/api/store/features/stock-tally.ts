/**
 * Sums the overdrafts, shortfalls and stranded shares of all spaces on a member, for its status and metrics. Only a loaded space
 * reviews its stocks, so the last result of each is stored.
 */
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import type { Keeper } from '../../../core/replica/stock/keeper.ts';
import type { StockStatus } from '../../../core/replica/stock/reviews.ts';
import { readChecksummed, withChecksum } from '../../../core/sync/checksummed.ts';
import type { Node } from '../../../runtime/node/node.ts';
import type { MemberStockStatus } from '../../types/status.ts';

/** Followed by the name of a space. It lies beside the keys of stock-index.ts. */
const TALLIES: Key = 'h\0\0Ks';
/** The most unloaded spaces that are remembered. */
const REMEMBERED_MAX = 10_000;
/** The most spaces that the status names. */
const NAMES_MAX = 10;
const COUNTS = ['overdrawn', 'unpaid', 'stranded', 'short'] as const;

export class StockTally {
  readonly #node: Node;
  readonly #bySpace = new Map<string, StockStatus>();

  constructor(node: Node) {
    this.#node = node;
    for (const [key, value] of node.subject().engine.store.range(TALLIES, endOfKeys(TALLIES))) {
      const status = readChecksummed(value, (reader) => ({
        overdrawn: reader.varint(),
        unpaid: reader.varint(),
        stranded: reader.varint(),
        ...(!reader.done && { short: reader.varint() }),
      }));
      if (status !== null) this.#bySpace.set(Buffer.from(key.slice(TALLIES.length), 'latin1').toString(), status);
    }
  }

  /** Takes in the state of a loaded space. */
  note(space: string, { status, isHandingOver: isReviewing }: Keeper): void {
    const known = this.#bySpace.get(space);
    if (COUNTS.every((name) => known?.[name] === status?.[name])) return;
    // A review of all stocks has not reached the remembered ones yet.
    if (known === undefined ? this.#bySpace.size < REMEMBERED_MAX : !isReviewing) this.#set(space, status);
  }

  #set(space: string, status: StockStatus | undefined): void {
    const key = TALLIES + Buffer.from(space).toString('latin1');
    if (status === undefined) {
      this.#bySpace.delete(space);
      return this.#node.keepAll(() => this.#node.subject().engine.store.delete(key));
    }
    this.#bySpace.set(space, status);
    const writer = new Writer();
    for (const count of COUNTS.flatMap((name) => status[name] ?? [])) writer.varint(count);
    this.#node.keep(key, withChecksum(writer.finish()));
  }

  /** `own` is the status of the default space. Forgets the spaces that are not `isStored` any more. */
  sum(own: StockStatus | undefined, isStored: (space: string) => boolean): MemberStockStatus | undefined {
    for (const space of this.#bySpace.keys()) if (!isStored(space)) this.#set(space, undefined);
    if (this.#bySpace.size === 0) return own;
    const sumOf = (name: keyof StockStatus): number =>
      [...this.#bySpace.values()].reduce((sum, each) => sum + (each[name] ?? 0), own?.[name] ?? 0);
    const spaces = [...this.#bySpace.keys()].slice(0, NAMES_MAX);
    return {
      overdrawn: sumOf('overdrawn'),
      unpaid: sumOf('unpaid'),
      stranded: sumOf('stranded'),
      ...(sumOf('short') > 0 && { short: sumOf('short') }),
      spaces,
    };
  }
}
