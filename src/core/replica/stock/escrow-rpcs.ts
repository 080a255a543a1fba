/**
 * Sends the RPCs that ask a peer for escrow, and matches the answers to them. One RPC is a `want` message and the
 * `gave` that answers it. It serves either a request for escrow (request-router.ts), which may need several RPCs, or
 * the refill of a standing reserve (refills.ts).
 *
 * ⚑ stock-total: a `want` names the total that the gifts from its receiver to its sender should reach, instead of an
 * amount to add. So a repeated or late message moves nothing more. For example, B has given 7 to A in the past, and A
 * needs 3 more. A sends the total 10, and B gives 3. If the message arrives again, B's gifts already add up to 10, and
 * B gives nothing.
 */
import { fromByteString } from '../../../../crdts/encoding/bytes.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import type { Gave } from '../../protocol/messages.ts';
import { unhex } from '../../protocol/terms.ts';
import type { Link } from '../../sync/link.ts';
import { clamped, nodeOf, type Shares } from './shares.ts';

/** How often a request can be passed on: by a leaf's member to another member, and by that member to a shareholder. */
export const HOPS_MAX = 2;

/** The properties of a request that stay the same while it is passed from replica to replica. */
export interface Purpose {
  /** The path of the map that holds the stock. */
  readonly map: Path;
  /** When the original caller began to wait, by its own wall clock. Older requests are served first. */
  readonly sinceMs: number;
  /**
   * The id of the original caller's node. It breaks ties between requests of the same age. That node is never asked.
   */
  readonly origin: string;
  /** Whether the share is for a reservation instead of a take. Leaves are then not asked for their shares. */
  readonly isReserving: boolean;
}

/** One `want` that this replica has sent, and its answer. */
export interface EscrowRpc {
  /** The link on which the message was sent. An answer on any other link is ignored. */
  readonly link: Link;
  /**
   * How many times the request may be passed on, beginning with the peer. With 0, the peer gives only from its own
   * share.
   */
  readonly hops: number;
  /** The number of the message, which the answer repeats. */
  readonly number: number;
  /** The monotonic time at which the message was sent. */
  readonly sentMs: number;
  /** The peer's answer, once it has arrived. The peer's gifts may arrive after it. */
  answer?: Gave;
}

export class EscrowRpcs {
  readonly #shares: Shares;
  /** The RPCs whose answers are still of interest, by their number. */
  readonly #byNumber = new Map<number, EscrowRpc>();
  /** The number of the latest RPC. */
  #lastNumber = 0;

  constructor(shares: Shares) {
    this.#shares = shares;
  }

  /** Asks the peer for `amount` more than it has given so far. The RPC stays registered until `forget` is called. */
  send(link: Link, purpose: Purpose, hops: number, amount: number, nowMs: number): EscrowRpc {
    const shares = this.#shares;
    const { map, sinceMs, isReserving } = purpose;
    this.#lastNumber++;
    const number = this.#lastNumber;
    const givenSoFar = shares.ledgerOf(map).givenBy(nodeOf(link), shares.self);
    const total = clamped(givenSoFar + BigInt(amount));
    const path = fromByteString(map);
    const origin = unhex(purpose.origin);
    shares.send(link, { type: 'want', request: number, path, total, sinceMs, origin, hops, isReserving });
    shares.core.count('stock: want sent');
    const rpc = { link, hops, number, sentMs: nowMs };
    this.#byNumber.set(number, rpc);
    return rpc;
  }

  /** Handles a peer's `gave`. The answer to an RPC that was forgotten is ignored. */
  answered(link: Link, message: Gave): void {
    const rpc = this.#byNumber.get(message.request);
    if (rpc?.link === link) rpc.answer = message;
  }

  forget({ number }: EscrowRpc): void {
    this.#byNumber.delete(number);
  }
}

/**
 * Whether the RPC can bring nothing more. The answer alone does not show that, because it may overtake the peer's
 * gifts. So this ledger must also have the gifts and takes that the peer's ledger had when it answered.
 */
export const isComplete = ({ link, answer }: EscrowRpc, ledger: Ledger): boolean =>
  answer !== undefined && ledger.writtenBy(nodeOf(link)) >= answer.written && ledger.taken >= answer.taken;

export type LinkOrder = (a: Link, b: Link) => number;

/** Returns a comparator that puts the link to the peer with the largest share first. */
export function richestFirst(ledger: Ledger): LinkOrder {
  return (a, b) => Number(ledger.shareOf(nodeOf(b)) - ledger.shareOf(nodeOf(a)));
}
