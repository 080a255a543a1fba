/**
 * A member's steps out of its cluster. Each step waits until the connected members have what was here.
 *
 *     staying ──leave: writes `leaving`──▶ handing over ──writes `left`──▶ announcing ──the effect `left`──▶ left
 *        ▲                                      │                              │
 *        └───────────────── stay: writes `up` ──┴──────────────────────────────┘
 */
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { MemberStatus } from '../../cluster/membership.ts';
import type { Effect } from '../../protocol/terms.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';

export interface LeavingParts {
  readonly core: Core;
  /** Writes this node's status to the membership table. */
  readonly announce: (status: MemberStatus) => void;
  /** Whether a bulk removal or a review of stocks is in progress. A leaving node must hand over those writes too. */
  readonly isRemoving: () => boolean;
  readonly effect: (effect: Effect) => void;
}

export class Leaving {
  readonly #parts: LeavingParts;
  readonly #core: Core;
  #phase: 'staying' | 'handing over' | 'announcing' | 'left' = 'staying';
  /** The clock at the last step. Other members must contain it before the next one. */
  #clockToHandOver: Clock | null = null;

  constructor(parts: LeavingParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  get isInProgress(): boolean {
    return this.#phase === 'handing over' || this.#phase === 'announcing';
  }

  /** Whether this node has written the status `left` in this run, and has not cancelled that. */
  get hasLeft(): boolean {
    return this.#phase === 'announcing' || this.#phase === 'left';
  }

  /** The effect `left` follows once other members have all data of this node and know that it left. */
  begin(): void {
    this.#phase = this.hasLeft ? 'announcing' : 'handing over';
    this.#clockToHandOver = null;
    this.#parts.announce('leaving');
    this.#core.count('member: leaving');
  }

  cancel(): void {
    if (!this.isInProgress) return;
    this.forget();
    this.#parts.announce('up');
  }

  /** Call when this node takes a new id. */
  forget(): void {
    this.#phase = 'staying';
  }

  /**
   * Takes the next step if possible. Every connected member must have this node's own writes and everything that was
   * here after the previous step, and one of them must be staying. Later writes of other nodes are not awaited: they
   * exist elsewhere, and under constant writing some member always lacks one.
   * ⚑ leave-heard: if two nodes leave at once, each must learn of the other's leaving first. Otherwise they would wait
   * for each other when they return.
   */
  advance(): void {
    if (!this.isInProgress || this.#parts.isRemoving()) return;
    const links = [...this.#core.memberLinks].filter((link) => link.isReady);
    if (!links.some((link) => this.#isStaying(link)) || !links.every((link) => this.#hasAll(link))) return;
    this.#clockToHandOver = null;
    const { status } = this.#core.identity.self;
    if (status === 'leaving') {
      this.#phase = 'announcing';
      this.#parts.announce('left');
    } else if (status === 'left') {
      this.#phase = 'left';
      this.#core.count('member: left');
      this.#parts.effect({ type: 'left' });
    }
  }

  #hasAll({ peer }: Link): boolean {
    const { actor, clock } = this.#core.engine;
    if (this.#clockToHandOver === null) for (const link of this.#core.memberLinks) link.expect();
    this.#clockToHandOver ??= clock.clone();
    return peer.hasAll(this.#clockToHandOver) && (actor === null || peer.behind.max(actor) === 0);
  }

  #isStaying({ info }: Link): boolean {
    const status = info === null ? undefined : this.#core.identity.nodes().get(info.node)?.entry.status;
    return status === 'up' || status === 'joining';
  }
}
