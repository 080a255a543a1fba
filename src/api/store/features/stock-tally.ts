/**
 * Counts the stocks with a problem (an overdraft, a shortfall or a stranded share) in all spaces on a member, for the
 * member's status and metrics.
 *
 * Only a loaded space reviews its stocks. A problem must not vanish from the status when its space is unloaded or the
 * member restarts, so the last counts of each space are stored. For example:
 *
 *     event in the space shop:1                 its manager reports   the tally remembers
 *     a review finds two stranded stocks        stranded: 2           stranded: 2
 *     the space is unloaded                                           stranded: 2
 *     it is loaded, and a review is under way   stranded: 1           stranded: 2
 *     the review ends                           stranded: 2           stranded: 2
 *     the shares are reclaimed                  no problem            nothing
 */
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../../crdts/ordered/stored-map.ts';
import type { ShareManager } from '../../../core/replica/stock/share-manager.ts';
import type { StockStatus } from '../../../core/replica/stock/audits.ts';
import { readChecksummed, withChecksum } from '../../../core/sync/checksummed.ts';
import type { Node } from '../../../runtime/node/node.ts';
import type { MemberStockStatus } from '../../types/status.ts';

/** The key of a space's counts is this prefix and the space's name. It lies beside the keys of stock-index.ts. */
const TALLIES: Key = 'h\0\0Ks';
/** The most spaces that are remembered. The problems of further spaces are left out of the sums. */
const REMEMBERED_MAX = 10_000;
/** The most spaces that the status names. */
const NAMES_MAX = 10;
/** The counts in their stored order, which `decodeStatus` must match. Only the last count may be absent. */
const COUNTS = ['overdrawn', 'unpaid', 'stranded', 'short'] as const;

export class StockTally {
  /** The member, in whose store the counts are kept. */
  readonly #node: Node;
  /** The stored counts, by the name of the space. A space without problems has no entry. */
  readonly #bySpace = new Map<string, StockStatus>();

  /** Loads the stored counts. A corrupt entry is skipped. */
  constructor(node: Node) {
    this.#node = node;
    for (const [key, value] of node.subject().engine.store.range(TALLIES, endOfKeys(TALLIES))) {
      const status = decodeStatus(value);
      if (status !== null) this.#bySpace.set(spaceOf(key), status);
    }
  }

  /** Updates the counts of a loaded space from its share manager. Writes only if a count has changed. */
  note(space: string, { status, isHandingOver: isReviewing }: ShareManager): void {
    const remembered = this.#bySpace.get(space);
    const isUnchanged = COUNTS.every((name) => remembered?.[name] === status?.[name]);
    if (isUnchanged) return;
    if (remembered === undefined && this.#bySpace.size >= REMEMBERED_MAX) return;
    // During a review of all stocks, the share manager may not have reached the stocks that had a problem last time. The
    // manager's counts may then be too low, so the remembered counts stay until the review ends.
    if (remembered !== undefined && isReviewing) return;
    if (status === undefined) this.#forget(space);
    else this.#remember(space, status);
  }

  #remember(space: string, status: StockStatus): void {
    this.#bySpace.set(space, status);
    this.#node.keep(keyOf(space), encodeStatus(status));
  }

  #forget(space: string): void {
    this.#bySpace.delete(space);
    this.#node.keepAll(() => this.#node.subject().engine.store.delete(keyOf(space)));
  }

  /** Deletes the counts of the spaces that the member no longer stores. */
  prune(isStored: (space: string) => boolean): void {
    for (const space of this.#bySpace.keys()) if (!isStored(space)) this.#forget(space);
  }

  /** Adds the stored counts to `own`, the status of the default space. Returns `undefined` if no space has a problem. */
  sum(own: StockStatus | undefined): MemberStockStatus | undefined {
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

/** A key has one character per byte, so the name of the space is spelled in its UTF-8 bytes. */
const keyOf = (space: string): Key => TALLIES + Buffer.from(space).toString('latin1');
const spaceOf = (key: Key): string => Buffer.from(key.slice(TALLIES.length), 'latin1').toString();

function encodeStatus(status: StockStatus): Uint8Array {
  const writer = new Writer();
  for (const count of COUNTS.flatMap((name) => status[name] ?? [])) writer.varint(count);
  return withChecksum(writer.finish());
}

/** Returns null if the bytes are corrupt. */
function decodeStatus(bytes: Uint8Array): StockStatus | null {
  return readChecksummed(bytes, (reader) => {
    const overdrawn = reader.varint();
    const unpaid = reader.varint();
    const stranded = reader.varint();
    if (reader.done) return { overdrawn, unpaid, stranded };
    const short = reader.varint();
    return { overdrawn, unpaid, stranded, short };
  });
}
