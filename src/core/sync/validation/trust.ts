/**
 * The interface through which the receiver (receiver.ts) validates a peer's messages. There is one implementation per
 * role, so the receiver need not know whether the peer is a member or a leaf. A member is trusted completely. A leaf is
 * trusted only within its access rights, and only about the paths that it holds (leaf-trust.ts).
 *
 * If a violation could be an honest leaf's mistake, that record or `complete` message is refused and the stream
 * continues. Any other violation closes the link: the `check…` methods throw `NotPermitted` or `ClockTooLarge`.
 */
import type { Clock, DotSet } from '../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import type { HeldDot } from '../../../../crdts/engine/engine.ts';
import type { Entry, SentRecord } from '../../../../crdts/records/record.ts';
import type { Core } from '../core.ts';
import type { Link } from '../link.ts';
import { CLOCK_BYTES_MAX } from '../clocks/wire-clock.ts';

/** What the peer had seen when it read some records. */
export interface Seen {
  readonly covered: DotSet;
  /** The part of `covered` that the local clock lacks. */
  readonly ahead: Clock;
  /** In an upload: the leaf's events after this batch. */
  readonly later?: Clock;
}

export interface Trust {
  /** Size limit for the causal context of one record. */
  readonly causalContextBytesMax: number;
  /** Returns false to refuse a whole message for now, because of the work that it would cause. */
  isWithinBudget(records: readonly SentRecord[]): boolean;
  /** Returns false if a full round that begins now must fail, because of the work that the peer has caused. */
  hasBudgetForFullRound(): boolean;
  /**
   * Returns false to refuse this record without refusing the others in its message. `heldCount` is the number of dots at
   * its path that wait for the write rules, or null if rules do not validate the peer's writes. `covered` is as in `Seen`.
   * `asSent` has its entries as they arrived, if a payload was sent as a difference.
   */
  mayKeep(record: SentRecord, heldCount: number | null, covered: DotSet, asSent?: readonly Entry[]): boolean;
  /** Returns the records whose causal context the peer can pay for. The others are refused for now. */
  recordsWithinBudget(records: SentRecord[], ahead: Clock): SentRecord[];
  /**
   * Called before any of these records is applied. With `isReturn`, a leaf is giving its data back in a recovery window
   * (src/core/replica/recovery/returns.ts), and they will leave no causal context.
   */
  checkRecords(records: readonly SentRecord[], isReturn?: boolean): void;
  /** Applies records, using the trusted part of `seen` as their coverage. It defaults to the peer's clock. */
  join(records: readonly SentRecord[], seen?: Seen): void;
  /** Called when a round begins. `actors` are the actors that it covers, or null for all. */
  checkRound(actors: ReadonlySet<Actor> | null): void;
  /** Returns the trusted part of the scope of an `alive` message. */
  scopeOf(scope: Clock): Clock;
  /** Returns the dots of `dead` that the peer can know to be dead. It either empties `dead` or returns it. */
  deadOf(dead: Clock): Clock;
  /** Checks the union of the scopes that the peer has listed in this round. */
  checkScopes(scopes: Clock): void;
  /** Like `Engine.walk`, but leaves out the paths at which the peer cannot know which dots are live. */
  walk(remaining: Clock, limit: number): HeldDot[];
  /** Called when the peer answers a read. */
  checkAnswer(): void;
  /** Returns the GC watermarks that the peer is entitled to advertise. Called for each `complete`. */
  watermarksOf(watermarks: Clock): Clock;
  /** Whether the target of a round may be added to the local clock. `isSlow` is true for a full round. */
  mayComplete(target: Clock, isSlow: boolean): boolean;
}

export class MemberTrust implements Trust {
  readonly causalContextBytesMax = CLOCK_BYTES_MAX;
  readonly #core: Core;
  readonly #link: Link;

  constructor(core: Core, link: Link) {
    this.#core = core;
    this.#link = link;
  }

  join(records: readonly SentRecord[]): void {
    const { peer } = this.#link;
    this.#core.engine.receive(records, peer, peer.cover);
  }

  scopeOf(scope: Clock): Clock {
    return scope;
  }

  deadOf(dead: Clock): Clock {
    return dead;
  }

  watermarksOf(watermarks: Clock): Clock {
    return watermarks;
  }

  isWithinBudget(): boolean {
    return true;
  }

  recordsWithinBudget(records: SentRecord[]): SentRecord[] {
    return records;
  }

  mayKeep(): boolean {
    return true;
  }

  hasBudgetForFullRound(): boolean {
    return true;
  }

  walk(remaining: Clock, limit: number): HeldDot[] {
    return this.#core.engine.walk(remaining, limit);
  }

  mayComplete(): boolean {
    return true;
  }

  checkRecords(): void {}
  checkRound(): void {}
  checkScopes(): void {}
  checkAnswer(): void {}
}
