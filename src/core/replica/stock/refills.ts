/**
 * Refills the standing reserves of a leaf. A *standing reserve* is a share that the leaf keeps at a fixed amount while
 * it is connected, so that it can go on selling when it is offline. For example, a till with a standing reserve of 5
 * sells 2. Its next review (reviews.ts) finds that 2 are lacking, and this class asks a member for them.
 *
 * A refill is a single RPC (escrow-rpcs.ts). It needs no request for escrow (escrow-requests.ts), because no caller
 * waits for it.
 */
import { isCorruptionError } from '../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Now } from '../../protocol/terms.ts';
import { type EscrowRpc, type EscrowRpcs, HOPS_MAX, isComplete, richestFirst } from './escrow-rpcs.ts';
import { amountOutside, type Shares } from './shares.ts';

export class Refills {
  /** While this is true, `refill` does nothing. */
  isPaused = false;
  readonly #shares: Shares;
  readonly #rpcs: EscrowRpcs;
  /** The latest RPC for each stock with a standing reserve. */
  readonly #byStock = new Map<Path, EscrowRpc>();

  constructor(shares: Shares, rpcs: EscrowRpcs) {
    this.#shares = shares;
    this.#rpcs = rpcs;
  }

  /** The stocks of which a share may be on its way here. Call `forgetFinished` first, or finished refills count too. */
  get awaited(): Path[] {
    return [...this.#byStock.keys()];
  }

  /** Whether a refill may still bring a gift. */
  get isExpecting(): boolean {
    return [...this.#byStock].some(([map, rpc]) => this.#isOpen(map, rpc));
  }

  /**
   * Asks the richest member that is not closing for the amount that a standing reserve lacks. Nothing waits for the
   * answer, so no take is delayed. If a gift arrives, it schedules the next review, which asks for any amount that is
   * still lacking.
   */
  refill(map: Path, lacking: number, { wallMs, monoMs }: Now): void {
    if (this.isPaused) return;
    const shares = this.#shares;
    const ledger = shares.ledgerOf(map);
    const amount = Math.min(lacking, amountOutside(shares.self, ledger));
    const [link] = shares.runningLinks.sort(richestFirst(ledger));
    if (link === undefined || amount === 0) return;
    const purpose = { map, sinceMs: wallMs, origin: shares.self, isReserving: true };
    const rpc = this.#rpcs.send(link, purpose, HOPS_MAX, amount, monoMs);
    this.#forget(map);
    this.#byStock.set(map, rpc);
  }

  /** Forgets the refills for which no further gift is expected. */
  forgetFinished(): void {
    for (const [map, rpc] of this.#byStock) if (!this.#isOpen(map, rpc)) this.#forget(map);
  }

  /** Whether the RPC may still bring a gift. If the ledger is corrupt, the refill counts as finished. */
  #isOpen(map: Path, rpc: EscrowRpc): boolean {
    try {
      return rpc.link.state !== 'closed' && !isComplete(rpc, this.#shares.ledgerOf(map));
    } catch (error) {
      if (isCorruptionError(error)) return false;
      throw error;
    }
  }

  #forget(map: Path): void {
    const rpc = this.#byStock.get(map);
    if (rpc === undefined) return;
    this.#rpcs.forget(rpc);
    this.#byStock.delete(map);
  }
}
