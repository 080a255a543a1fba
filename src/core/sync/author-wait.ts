/**
 * Lets a leaf keep the writes of others that the members have lost, until their authors send them again or the operator decides.
 *
 * A cluster is restored from a backup that lacks Ann's latest row. Bob's leaf reconnects first, and forwards that row. The
 * rules validate it with Bob's token, and a refusal would delete it on Ann's device too. So Bob's leaf says that it *awaits
 * authors*, and the member *declines* the row: it neither stores nor reverts it (declines.ts). The same goes for a row that
 * a lost member wrote.
 *
 *     off ──a member declines──▶ on ──a review completes, and nothing in it was declined──▶ off
 *
 * The leaf *gives up* the missing events once it has returned its data in a recovery window, or the operator has declined one.
 * It then awaits no author, but the wait stays on until such a review.
 *
 * ⚑ decline-ends: the leaf differs from its member while the wait is on, perhaps only by a removal that no clock shows.
 * So it sends a *review*: a full round that offers everything again. It does so on each new link, when the member has got more of
 * the missing events, and as soon as it awaits no author. The member then refuses what it cannot accept, and its compensating
 * writes make the two equal.
 *
 *     h s f → a number, which nothing reads      present while the wait is on
 *     h s e → a window's id, and a clock         the events that were given up for that window
 */
import { Writer } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Key } from '../../../crdts/ordered/store.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Identity } from '../cluster/identity.ts';
import { readChecksummed, withChecksum } from './checksummed.ts';
import type { Link } from './link.ts';

const IS_ON: Key = 'h\0\0sf';
const GIVEN_UP: Key = 'h\0\0se';

/** What the wait needs of `Core`, which refers to it. */
interface Parts {
  readonly engine: Engine;
  readonly identity: Identity;
  confirmed(): { readonly pending: Clock } | undefined;
  log(level: 'warn', message: string): void;
}

/** The wait of one leaf, shared by its links. */
export class AuthorWait {
  readonly #core: Parts;
  #isOn: boolean;
  #givenUp: { readonly window: string; readonly dots: Clock };

  constructor(core: Parts) {
    const { store } = core.engine;
    this.#core = core;
    this.#isOn = store.get(IS_ON) !== undefined;
    this.#givenUp = readChecksummed(store.get(GIVEN_UP), (reader) => ({
      window: reader.byteStringBlob(),
      dots: Clock.read(reader),
    })) ?? { window: '', dots: new Clock() };
  }

  get isOn(): boolean {
    return this.#isOn;
  }

  /** Returns the saved events that this member lacks, and that the leaf has not given up. */
  lostAt({ peer }: Link): Clock {
    const lost = peer.behind.minus(this.#givenUp.dots);
    const pending = this.#core.confirmed()?.pending;
    if (pending !== undefined) return lost.minus(pending);
    for (const actor of [...lost.actors()])
      if (this.#core.identity.isOwn(actor)) lost.remove(actor, 1, Number.MAX_SAFE_INTEGER);
    return lost;
  }

  awaitsAuthors(link: Link): boolean {
    return !link.peer.behind.isEmpty && !this.lostAt(link).isEmpty;
  }

  /** Gives up the saved events among `lacking`. A later loss is a new one, so this returns false if it has had this window. */
  giveUp(window: string, lacking: Clock): boolean {
    if (window === this.#givenUp.window) return false;
    this.#saveGivenUp(window, lacking.minus(this.#core.confirmed()?.pending ?? new Clock()));
    return true;
  }

  /** These events are in their records again (src/core/replica/leaves/hidden-records.ts). */
  awaitAgain(dots: Clock): void {
    const { window, dots: givenUp } = this.#givenUp;
    if (givenUp.overlaps(dots)) this.#saveGivenUp(window, givenUp.minus(dots));
  }

  #saveGivenUp(window: string, dots: Clock): void {
    this.#givenUp = { window, dots };
    const writer = new Writer();
    writer.byteStringBlob(window);
    dots.write(writer);
    this.#core.engine.store.put(GIVEN_UP, withChecksum(writer.finish()));
  }

  /** Turns the wait on, unless it is on already. */
  begin(): void {
    if (this.#isOn) return;
    this.#isOn = true;
    this.#core.engine.store.put(IS_ON, withChecksum(Uint8Array.of(0)));
    this.#core.log('warn', 'a member lacks saved data; this leaf keeps it until it is back or the operator decides');
  }

  end(): void {
    this.#isOn = false;
    this.#core.engine.store.delete(IS_ON);
  }
}

/** Decides when a round on one link is a review. */
export class AuthorReviews {
  readonly #wait: AuthorWait;
  readonly #link: Link;
  /**
   * - `owed`: a review is due while the wait is on. The link is newer than the wait, or a round has completed after a
   *   withheld one.
   * - `resting`: the next review is due once the member has some of `#awaited`, or the leaf awaits no author.
   * - `withheld`: the last round could not complete, and another would not either (sender.ts).
   */
  #state: 'owed' | 'resting' | 'withheld';
  /** The target of the latest review. Null once the member has declined something since that review began. */
  #cleanTarget: Clock | null = null;
  /** The target of the latest review. */
  #target: Clock | null = null;
  /** What the member lacked when it first declined something since the latest review began. Null if it has not. */
  #awaited: Clock | null = null;

  constructor(wait: AuthorWait, link: Link) {
    this.#wait = wait;
    this.#link = link;
    this.#state = wait.isOn ? 'owed' : 'resting';
  }

  get isDue(): boolean {
    if (!this.#wait.isOn || this.#link.info?.role !== 'member' || this.#state === 'withheld') return false;
    const mayBeClean = this.#awaited === null || !this.#link.peer.behind.contains(this.#awaited);
    return this.#state === 'owed' || mayBeClean || !this.#wait.awaitsAuthors(this.#link);
  }

  /** Call when a review begins. */
  begun(target: Clock): void {
    this.#target = target;
    this.#cleanTarget = target;
    this.#awaited = null;
  }

  /** Call when the member has declined something. */
  declined(): void {
    this.#cleanTarget = null;
    this.#awaited ??= this.#wait.lostAt(this.#link);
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
