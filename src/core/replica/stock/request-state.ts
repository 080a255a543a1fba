/**
 * The state of one request for escrow (escrow-requests.ts).
 *
 * A local request goes through these states, which `RequestState` describes. A peer's request is `lacking` until it is
 * answered and removed.
 *
 *     begin ─▶ lacking ◀──▶ ready ──holdIfReady──▶ held ─▶ end
 *                 └─▶ failed
 */
import type { HearsayError } from '../../../../crdts/errors/error.ts';
import type { Link } from '../../sync/link.ts';
import type { EscrowRpc, Purpose } from './escrow-rpcs.ts';

/**
 * - `lacking`: this replica's share does not cover the request.
 * - `ready`: the share covers the request, but the caller does not know that yet. If the share shrinks, the request is
 *   `lacking` again.
 * - `held`: the caller has been told that the share is here. No peer is asked again, even if the share shrinks.
 * - An error: the request has failed, and keeps the error until the caller reads it. It no longer keeps a share from
 *   peers. A corrupt ledger fails a request in any state.
 */
type RequestState = 'lacking' | 'ready' | 'held' | HearsayError;

/** The peer that has sent a request, and that gets the answer. */
export interface Requester {
  readonly link: Link;
  /** The number that the peer has given to its `want`. The answer repeats it. */
  readonly rpcNumber: number;
}

interface NewRequest extends Purpose {
  /** Null for a local request. */
  readonly requester: Requester | null;
  /**
   * For a local request, the share that the caller needs. For a peer's request, the total that all gifts from this
   * replica to that peer should reach, including the earlier ones.
   */
  readonly amount: number;
  /** How many more times the request may be passed on to another replica. */
  readonly hops: number;
}

/**
 * A need for an amount of one stock. The router (request-router.ts) works on it in *attempts*. In one attempt, it asks
 * the suitable peers in turn, and asks no link twice with the same number of hops.
 */
export interface EscrowRequest extends NewRequest {
  state: RequestState;
  /** The monotonic time at which a `lacking` request fails, or a `held` request is dropped. */
  deadlineMs: number;
  /** The RPCs that the current attempt has sent. */
  rpcs: EscrowRpc[];
  /** The monotonic time before which the next attempt does not begin. */
  retryMs: number;
  /** `Ledger.volume` when the current attempt began. If the volume differs later, the ledger has changed meanwhile. */
  volumeBefore: bigint;
}

export function newRequest(fields: NewRequest, deadlineMs: number): EscrowRequest {
  return { ...fields, state: 'lacking', deadlineMs, rpcs: [], retryMs: 0, volumeBefore: 0n };
}

/** Whether the node has begun the request, or has passed it to this replica. Asking that node would form a cycle. */
export const hasComeFrom = ({ origin, requester }: EscrowRequest, node: string): boolean =>
  node === origin || node === requester?.link.info?.node;

/** Whether the current attempt has asked on this link, with this number of hops. */
export const wasAsked = ({ rpcs }: EscrowRequest, link: Link, hops: number): boolean =>
  rpcs.some((rpc) => rpc.link === link && rpc.hops === hops);
