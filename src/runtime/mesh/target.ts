/**
 * A target is a node to stay connected to, or a join URL whose node is not yet known. This file defines its state, and
 * mesh.ts and dialler.ts act on it.
 *
 *     idle ──▶ waiting ──▶ queued ──▶ dialling ──▶ idle (linked)
 *      ▲         ▲                       │ failed: try the next address or, after the last one,
 *      │         └───────────────────────┘ back off (redial.ts)
 *      └── linked, or not wanted
 *
 * A target is *doubtful* if it appears only in the member list and has never been linked. That list may contain
 * thousands of nodes that never existed (member-list.ts).
 */
import type { Connection, Dial } from '../../platform/transport/contract.ts';
import { NEVER_DIALLED, type Redial } from '../../platform/transport/redial.ts';
import { AddressBook, type AddressSource } from './address-book.ts';

export type Phase =
  | { readonly type: 'idle' }
  | { readonly type: 'waiting'; readonly atMs: number; readonly timer: unknown }
  | { readonly type: 'queued' }
  | { readonly type: 'dialling'; readonly attempt: Attempt };

export const IDLE: Phase = { type: 'idle' };

export interface Target {
  node: string | null;
  readonly rank: number;
  readonly book: AddressBook;
  /** True if there has been a link with it. */
  hasConnected: boolean;
  redial: Redial;
  phase: Phase;
  isWanted: boolean;
  /** True if the failure detector suspects the node, so that its links may be dead. */
  isSuspected: boolean;
  /** The addresses tried in the current dial round. */
  readonly tried: Set<string>;
  /** When the last round began. */
  lastRoundMs: number | null;
  lastError: string | null;
  /** Why each address has last failed, since the last link. */
  readonly failedAt: Map<string, string>;
  /** The last refusal. It is kept while there is no link, however other attempts end. */
  refusal: string | null;
}

export interface Attempt {
  readonly url: string;
  /** The targets that share this attempt. */
  readonly targets: Set<Target>;
  readonly beganMs: number;
  readonly isDoubtful: boolean;
  dial: Dial | undefined;
  /** The attempt's timeout. */
  timer: unknown;
  /** The other machine has accepted the TCP connection. */
  isAccepted: boolean;
  connection: Connection | undefined;
  isOver: boolean;
}

/** `node` is null for a join URL, which is always wanted. `rank` comes from `pairRank`. */
export const newTarget = (node: string | null, rank: number): Target => ({
  node,
  rank,
  book: new AddressBook(),
  hasConnected: false,
  redial: NEVER_DIALLED,
  phase: IDLE,
  isWanted: node === null,
  isSuspected: false,
  tried: new Set(),
  lastRoundMs: null,
  lastError: null,
  failedAt: new Map(),
  refusal: null,
});

export const isDoubtful = ({ node, hasConnected, book }: Target): boolean =>
  node !== null && !hasConnected && !book.has('join') && !book.has('sighting');

/** Records why an address has failed, and forgets the addresses that no source lists any more. */
export function noteFailure({ failedAt, book }: Target, url: string, code: string): void {
  failedAt.set(url, code);
  for (const each of failedAt.keys()) if (!book.names(each)) failedAt.delete(each);
}

export interface TargetStatus {
  /** The node id, or null for a join URL that has not answered yet. */
  readonly node: string | null;
  /**
   * `idle` means that no connection is wanted. For a suspected peer, this is the state of the replacement connection.
   */
  readonly state: 'linked' | 'dialling' | 'waiting' | 'idle';
  /** Where this node learned of the target. */
  readonly sources: readonly AddressSource[];
  /** In dialling order. Excludes addresses that belong to this node or to a different one. */
  readonly addresses: readonly string[];
  /** The number of consecutive failed dial rounds and short-lived links. */
  readonly failures: number;
  /** The error of the last attempt, or null if it succeeded. */
  readonly lastError: string | null;
  /**
   * Why each address has last failed, since the last link. `code` is the system's, such as `ECONNREFUSED`, or one of
   * docs/reference/ERRORS.md. It is `Timeout` if nothing has answered, `NoAnswer` if the machine has accepted the connection but
   * the node has not answered, and `OtherNode` if a different node has.
   */
  readonly failedAt: readonly { readonly address: string; readonly code: string }[];
  /** The reason if the peer refuses this node until an operator fixes something, else null. */
  readonly refusal: string | null;
  /** Milliseconds until the next attempt, or null if none is scheduled. */
  readonly nextAttemptMs: number | null;
}

export function statusOf(
  { node, book, phase, redial, lastError, failedAt, refusal }: Target,
  addresses: readonly string[],
  isLinked: boolean,
  nowMs: number,
): TargetStatus {
  return {
    node,
    state: stateOf(phase, isLinked),
    sources: (['member', 'sighting', 'join'] as const).filter((source) => book.has(source)),
    addresses,
    failures: redial.failures,
    lastError,
    failedAt: [...failedAt]
      // An address may have turned out to be this node's own.
      .filter(([address, code]) => code === 'OtherNode' || addresses.includes(address))
      .map(([address, code]) => ({ address, code })),
    refusal: isLinked ? null : refusal,
    nextAttemptMs: phase.type === 'waiting' ? Math.max(0, phase.atMs - nowMs) : phase.type === 'queued' ? 0 : null,
  };
}

function stateOf({ type }: Phase, isLinked: boolean): TargetStatus['state'] {
  switch (type) {
    case 'idle':
      return isLinked ? 'linked' : 'idle';
    case 'waiting':
    case 'queued':
      return 'waiting';
    case 'dialling':
      return 'dialling';
  }
}
