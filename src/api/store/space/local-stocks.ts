/**
 * The stocks of a space that runs in this process. A *stock* is a counter that never falls below zero. Its *ledger*
 * divides the amount into *shares*, which replicas hold. A stock is identified by `map`, the path of the map that stores it.
 *
 * The *share manager* (src/core/replica/stock/share-manager.ts) moves shares between replicas. It is synchronous, so this class turns
 * its state into promises: `until` registers a check, and `moved` runs the checks again. taking.ts has the contract of
 * `fetch` and `done`.
 *
 * A store that ends gives its shares away: a leaf with `returnAll`, and a member with features/hand-over.ts.
 *
 * A *standing reserve* is an amount that a leaf keeps in its share. After a take, it asks the members for a *refill*. A
 * *gift* is the write that moves a part of a share to another replica.
 */
import type { Edit } from '../../../../crdts/engine/engine.ts';
import { HearsayError, hasCode } from '../../../../crdts/errors/error.ts';
import type { ReserveOptions } from '../../../../crdts/handles/host.ts';
import { endOfPrefix, keyPrefix, type Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import { placeOfStock, stockPrefix } from '../../../../crdts/stocks/stock-path.ts';
import type { ShareManager } from '../../../core/replica/stock/share-manager.ts';
import { clamped } from '../../../core/replica/stock/shares.ts';
import type { Need } from '../../../core/replica/stock/escrow-requests.ts';
import { check, checkWait } from '../../../platform/system/checks.ts';
import { Waiters } from '../../../platform/system/waiters.ts';
import { QUORUM_TIMEOUT_MS } from '../../../runtime/node/limits.ts';
import { type Node, now } from '../../../runtime/node/node.ts';
import { type FetchOptions, keepsAddition, type SpaceStocks } from './taking.ts';

/** How long a store that ends waits for a member to take its shares. */
export const RETURN_MS = 3_000;

export interface LocalStocksParts {
  readonly node: Node;
  readonly manager: ShareManager;
  /** Whether reads under this prefix show what the replica has. False if, for example, an open batch has edits there. */
  readonly isPlain: (prefix: Path) => boolean;
  /** Whether a write with this operation id has already been applied. */
  readonly isRepeated: (operationId: string) => boolean;
  /** Throws `NotPermitted` or `OutsideInterests`. */
  readonly checkWritable: (path: Path) => void;
}

/** Returns true to end the wait, an error to fail it, and false to go on waiting. */
type Check = () => boolean | HearsayError;

export class LocalStocks implements SpaceStocks {
  readonly manager: ShareManager;
  readonly #parts: LocalStocksParts;
  readonly #node: Node;
  readonly #waiters = new Waiters<Check, true | HearsayError>();

  constructor(parts: LocalStocksParts) {
    this.#parts = parts;
    this.#node = parts.node;
    this.manager = parts.manager;
  }

  get holder(): string {
    return this.manager.shareholder;
  }

  /** Like `holder`, but first settles the id, which a leaf's first event could otherwise still change. */
  writer(): string {
    if (!this.manager.hasWriter && this.#node.state === 'open') this.#node.keepAll(() => this.manager.takeWriter());
    return this.holder;
  }

  /** Returns the member whose share an addition raises, or undefined if it raises this replica's own share. */
  receiver(map: Path): string | undefined {
    const receiver = this.manager.receiver();
    return receiver === undefined || keepsAddition(map) ? undefined : receiver;
  }

  /** Returns undefined if the manager's ledger may differ from what a read shows (see `isPlain`). */
  ledgerOf(map: Path): Ledger | undefined {
    return this.#parts.isPlain(stockPrefix(map)) ? this.manager.ledgerOf(map) : undefined;
  }

  /** Whether the ledger may overstate this replica's share, for example because the share was reclaimed. */
  isFenced(map: Path): boolean {
    return this.manager.isFenced(map);
  }

  // ---------------------------------------------------------------- waiting

  /** Runs all pending checks. Call it after each turn in which something happened. */
  moved(): void {
    for (const check of this.#waiters.keys()) {
      const outcome = check();
      if (outcome !== false) this.#waiters.resolve(check, outcome);
    }
  }

  end(error: HearsayError): void {
    this.#waiters.rejectAll(error);
  }

  /** Waits until `check` passes. It sets no timer: either the manager's deadline or `signal` must end the wait. */
  async until(check: Check, signal: AbortSignal | undefined): Promise<void> {
    const outcome = check() || (await this.#waiters.wait(check, { signal }));
    if (outcome !== true) throw outcome;
  }

  async fetch(id: string, needs: readonly Need[], options: FetchOptions): Promise<boolean> {
    const { timeoutMs = QUORUM_TIMEOUT_MS, signal, operationId, sinceMs, isReserving } = options;
    const { requests } = this.manager;
    const isRepeated = (): boolean => operationId !== undefined && this.#parts.isRepeated(operationId);
    signal?.throwIfAborted();
    for (const { map } of needs) this.#parts.checkWritable(map);
    if (isRepeated()) return true;
    // The manager creates one request per need, and only requests have deadlines. A caller without needs would stay for ever.
    if (needs.length === 0) return false;
    this.#node.disk.checkRoom();
    this.writer();
    this.#node.change((replica, at) =>
      replica.withStocks(at, () => requests.begin(id, needs, { sinceMs, timeoutMs, isReserving }, at)),
    );
    await this.until(() => isRepeated() || requests.holdIfReady(id, now()), signal);
    return isRepeated();
  }

  done(id: string): void {
    this.#node.run(() => this.manager.requests.end(id));
  }

  /** Runs an import or a stocktake while no other connected member runs one (stock-turns.ts). */
  async inTurn<Result>(work: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
    return (await import('./stock-turns.ts')).inTurn(this.#node, this, work, signal);
  }

  // ---------------------------------------------------------------- reserving and returning

  async reserve(map: Path, amount: number, { isStanding = false, ...options }: ReserveOptions = {}): Promise<void> {
    checkWait(options);
    const { manager } = this;
    const isMember = this.#node.subject().identity.self.role === 'member';
    check('isStanding', isStanding, typeof isStanding === 'boolean', 'true or false');
    check('isStanding', isStanding, !(isStanding && isMember), 'false on a member, which keeps an even share anyway');
    if (!manager.isResident && isMember)
      throw new HearsayError('NotPermitted', 'This member does not hold the data, so it cannot keep a share of it.');
    const id = Math.random().toString(36);
    try {
      await this.fetch(id, [{ map, amount }], { ...options, sinceMs: Date.now(), isReserving: true }).catch(
        (error: unknown) => {
          // A standing reserve gets the rest when there is more.
          if (!isStanding || !hasCode(error, ['SoldOut', 'ShareUnreachable'])) throw error;
        },
      );
      this.#node.change((replica, at) => replica.withStocks(at, () => manager.reserve(map, amount, isStanding)));
    } finally {
      this.done(id);
    }
    await this.#node.flush();
  }

  async release(map: Path): Promise<void> {
    const { manager } = this;
    this.#node.disk.checkRoom();
    this.#node.change(() => manager.reserve(map, 0));
    const edits = manager.isResident ? [] : manager.handOver(map);
    await (edits.length > 0 ? this.#node.write(edits) : this.#node.flush());
  }

  /** The number of stocks in which a leaf has a share. */
  get heldCount(): number {
    return this.#node.state === 'open' ? this.manager.held().length : 0;
  }

  /** Whether a share for a standing reserve may be on its way to this leaf. */
  get isRefilling(): boolean {
    return this.#node.state === 'open' && this.manager.isRefilling;
  }

  /** Like `heldCount`, after `returnAll`. An unanswered refill counts as one, because its share may be on its way here. */
  get unreturnedCount(): number {
    return this.heldCount + Number(this.isRefilling);
  }

  /** Stops the refills of standing reserves, until `resumeRefills`. */
  pauseRefills(): void {
    this.manager.pauseRefills();
  }

  resumeRefills(): void {
    this.#node.run(() => this.manager.resumeRefills());
  }

  /** A leaf's current shares, as `fetchBack` takes them. */
  get shares(): Need[] {
    const { manager } = this;
    const held = this.#node.state === 'open' ? manager.held() : [];
    return held.map((map) => ({ map, amount: clamped(manager.ledgerOf(map).shareOf(manager.shareholder)) }));
  }

  /**
   * Resolves with the number of stocks whose shares `returnAll` could not bring to a member. A broken connection can look
   * open for seconds, and a share that is given away then is of use to nobody. So a member must answer a read first.
   */
  async countStuck(): Promise<number> {
    const { manager } = this;
    const held = this.#node.state === 'open' ? manager.held() : [];
    const returnable = held.filter((map) => manager.handOver(map).length > 0);
    const [first] = returnable;
    if (first === undefined) return held.length;
    const start = keyPrefix(placeOfStock(first).key);
    try {
      await this.#node.quorum.pull({ start, end: endOfPrefix(start) }, { copies: 1, timeoutMs: RETURN_MS });
      return held.length - returnable.length;
    } catch {
      return held.length;
    }
  }

  /**
   * On a leaf that ends: gives all shares to a connected member, and waits a moment until that has them. The gifts count as
   * unsent writes until then. Standing reserves are not refilled until `fetchBack`. Returns undefined if there is nothing to
   * do. Never rejects.
   */
  returnAll(): Promise<unknown> | undefined {
    this.pauseRefills();
    const returning = this.#returnHeld();
    return this.isRefilling ? Promise.all([returning, this.#returnRefills().catch(() => {})]) : returning;
  }

  /** Waits for the refills that were under way, and gives those shares back to a member too. */
  async #returnRefills(): Promise<void> {
    await this.until(() => !this.isRefilling, AbortSignal.timeout(RETURN_MS));
    await this.#returnHeld();
  }

  #returnHeld(): Promise<void> | undefined {
    const node = this.#node;
    const returns = node.state === 'open' ? this.manager.held().map((map) => this.manager.handOver(map)) : [];
    return returns.some((edits) => edits.length > 0) ? this.#send(returns).catch(() => {}) : undefined;
  }

  /**
   * On a leaf that stays after all: asks the members for the `shares` that it had before `returnAll`, and waits a moment for
   * them. The leaf keeps them, because `returnAll` leaves its reservations in place. Never rejects.
   */
  async fetchBack(shares: readonly Need[]): Promise<void> {
    this.resumeRefills();
    const needs = shares.filter(({ amount }) => amount > 0);
    if (needs.length === 0 || !this.#node.hasMember) return;
    const id = Math.random().toString(36);
    // The caller is about to throw the error that has made the leaf stay.
    await this.fetch(id, needs, { sinceMs: Date.now(), timeoutMs: RETURN_MS, isReserving: true }).catch(() => {});
    this.done(id);
  }

  async #send(returns: readonly (readonly Edit[])[]): Promise<void> {
    const dots = returns.flatMap((edits) => this.#node.write(edits).dots);
    await this.#node.quorum.replicate(dots, { copies: 1, timeoutMs: RETURN_MS });
  }
}
