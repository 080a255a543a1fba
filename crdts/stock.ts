/** The handle of a stock: a counter that never falls below zero. stock-ledger.ts explains how. */
import { HearsayError } from './error.ts';
import type { Host, StockKeeper } from './host.ts';
import type { Path } from './path.ts';
import { Ledger } from './stock-ledger.ts';
import { isHolder } from './stock-path.ts';

/**
 * An amount that never falls below zero, even while replicas are cut off from each other. It is divided into shares,
 * and each replica takes only from its own.
 */
export class StockHandle<W> {
  readonly #host: Host<W>;
  /** Internal. The path of the map that holds the stock. */
  readonly path: Path;

  constructor(host: Host<W>, path: Path) {
    this.#host = host;
    this.path = path;
  }

  /** Returns what is left in all shares, as far as this replica knows. Returns 0 if the stock does not exist. */
  get(): number {
    return Number(this.#ledger.amount);
  }

  /** The part of the amount that this replica can take without a network. */
  get share(): number {
    return Number(this.#ledger.shareOf(this.#keeper.holder));
  }

  /** The id under which this replica holds its share. */
  get holder(): string {
    return this.#keeper.holder;
  }

  /** Returns the shares that are not empty, by holder. */
  shares(): Record<string, number> {
    const ledger = this.#ledger;
    const shares = ledger.holders.map((holder) => [holder, Number(ledger.shareOf(holder))] as const);
    return Object.fromEntries(shares.filter(([, share]) => share > 0));
  }

  /** Adds `amount`, as after a delivery. Throws `InvalidAmount` unless it is a whole number from 0. */
  add(amount: number): W {
    const keeper = this.#keeper;
    return this.#host.write(this.#ledger.add(keeper.holder, amount, keeper.receiver?.()));
  }

  /**
   * Takes `amount` (default 1), all or nothing. Fails with `SoldOut` if less is left, and with `ShareTooSmall` if other
   * replicas hold it. Throws `InvalidAmount`.
   */
  take(amount = 1): W {
    return this.#host.write(this.#ledger.take(this.#keeper.holder, amount));
  }

  /** Moves `amount` from this replica's share to that of another `holder`. Throws like `take`, or `InvalidOption`. */
  give(holder: string, amount: number): W {
    if (!isHolder(holder))
      throw new HearsayError('InvalidOption', `${String(holder)} is not the id of a holder.`, { option: 'holder' });
    return this.#host.write(this.#ledger.give(this.#keeper.holder, amount, holder));
  }

  get #ledger(): Ledger {
    return new Ledger(this.#host, this.path);
  }

  get #keeper(): StockKeeper {
    const { stocks } = this.#host;
    if (stocks !== undefined) return stocks;
    throw new HearsayError('NotPermitted', 'This view of the data holds no share of a stock.');
  }
}
