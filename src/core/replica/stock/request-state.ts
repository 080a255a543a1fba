/**
 * The state of one want (escrow-requests.ts).
 *
 * An own want goes through these states (see `WantState`). A peer's want is `lacking` until it is answered and removed.
 *
 *     begin ─▶ lacking ◀──▶ ready ──holdIfReady──▶ held ─▶ end
 *                 └─▶ failed
 */
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Link } from '../../sync/link.ts';
import type { EscrowRpc, Purpose } from './escrow-rpcs.ts';

/**
 * - `lacking`: this replica's share does not cover the want.
 * - `ready`: the share covers the want, but the caller does not know that yet. If the share shrinks, the want is
 *   `lacking` again.
 * - `held`: the caller has been told that the share is here. The want is not pursued again, even if the share shrinks.
 * - An error: the want has failed, and the error waits for the caller. The want no longer keeps a share from peers.
 *   A corrupt ledger fails a want in any state.
 */
type RequestState = 'lacking' | 'ready' | 'held' | HearsayError;

/** Where the answer to a peer's want goes. */
export interface Requester {
  readonly link: Link;
  /** The number that the peer has given to its message. */
  readonly rpcNumber: number;
}

interface NewRequest extends Purpose {
  /** The peer that asks. Null for an own want. */
  readonly requester: Requester | null;
  /** For an own want, the share that the caller needs. For a peer's want, the total that all gifts to it should reach. */
  readonly amount: number;
  /** How many more times the want may be passed on. */
  readonly hops: number;
}

/** A want is pursued in *attempts*. In one attempt, no link is asked twice with the same number of hops. */
export interface EscrowRequest extends NewRequest {
  state: RequestState;
  /** The monotonic time at which a `lacking` want fails, or a `held` want is dropped. */
  deadlineMs: number;
  /** The asks of the current attempt. */
  rpcs: EscrowRpc[];
  /** The monotonic time before which the next attempt does not begin. */
  retryMs: number;
  /** `Ledger.volume` when the current attempt began. If the volume differs later, the ledger has changed meanwhile. */
  volumeBefore: bigint;
}

export function newRequest(fields: NewRequest, deadlineMs: number): EscrowRequest {
  return { ...fields, state: 'lacking', deadlineMs, rpcs: [], retryMs: 0, volumeBefore: 0n };
}

/** Whether the node has started the want, or has passed it to this replica. */
export const hasComeFrom = ({ origin, requester }: EscrowRequest, node: string): boolean =>
  node === origin || node === requester?.link.info?.node;

/** Whether the current attempt has asked on this link, with this number of hops. */
export const wasAsked = ({ rpcs }: EscrowRequest, link: Link, hops: number): boolean =>
  rpcs.some((rpc) => rpc.link === link && rpc.hops === hops);
