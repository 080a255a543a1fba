/**
 * Moves stocks for move.ts. A copy would leave the shares with their shareholders, who could go on selling. So the
 * amount is first spent in the source, by giving it to a *carrier*: a shareholder that is not a replica. Its name is a
 * hash of the source and the destination. That name and the path of the receipts are stored, and must not change.
 *
 *     gather all shares here ─▶ give them to the carrier ─▶ wait for a quorum of the source
 *       ─▶ add to the target, with a receipt ─▶ wait for a quorum of the target ─▶ the carrier takes all; close the stock
 *
 * The receipt is all that the carrier has ever delivered, so a repeated move adds only the rest. After an interruption,
 * the source shows the amount as the carrier's share, which nobody can take or reclaim: the target may have it already.
 *
 * A shortfall moves the other way round: it is taken from the target, with a receipt of its own, and the carrier then adds it
 * to the source.
 */
import { randomUUID } from 'node:crypto';
import type { Edit } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { removalsUnder } from '../../../crdts/handles/handles.ts';
import type { Host, StockManager } from '../../../crdts/handles/host.ts';
import { endOfPrefix, type Path } from '../../../crdts/encoding/path.ts';
import { StockHandle } from '../../../crdts/stocks/stock.ts';
import { Ledger } from '../../../crdts/stocks/stock-ledger.ts';
import {
  CARRIER_DIGITS,
  isCarrier,
  linePath,
  type StockRecord,
  stockPrefix,
  stockRecordAt,
} from '../../../crdts/stocks/stock-path.ts';
import { generationAt } from '../../../crdts/stocks/stock-records.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { registerConflicts, removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { MOVE_NOTES } from '../../core/replica/data/expiry.ts';
import type { Need } from '../../core/replica/stock/escrow-requests.ts';
import { hashOf } from '../files/records.ts';
import type { ConflictOptions, SourceRecord } from './plan.ts';

/** Follows the path of a receipt in that of the shortfall's. */
const SHORTFALL = '-';

/** The hosts of the two spaces, and the name of the target. */
export interface StockHosts {
  readonly source: Host<unknown>;
  readonly target: Host<unknown> & { batch(compose: () => unknown): PromiseLike<unknown> };
  readonly space: string;
  /** That of the source. src/api/store/space/taking.ts has the contracts. */
  readonly manager: StockManager & {
    fetch(
      id: string,
      needs: readonly Need[],
      options: { sinceMs: number; isReserving: boolean; signal: AbortSignal | undefined },
    ): Promise<unknown>;
    done(id: string): void;
  };
}

/** What the source had for the target at one moment. At most one of the two is positive. */
export interface Load {
  readonly amount: bigint;
  readonly shortfall: bigint;
}

/** The move of one generation of a stock (stock-ledger.ts). `record` is its flag. Each method reads the spaces anew. */
export class StockMove {
  readonly record: SourceRecord;
  readonly #hosts: StockHosts;
  readonly #options: ConflictOptions;
  readonly #stock: StockRecord;
  readonly #targetMap: Path;
  readonly #carrier: string;

