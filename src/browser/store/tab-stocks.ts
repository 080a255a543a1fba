/**
 * A tab's stocks. Every tab is the same shareholder (`holder`), and the leader's share manager (share-manager.ts) acts
 * for all of them.
 *
 * The method names that are passed to `onLeader` are sent to other tabs (leader-calls.ts).
 */
import type { ReserveOptions } from '../../../crdts/handles/host.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../crdts/stocks/stock-ledger.ts';
import type { FetchOptions, SpaceStocks } from '../../api/store/space/taking.ts';
import type { Need } from '../../core/replica/stock/escrow-requests.ts';
import type { WaitOptions } from '../../platform/system/waiters.ts';
import type { LeaderCalls } from './leader-calls.ts';

export interface TabStocksParts {
  /** Returns the share manager if the store is open in this tab. */
  readonly here: () => SpaceStocks | undefined;
  /** Whether this tab reads and writes the store directly. */
  readonly isDirect: () => boolean;
  readonly holder: () => string;
  readonly onLeader: LeaderCalls['onLeader'];
}

export class TabStocks implements SpaceStocks {
  readonly #parts: TabStocksParts;

  constructor(parts: TabStocksParts) {
    this.#parts = parts;
  }

  get #direct(): SpaceStocks | undefined {
    return this.#parts.isDirect() ? this.#parts.here() : undefined;
  }

  get isRemote(): boolean {
    return this.#direct === undefined;
  }

  get holder(): string {
    return this.#parts.here()?.holder ?? this.#parts.holder();
  }

  writer(): string {
    return this.#direct?.writer?.() ?? this.holder;
  }

  /** A follower adds to the device's share, which the leader then returns. */
  receiver(map: Path): string | undefined {
    return this.#direct?.receiver?.(map);
  }

  ledgerOf(map: Path): Ledger | undefined {
    return this.#direct?.ledgerOf?.(map);
  }

  isFenced(map: Path): boolean {
    return this.#direct?.isFenced?.(map) ?? false;
  }

  get #here(): SpaceStocks {
    return this.#parts.here() as SpaceStocks;
  }

  fetch(id: string, needs: readonly Need[], options: FetchOptions): Promise<boolean> {
    const here = (_: unknown, rest: WaitOptions): Promise<boolean> =>
      this.#here.fetch(id, needs, { ...options, ...rest });
    return this.#parts.onLeader(here, 'fetchShares', options, id, needs);
  }

  done(id: string): void {
    // The leader forgets the shares by itself if this does not arrive.
    this.#parts.onLeader(async () => this.#here.done(id), 'sharesUsed', {}, id).catch(() => {});
  }

  reserve(map: Path, amount: number, options: ReserveOptions = {}): Promise<void> {
    const here = (_: unknown, rest: WaitOptions): Promise<void> =>
      this.#here.reserve(map, amount, { ...options, ...rest });
    return this.#parts.onLeader(here, 'reserve', options, map, amount);
  }

  release(map: Path): Promise<void> {
    return this.#parts.onLeader(() => this.#here.release(map), 'release', {}, map);
  }
}
