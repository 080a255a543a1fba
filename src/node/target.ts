/**
 * A target: a node to keep connected, or a URL to join behind which nobody knows who is. Here is what is known of one; mesh.ts and
 * dialler.ts act on it.
 *
 *     idle ──▶ waiting ──▶ queued ──▶ dialling ──▶ idle (linked)
 *      ▲         ▲                       │ failed: the next address, or, when all have failed,
 *      │         └───────────────────────┘ the pause that redial.ts says
 *      └── linked, or not wanted
 *
 * Whom nobody but the member list knows of, and with whom there was no link yet, is *doubtful*: that list may name thousands that
 * never were (member-list.ts).
 */
import type { Connection, Dial } from '../transport/contract.ts';
import { NEVER_DIALLED, type Redial } from '../transport/redial.ts';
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
  /** There was a link with it. */
  isMet: boolean;
  redial: Redial;
  phase: Phase;
  isWanted: boolean;
  /** The failure detector's word: what there is of links is not to be relied on. */
  isSuspected: boolean;
  /** Addresses tried since the round began. */
  readonly tried: Set<string>;
  /** When the last round began. */
  lastRoundMs: number | null;
  lastError: string | null;
  /** Stays while there is no link, whatever other attempts end with. */
  refusal: string | null;
}

export interface Attempt {
  readonly url: string;
  /** All whose turn it was to be dialled there. */
  readonly targets: Set<Target>;
  readonly beganMs: number;
  readonly isDoubtful: boolean;
  dial: Dial | undefined;
  /** What ends it when nothing else does. */
  timer: unknown;
  connection: Connection | undefined;
  isOver: boolean;
}

/** `node`: null for a URL to join, which is always wanted. `rank`: as `pairRank` gives it. */
export const newTarget = (node: string | null, rank: number): Target => ({
  node,
  rank,
  book: new AddressBook(),
  isMet: false,
  redial: NEVER_DIALLED,
  phase: IDLE,
  isWanted: node === null,
  isSuspected: false,
  tried: new Set(),
  lastRoundMs: null,
  lastError: null,
  refusal: null,
});

export const isDoubtful = ({ node, isMet, book }: Target): boolean =>
  node !== null && !isMet && !book.has('join') && !book.has('sighting');

export interface TargetStatus {
  /** null: nobody knows yet who answers at the one address. */
  readonly node: string | null;
  /** idle: no connection is wanted with it. Of a suspected peer: what is done about a further one. */
  readonly state: 'linked' | 'dialling' | 'waiting' | 'idle';
  /** Who has named it. */
  readonly sources: readonly AddressSource[];
  /** In the order of trying; without those that are this node's own or another's. */
  readonly addresses: readonly string[];
  /** Rounds over all addresses, and short-lived links, in a row. */
  readonly failures: number;
  /** What the last attempt failed with; null after one that did not. */
  readonly lastError: string | null;
  /** As `lastError`, of an attempt that was refused as all further ones will be, until people change something; else null. */
  readonly refusal: string | null;
  /** ms until the next attempt; null when none is planned. */
  readonly nextAttemptMs: number | null;
}

export function statusOf(
  { node, book, phase, redial, lastError, refusal }: Target,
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
