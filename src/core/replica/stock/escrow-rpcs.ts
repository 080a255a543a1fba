/**
 * Sends `want` messages, and matches the answers to them. An *ask* is one such message that this replica has sent, for a
 * want (request-router.ts) or for a standing reserve (refills.ts).
 *
 * ⚑ stock-total: a `want` names the total that the line from its receiver to its sender should reach. So a repeated or
 * late message moves nothing more.
 */
import { fromByteString } from '../../../../crdts/encoding/bytes.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import type { Ledger } from '../../../../crdts/stocks/stock-ledger.ts';
import type { Gave } from '../../protocol/messages.ts';
import { unhex } from '../../protocol/terms.ts';
import type { Link } from '../../sync/link.ts';
import { clamped, nodeOf, type Shares } from './shares.ts';

/** How often a want is passed on: by a leaf's member to another member, and by that member to a holder. */
export const HOPS_MAX = 2;

/** What stays the same while a want is passed from replica to replica. */
export interface Purpose {
  /** The path of the map that holds the stock. */
  readonly map: Path;
  /** When the first caller began to wait, by its wall clock. Older wants are served first. */
  readonly sinceMs: number;
  /** The id of the first caller's node. It orders wants of the same age, and that node is never asked. */
  readonly origin: string;
  /** Whether the share is for a reservation. Leaves are then not asked. */
  readonly isReserving: boolean;
}

export interface EscrowRpc {
  /** The link on which the message was sent. An answer on any other link is ignored. */
  readonly link: Link;
  /** How many times the peer may pass the want on. */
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
  /** The asks of all current attempts and refills, by their request number. */
  readonly #byNumber = new Map<number, EscrowRpc>();
  /** The request number of the latest ask. */
  #lastNumber = 0;

  constructor(shares: Shares) {
    this.#shares = shares;
  }

  /** Asks the peer for `amount` more than it has given so far, and registers the ask for its answer. */
  send(link: Link, purpose: Purpose, hops: number, amount: number, nowMs: number): EscrowRpc {
    const shares = this.#shares;
    const { map, sinceMs, isReserving } = purpose;
    this.#lastNumber++;
    const number = this.#lastNumber;
    const givenSoFar = shares.ledgerOf(map).givenBy(nodeOf(link), shares.self);
    const total = clamped(givenSoFar + BigInt(amount));
    const path = fromByteString(map);
    const origin = unhex(purpose.origin);
    const { shard } = shares.core.engine;
    shares.send(link, { type: 'want', shard, request: number, path, total, sinceMs, origin, hops, isReserving });
    shares.core.count('stock: want sent');
    const rpc = { link, hops, number, sentMs: nowMs };
    this.#byNumber.set(number, rpc);
    return rpc;
  }

  /** Handles a peer's `gave`. The answer to an ask that was forgotten is ignored. */
  answered(link: Link, message: Gave): void {
    const rpc = this.#byNumber.get(message.request);
    if (rpc?.link === link) rpc.answer = message;
  }

  forget({ number }: EscrowRpc): void {
    this.#byNumber.delete(number);
  }
}

/** Whether the peer has answered, and this ledger shows the gifts and takes that the peer's ledger had then. */
export const isComplete = ({ link, answer }: EscrowRpc, ledger: Ledger): boolean =>
  answer !== undefined && ledger.writtenBy(nodeOf(link)) >= answer.written && ledger.taken >= answer.taken;

export type LinkOrder = (a: Link, b: Link) => number;

export function richestFirst(ledger: Ledger): LinkOrder {
  return (a, b) => Number(ledger.shareOf(nodeOf(b)) - ledger.shareOf(nodeOf(a)));
}