  constructor(record: SourceRecord, hosts: StockHosts, options: ConflictOptions) {
    this.record = record;
    this.#hosts = hosts;
    this.#options = options;
    this.#stock = stockRecordAt(record.path) as StockRecord;
    this.#targetMap = (stockRecordAt(record.targetPath) as StockRecord).map;
    const route = JSON.stringify([hosts.space, this.#stock.map, this.#targetMap]);
    this.#carrier = hashOf(route).toString('hex', 0, CARRIER_DIGITS / 2);
  }

  /** The target has a stock of its own, and the options do not say what to do with it. */
  get isConflict(): boolean {
    return this.#meetsOther && this.#options.addsCounters !== true && this.#options.prefer === undefined;
  }

  /** What this member's share must be. */
  get need(): Need {
    const { map } = this.#stock;
    const ledger = new Ledger(this.#hosts.source, map);
    return { map, amount: Number(ledger.amount - ledger.shareOf(this.#carrier)) };
  }

  /** Returns the source's edits that give the amount to the carrier, or null if others hold a part of it. */
  spend(): Edit[] | null {
    const [ledger, { manager }] = [this.#ledger, this.#hosts];
    const holder = manager.writer?.() ?? manager.holder;
    if (manager.isFenced?.(this.#stock.map) === true) return null;
    const rest = ledger.amount - ledger.shareOf(this.#carrier);
    return ledger.exists && ledger.shareOf(holder) >= rest ? ledger.give(holder, Number(rest), this.#carrier) : null;
  }

  /** Writes to the target what the carrier has yet to deliver. Call it inside a batch of the target. */
  deliver(): void {
    const { source, target } = this.#hosts;
    const { map, generation } = this.#stock;
    const receipt = this.#receipts + generation;
    const settled = counterValue(
      source.entries(linePath(map, { generation, writer: this.#carrier, sign: '-', other: '' })),
    );
    const total = Number(settled + this.#ledger.shareOf(this.#carrier));
    const receipts = registerConflicts(target.entries(receipt), 0) as number[];
    const amount = Math.max(0, total - Math.max(Number(settled), ...receipts));
    const winner = this.#meetsOther && this.#options.addsCounters !== true ? this.#options.prefer : undefined;
    if (winner === 'source') target.write(removalsUnder(target, stockPrefix(this.#targetMap)));
    if (winner !== 'target' && (amount > 0 || receipts.length === 0))
      new StockHandle(target, this.#targetMap).add(amount);
    if (winner !== 'target' && this.#ledger.allowsShortfall) new StockHandle(target, this.#targetMap).allowShortfall();
    // An addition to the source may have covered a shortfall that an interrupted move had delivered, so `owed` can be negative.
    const covered = Number(this.#ledger.writtenBy(this.#carrier) - settled);
    const shortfall = covered + Number(this.#ledger.shortfall);
    const owed =
      shortfall - Math.max(covered, ...(registerConflicts(target.entries(receipt + SHORTFALL), 0) as number[]));
    if (winner !== 'target' && owed !== 0) {
      const stock = new StockHandle(target, this.#targetMap);
      if (owed > 0) stock.take(owed, { hasHappened: true });
      else stock.add(-owed);
    }
    if (shortfall > 0 || owed !== 0) target.write([setRegister(receipt + SHORTFALL, shortfall, 0)]);
    // It is written again even if it is the same, so that the quorum of this batch covers it.
    target.write([setRegister(receipt, Math.max(total, ...receipts), 0)]);
  }

  /** Returns the source's edits that end the move, given the `load` at the delivery. */
  settle({ amount, shortfall }: Load): { edits: Edit[]; isClosed: boolean } {
    const [ledger, now] = [this.#ledger, this.load];
    const taken = amount < now.amount ? amount : now.amount;
    const isClosed = ledger.amount === taken && now.shortfall === shortfall;
    const edits = ledger.take(this.#carrier, Number(taken));
    if (shortfall > 0n) edits.push(...ledger.add(this.#carrier, Number(shortfall), this.#hosts.manager.holder));
    return { edits: isClosed ? [...edits, removeRecord(this.record.path)] : edits, isClosed };
  }

  get load(): Load {
    const ledger = this.#ledger;
    return { amount: ledger.shareOf(this.#carrier), shortfall: ledger.shortfall };
  }

  get #ledger(): Ledger {
    return generationAt(this.#hosts.source, this.record.path);
  }

  /** The prefix of the receipts, one per generation. */
  get #receipts(): Path {
    return `${MOVE_NOTES}s${this.#carrier}`;
  }

  get #meetsOther(): boolean {
    const { target } = this.#hosts;
    const [receipt] = target.scan(this.#receipts, endOfPrefix(this.#receipts));
    return receipt === undefined && new Ledger(target, this.#targetMap).exists;
  }
}

/** Fetches all shares, and calls `spend` in the turn in which they are here. Throws `ShareUnreachable`. */
export async function withAllShares<Result>(
  { manager }: StockHosts,
  moves: readonly StockMove[],
  signal: AbortSignal | undefined,
  spend: () => Result,
): Promise<Result> {
  const id = randomUUID();
  const needs = new Map(moves.map(({ need }) => [need.map, need]));
  try {
    await manager
      .fetch(
        id,
        [...needs.values()].filter(({ amount }) => amount > 0),
        { sinceMs: Date.now(), isReserving: false, signal },
      )
      .catch((error: HearsayError) => {
        if (error.code === 'ShareUnreachable') throw unreachable(error);
        // Otherwise a sale has lowered an amount meanwhile. A stock that is not whole is left for the next pass.
        if (error.code !== 'SoldOut') throw error;
      });
    return spend();
  } finally {
    manager.done(id);
  }
}

function unreachable({ facts }: HearsayError): HearsayError {
  const holders = facts['holders'] as readonly string[];
  const why = holders.some(isCarrier)
    ? 'its move to another space or key was interrupted. Repeat that move first.'
    : `unreachable replicas hold a part of it: ${String(holders)}. Connect them, or reclaim their shares if they are lost. Then repeat the move.`;
  const text = `The stock in ${JSON.stringify(facts['key'])} cannot move, because ${why}`;
  return new HearsayError('ShareUnreachable', text, facts);
}
