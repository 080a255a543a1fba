/**
 * Moves stocks for move.ts. A copy would leave the shares with their holders, who could go on selling. So the amount is
 * first spent in the source, by giving it to a *carrier*: a holder that no replica is, named after the destination.
 *
 *     gather all shares here ─▶ give them to the carrier ─▶ wait for a quorum of the source
 *       ─▶ add to the target, with a receipt ─▶ wait for a quorum of the target ─▶ the carrier takes all; close the stock
 *
 * The receipt is all that the carrier has ever delivered, so a repeated move adds only the rest. After an interruption,
 * the source shows the amount as the carrier's share, which nobody can take.
 */
import type { Edit } from '../../../crdts/engine.ts';
import { HearsayError, hasCode } from '../../../crdts/error.ts';
import { removalsUnder } from '../../../crdts/handles.ts';
import type { Host } from '../../../crdts/host.ts';
import { endOfPrefix, nameAt, type Path } from '../../../crdts/path.ts';
import { StockHandle } from '../../../crdts/stock.ts';
import { Ledger } from '../../../crdts/stock-ledger.ts';
import { linePath, type StockRecord, stockPrefix, stockRecordAt } from '../../../crdts/stock-path.ts';
import { generationAt } from '../../../crdts/stock-records.ts';
import { counterValue } from '../../../crdts/types/counter.ts';
import { registerConflicts, removeRecord, setRegister } from '../../../crdts/types/register.ts';
import { MOVE_NOTES } from '../../core/replica/data/expiry.ts';
import { hashOf } from '../files/records.ts';
import type { ConflictOptions, SourceRecord } from './move-plan.ts';

/** The hosts of the two spaces, and the name of the target. */
export interface StockHosts {
  readonly source: Host<unknown>;
  readonly target: Host<unknown> & { batch(compose: () => unknown): PromiseLike<unknown> };
  readonly space: string;
}

/** The move of one generation. `record` is its flag. Each method reads the spaces anew, and writes nothing. */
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
    this.#carrier = hashOf(JSON.stringify([hosts.space, this.#stock.map, this.#targetMap])).toString('hex', 0, 12);
  }

  /** The target has a stock of its own, and the options do not say what to do with it. */
  get isConflict(): boolean {
    return this.#meetsOther && this.#options.addsCounters !== true && this.#options.prefer === undefined;
  }

  /** Brings the rest of the amount into this member's share. Throws `ShareUnreachable`. */
  async gather(): Promise<void> {
    const { source } = this.#hosts;
    const stock = new StockHandle(source, this.#stock.map);
    try {
      await stock.reserve(stock.get() - (stock.shares()[this.#carrier] ?? 0));
    } catch (error) {
      // A sale has lowered the amount meanwhile. `spend` notices what is missing.
      if (hasCode(error, ['SoldOut'])) return;
      if (!hasCode(error, ['ShareUnreachable'])) throw error;
      const key = nameAt(this.#stock.map, 0);
      const { holders } = (error as HearsayError).facts;
      const text =
        `The stock in ${JSON.stringify(key)} cannot move, because unreachable replicas hold a part of it: ${String(holders)}. ` +
        'Connect them, or reclaim their shares if they are lost. Then repeat the move.';
      throw new HearsayError('ShareUnreachable', text, { key, holders });
    }
  }

  /** Returns the source's edits that give the amount to the carrier, or null if others hold a part of it. */
  spend(): Edit[] | null {
    const [ledger, holder] = [this.#ledger, holderOf(this.#hosts.source)];
    const rest = ledger.amount - ledger.shareOf(this.#carrier);
    return ledger.exists && ledger.shareOf(holder) >= rest ? ledger.give(holder, Number(rest), this.#carrier) : null;
  }

  /** Writes to the target what the carrier has yet to deliver. Call it inside a batch of the target. */
  deliver(): void {
    const { source, target } = this.#hosts;
    const { map, generation } = this.#stock;
    const receipt = this.#receipts + generation;
    const settled = counterValue(source.entries(linePath(map, { generation, writer: this.#carrier, sign: '-', other: '' })));
    const total = Number(settled + this.#ledger.shareOf(this.#carrier));
    const receipts = registerConflicts(target.entries(receipt), 0) as number[];
    const amount = Math.max(0, total - Math.max(Number(settled), ...receipts));
    const winner = this.#meetsOther && this.#options.addsCounters !== true ? this.#options.prefer : undefined;
    if (winner === 'source') target.write(removalsUnder(target, stockPrefix(this.#targetMap)));
    if (winner !== 'target' && (amount > 0 || receipts.length === 0)) new StockHandle(target, this.#targetMap).add(amount);
    // It is written again even if it is the same, so that the quorum of this batch covers it.
    target.write([setRegister(receipt, Math.max(total, ...receipts), 0)]);
  }

  /** Returns the source's edits that end the move. `amount` is what the carrier had at the delivery. */
  settle(amount: bigint): { edits: Edit[]; isClosed: boolean } {
    const ledger = this.#ledger;
    const taken = amount < this.carried ? amount : this.carried;
    const isClosed = ledger.amount === taken;
    const edits = ledger.take(this.#carrier, Number(taken));
    return { edits: isClosed ? [...edits, removeRecord(this.record.path)] : edits, isClosed };
  }

  get carried(): bigint {
    return this.#ledger.shareOf(this.#carrier);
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

const holderOf = (host: Host<unknown>): string => new StockHandle(host, '').holder;
