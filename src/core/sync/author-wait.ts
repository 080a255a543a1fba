/**
 * Lets a leaf keep other leaves' writes that the members have lost, until their authors send them again.
 *
 * A cluster is restored from a backup that lacks Ann's latest row. Bob's leaf reconnects first, and forwards that row. The
 * rules validate it with Bob's token, and a refusal would delete it on Ann's device too. So Bob's leaf says that it *awaits
 * authors*, and the member *declines* the row: it neither stores nor reverts it (declines.ts).
 *
 *     off ──a member declines──▶ on ──a review completes, and nothing in it was declined──▶ off
 *
 * After `AUTHOR_WAIT_MS` the leaf awaits no author any more, but the wait stays on until such a review.
 *
 * ⚑ decline-ends: the leaf differs from its member while the wait is on, perhaps only by a removal that no clock shows.
 * So it sends a *review*: a full round that offers everything again. It does so on each new link, and as soon as it awaits
 * no author any more. The member then refuses what it cannot accept, and its compensating writes make the two equal.
 *
 * The leaf stores one key while the wait is on:
 *
 *     h s f → the wall clock time at which the wait began
 */
import { Writer } from '../../../crdts/encoding/bytes.ts';
import type { Clock } from '../../../crdts/causality/clock.ts';
import type { Actor } from '../../../crdts/causality/dot.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import type { Identity } from '../cluster/identity.ts';
import { readChecksummed, withChecksum } from './checksummed.ts';
import type { Link } from './link.ts';

const SINCE: Key = 'h\0\0sf';

/** Nothing tells whether an author's device still exists. This outlasts a holiday. */
export const AUTHOR_WAIT_MS = 30 * 86_400_000;

/** The parts of `Core` that the wait uses. */
interface WaitCore {
  readonly engine: Engine;
  readonly identity: Identity;
  log(level: 'warn', message: string): void;
}

/** The wait of one leaf, shared by its links. */
export class AuthorWait {
  readonly #core: WaitCore;
  readonly #wallMs: () => number;
  /** When a member first declined something. Null while the wait is off. */
  #sinceMs: number | null;

  constructor(core: WaitCore, wallMs: () => number) {
    this.#core = core;
    this.#wallMs = wallMs;
    this.#sinceMs = readChecksummed(core.engine.store.get(SINCE), (reader) => reader.varint());
  }

  /** The wall clock time at which the leaf gives the authors up. Null while the wait is off. */
  get untilMs(): number | null {
    return this.#sinceMs === null ? null : this.#sinceMs + AUTHOR_WAIT_MS;
  }

  /** Whether this peer applies rules, and lacks events that another leaf may still deliver. */
  awaitsAuthors({ info, peer }: Link): boolean {
    if (info?.appliesRules !== true || this.#wallMs() >= (this.untilMs ?? Infinity)) return false;
    for (const actor of peer.behind.actors()) if (this.#mayBeAnotherLeaf(actor)) return true;
    return false;
  }

  /** A leaf is not told of other leaves, so any actor that it does not know may be one. */
  #mayBeAnotherLeaf(actor: Actor): boolean {
    const { identity } = this.#core;
    return !identity.isOwn(actor) && identity.nodes().get(identity.nodeOf(actor) ?? '')?.entry.role !== 'member';
  }

  /** Turns the wait on, unless it is on already. */
  begin(): void {
    if (this.#sinceMs !== null) return;
    this.#sinceMs = Math.max(0, Math.floor(this.#wallMs()));
    const writer = new Writer();
    writer.varint(this.#sinceMs);
    this.#core.engine.store.put(SINCE, withChecksum(writer.finish()));
    this.#core.log('warn', 'a member lacks writes of other devices; this leaf keeps them until those devices return');
  }

  end(): void {
    this.#sinceMs = null;
    this.#core.engine.store.delete(SINCE);
  }
}

/** Decides when a round on one link is a review. */
export class AuthorReviews {
  readonly #wait: AuthorWait;
  readonly #link: Link;
  /**
   * - `owed`: a review is due while the wait is on. The link is newer than the wait, or a round has completed after a
   *   withheld one.
   * - `resting`: the next review is due once the leaf awaits no author.
   * - `withheld`: the last round could not complete, and another would not either (sender.ts).
   */
  #state: 'owed' | 'resting' | 'withheld';
  /** The target of the latest review. Null once the member has declined something since that review began. */
  #cleanTarget: Clock | null = null;
  /** The target of the latest review. */
  #target: Clock | null = null;

  constructor(wait: AuthorWait, link: Link) {
    this.#wait = wait;
    this.#link = link;
    this.#state = wait.untilMs === null ? 'resting' : 'owed';
  }

  get isDue(): boolean {
    if (this.#wait.untilMs === null || this.#link.info?.role !== 'member' || this.#state === 'withheld') return false;
    return this.#state === 'owed' || !this.#wait.awaitsAuthors(this.#link);
  }

  /** Call when a review begins. */
  begun(target: Clock): void {
    this.#target = target;
    this.#cleanTarget = target;
  }

  /** Call when the member has declined something. */
  declined(): void {
    this.#cleanTarget = null;
    this.#wait.begin();
  }

  /** Call when any round has completed. */
  completed(target: Clock): void {
    if (target === this.#target) this.#state = 'resting';
    else if (this.#state === 'withheld') this.#state = 'owed';
    if (target === this.#cleanTarget) this.#wait.end();
  }

  /** Call when any round was withheld. */
  withheld(): void {
    this.#state = 'withheld';
  }
}
