/** Refills the standing reserves of a leaf. A refill is one ask (asks.ts). It has no want, because nobody waits for it. */
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Now } from '../../protocol/terms.ts';
import { type Ask, type Asks, HOPS_MAX, isComplete, richestFirst } from './asks.ts';
import { amountOutside, type Shares } from './shares.ts';

export class Refills {
  /** While this is true, `ask` does nothing. */
  isPaused = false;
  readonly #shares: Shares;
  readonly #asks: Asks;
  /** The latest ask for each standing reserve. */
  readonly #byStock = new Map<Path, Ask>();

  constructor(shares: Shares, asks: Asks) {
    this.#shares = shares;
    this.#asks = asks;
  }

  /** The stocks of which a share may be on its way here. Call `forgetFinished` first, or finished refills count too. */
  get awaited(): Path[] {
    return [...this.#byStock.keys()];
  }

  /** Whether a refill may still bring a gift. */
  get isExpecting(): boolean {
    return [...this.#byStock].some(([map, ask]) => this.#isOpen(map, ask));
  }

  /**
   * Asks the richest running member for what a standing reserve lacks. Nothing waits for the answer, so no take is held
   * up. If a gift arrives, it schedules the next review, which asks for the rest.
   */
  ask(map: Path, lacking: number, { wallMs, monoMs }: Now): void {
    if (this.isPaused) return;
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const amount = Math.min(lacking, amountOutside(shares.holder, ledger));
    const [link] = shares.runningLinks.sort(richestFirst(ledger));
    if (link === undefined || amount === 0) return;
    const purpose = { map, sinceMs: wallMs, origin: shares.holder, isReserving: true };
    const ask = this.#asks.send(link, purpose, HOPS_MAX, amount, monoMs);
    this.#forget(map);
    this.#byStock.set(map, ask);
  }

  /** Forgets the refills for which no further gift is expected. */
  forgetFinished(): void {
    for (const [map, ask] of this.#byStock) if (!this.#isOpen(map, ask)) this.#forget(map);
  }

  /** The refill of a corrupt ledger counts as finished. */
  #isOpen(map: Path, ask: Ask): boolean {
    try {
      return ask.link.state !== 'closed' && !isComplete(ask, this.#shares.ledgerOf(map));
    } catch (error) {
      if (isCorruptionError(error)) return false;
      throw error;
    }
  }

  #forget(map: Path): void {
    const ask = this.#byStock.get(map);
    if (ask === undefined) return;
    this.#asks.forget(ask);
    this.#byStock.delete(map);
  }
}
