/** The handle of a stock: a counter that never falls below zero. stock-ledger.ts explains how. */
import { Opaque } from '../handles/opaque.ts';
import { HearsayError } from '../errors/error.ts';
import type { Completion, Host, ReserveOptions, StockManager } from '../handles/host.ts';
import type { Path } from '../encoding/path.ts';
import { checkedAmount, Ledger } from './stock-ledger.ts';
import { isShareholder } from './stock-path.ts';
import { refuseWriteOptions } from '../handles/misplaced-options.ts';

export interface TakeOptions {
  /**
   * The items are gone already, as when a customer holds them. The take then succeeds at once, also offline and beyond what is
   * left. It throws `NotPermitted` unless the stock `allowsShortfall`. Default: false.
   */
  readonly hasHappened?: boolean | undefined;
}

/**
 * An amount that never falls below zero, even while replicas are cut off from each other. It is divided into shares,
 * and each replica takes only from its own, unless the stock `allowsShortfall`.
 */
export class StockHandle<W> extends Opaque {
  readonly #host: Host<W>;
  /** Internal. The path of the map that holds the stock. */
  readonly path: Path;

  constructor(host: Host<W>, path: Path) {
    super();
    this.#host = host;
    this.path = path;
  }

  /** Internal. Like other handles, it leads `live` to its store. */
  protected get spaceHost(): Host<W> {
    return this.#host;
  }

  /** Returns what is left in all shares, as far as this replica knows. Returns 0 if the stock does not exist. */
  get(): number {
    return Number(this.#ledger.amount);
  }

  /** False before the first addition, and after a delete. */
  get exists(): boolean {
    return this.#ledger.exists;
  }

  /** The part of the amount that this replica can take without a network. */
  get share(): number {
    const manager = this.#manager;
    return manager.isFenced?.(this.path) === true ? 0 : Number(this.#ledger.shareOf(manager.holder));
  }

  /** Whether `take` accepts the option `hasHappened`. */
  get allowsShortfall(): boolean {
    return this.#ledger.allowsShortfall;
  }

  /** How much more was taken than added, as far as this replica knows. `get()` is then 0. Additions cover this first. */
  get shortfall(): number {
    return Number(this.#ledger.shortfall);
  }

  /** The id under which this replica holds its share. */
  get holder(): string {
    return this.#manager.holder;
  }

  /** Returns the shares that are not empty, by holder. */
  shares(): Record<string, number> {
    const ledger = this.#ledger;
    const shares = ledger.holders.map((holder) => [holder, Number(ledger.shareOf(holder))] as const);
    return Object.fromEntries(shares.filter(([, share]) => share > 0));
  }

  /**
   * Adds `amount`, as after a delivery. What a leaf adds goes to the share of a member. Throws `InvalidAmount` unless it is
   * a whole number from 0.
   */
  add(amount: number): W {
    refuseWriteOptions(arguments[1]);
    const writer = this.#writer;
    return this.#host.write(this.#ledger.add(writer, amount, this.#manager.receiver?.(this.path)));
  }

  /**
   * Takes `amount` (default 1), all or nothing. Await it before you hand anything out.
   *
   * If its own share is too small, a store asks the replicas that it can reach. The write then rejects with `SoldOut` if
   * less is left, or with `ShareUnreachable`. Inside a batch, and without a store, it cannot wait, and throws `SoldOut` or
   * `ShareTooSmall`. Throws `InvalidAmount`.
   */
  take(amount = 1, { hasHappened }: TakeOptions = {}): W {
    refuseWriteOptions(arguments[1]);
    return taking(this.#host, () => this.#take(amount, hasHappened === true));
  }

  #take(amount: number, hasHappened: boolean): W {
    const writer = this.#writer;
    return this.#host.write(
      hasHappened ? this.#ledger.takeHappened(writer, amount) : this.#spendable(amount).take(writer, amount),
    );
  }

  /**
   * Allows takes that `hasHappened`, until the stock is deleted. More can then be taken than there is. It creates the stock
   * if needed. Members refuse it from a leaf, unless the same batch creates the stock.
   */
  allowShortfall(): W {
    refuseWriteOptions(arguments[0]);
    const writer = this.#writer;
    return this.#host.write(this.#ledger.allowShortfall(writer));
  }

  /**
   * Records a stocktake: adds or takes the difference between `amount` and what this replica knows to be left. So a repeat
   * writes nothing, and a sale that arrives later lowers the result. It creates the stock if needed. Unless that
   * `allowsShortfall`, a lower count fails like `take`.
   */
  recount(amount: number): W {
    refuseWriteOptions(arguments[1]);
    return taking(this.#host, () => {
      const ledger = this.#ledger;
      const excess = Number(ledger.amount - BigInt(checkedAmount(amount)));
      if (excess > 0) return this.#take(excess, ledger.allowsShortfall);
      const lacking = Number(ledger.lackingFor(amount));
      return lacking === 0 && ledger.exists ? this.#host.write([]) : this.add(lacking);
    });
  }

  /**
   * Moves `amount` from this replica's share to that of another `holder`. A leaf returns what it has not reserved. Throws
   * `SoldOut`, `ShareTooSmall`, `InvalidAmount`, `InvalidOption`.
   */
  give(holder: string, amount: number): W {
    refuseWriteOptions(arguments[2]);
    if (!isShareholder(holder))
      throw new HearsayError('InvalidOption', `${String(holder)} is not the id of a holder.`, { option: 'holder' });
    const writer = this.#writer;
    return this.#host.write(this.#spendable(amount).give(writer, amount, holder));
  }

  /**
   * Makes this replica's share at least `amount`, for takes without a network. The replica keeps that much, also across
   * restarts, until it takes or releases it, or until a take elsewhere finds no other share. Rejects like `take`. A
   * reserve that `isStanding` takes what it can get instead, and is refilled until `release`.
   */
  reserve(amount: number, options?: ReserveOptions): Completion {
    return this.#manager.reserve?.(this.path, checkedAmount(amount), options) ?? needsStore();
  }

  /** Ends the reservation. A leaf returns its share, at once or when it next connects. */
  release(): Completion {
    return this.#manager.release?.(this.path) ?? needsStore();
  }

  get #ledger(): Ledger {
    return this.#host.stocks?.ledgerOf?.(this.path) ?? new Ledger(this.#host, this.path);
  }

  #spendable(amount: number): Ledger {
    const manager = this.#manager;
    const isFenced = checkedAmount(amount) > 0 && manager.isFenced?.(this.path) === true;
    if (isFenced) throw this.#ledger.shortage(manager.holder, amount, true);
    return this.#ledger;
  }

  get #writer(): string {
    const manager = this.#manager;
    return manager.writer?.() ?? manager.holder;
  }

  get #manager(): StockManager {
    const { stocks } = this.#host;
    if (stocks !== undefined) return stocks;
    throw new HearsayError('NotPermitted', 'This view of the data holds no share of a stock.');
  }
}

const taking = <W>(host: Host<W>, attempt: () => W): W =>
  host.taking === undefined ? attempt() : host.taking(attempt);

function needsStore(): never {
  throw new HearsayError('NotPermitted', 'Only a store can reserve a share. Use give() to move one.');
}
