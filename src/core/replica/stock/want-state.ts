/**
 * The state of one want (wants.ts).
 *
 * An own want goes through these states (see `WantState`). A peer's want is `lacking` until it is answered and removed.
 *
 *     begin ─▶ lacking ◀──▶ ready ──holdIfReady──▶ held ─▶ end
 *                 └─▶ failed
 */
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Link } from '../../sync/link.ts';
import type { Ask, Purpose } from './asks.ts';

/**
 * - `lacking`: this replica's share does not cover the want.
 * - `ready`: the share covers the want, but the caller does not know that yet. If the share shrinks, the want is
 *   `lacking` again.
 * - `held`: the caller has been told that the share is here. The want is not pursued again, even if the share shrinks.
 * - An error: the want has failed, and the error waits for the caller. The want no longer keeps a share from peers.
 *   A corrupt ledger fails a want in any state.
 */
type WantState = 'lacking' | 'ready' | 'held' | HearsayError;

/** Where the answer to a peer's want goes. */
export interface Asker {
  readonly link: Link;
  /** The number that the peer has given to its message. */
  readonly request: number;
}

interface NewWant extends Purpose {
  /** The peer that asks. Null for an own want. */
  readonly asker: Asker | null;
  /** For an own want, the share that the caller needs. For a peer's want, the total that all gifts to it should reach. */
  readonly amount: number;
  /** How many more times the want may be passed on. */
  readonly hops: number;
}

/** A want is pursued in *attempts*. In one attempt, no link is asked twice with the same number of hops. */
export interface Want extends NewWant {
  state: WantState;
  /** The monotonic time at which a `lacking` want fails, or a `held` want is dropped. */
  deadlineMs: number;
  /** The asks of the current attempt. */
  asks: Ask[];
  /** The monotonic time before which the next attempt does not begin. */
  retryMs: number;
  /** `Ledger.volume` when the current attempt began. If the volume differs later, the ledger has changed meanwhile. */
  volumeBefore: bigint;
}

export function newWant(fields: NewWant, deadlineMs: number): Want {
  return { ...fields, state: 'lacking', deadlineMs, asks: [], retryMs: 0, volumeBefore: 0n };
}

/** Whether the node has started the want, or has passed it to this replica. */
export const hasComeFrom = ({ origin, asker }: Want, node: string): boolean =>
  node === origin || node === asker?.link.info?.node;

/** Whether the current attempt has asked on this link, with this number of hops. */
export const wasAsked = ({ asks }: Want, link: Link, hops: number): boolean =>
  asks.some((ask) => ask.link === link && ask.hops === hops);
