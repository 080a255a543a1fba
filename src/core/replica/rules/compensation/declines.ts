/**
 * Keeps a refusal from erasing saved work that the cluster has lost. Some of it a leaf only *forwards*:
 *
 * 1. Ann resets a counter, as only she may. Bob's leaf receives the reset, and Bob adds 1.
 * 2. The cluster is restored from a backup that has neither write.
 * 3. Bob reconnects first. His record carries both writes, and the rules validate it with his token. They refuse the
 *    reset.
 * 4. A compensating write would now undo Ann's valid reset, on her own device too.
 *
 * ⚑ decline-others: the member cannot tell a forwarded write from a forged one, so it must not accept it in Ann's name.
 * But it need not refuse it either. Bob's leaf says that it *awaits authors*: it has saved writes that the
 * member lacks (src/core/sync/author-wait.ts). The member then *declines* Ann's reset. It neither stores nor corrects
 * it, and does not add it to the clock. It validates Bob's +1 again on its own. Ann's leaf can send the reset later, and
 * is validated with her token.
 *
 * ⚑ history-kept: the leaf's own batch may be saved work too, or build on lost data, or have replaced some. So while the leaf
 * says `keeping` (../../recovery/kept-data.ts), the member *holds back* a batch that it would refuse. That is as a decline,
 * except that the leaf's rounds complete without those events. Later uploads go on, unless they write to the same key.
 */
import { Clock, clockOf } from '../../../../../crdts/causality/clock.ts';
import type { Actor } from '../../../../../crdts/causality/dot.ts';
import { nameAt, type Path } from '../../../../../crdts/encoding/path.ts';
import { type Entry, except, ofKind } from '../../../../../crdts/records/record.ts';
import { withChainContext } from '../../../../../crdts/types/counter.ts';
import type { Core } from '../../../sync/core.ts';
import type { Link } from '../../../sync/link.ts';
import { omitted } from '../../../sync/flow/outbox.ts';
import { encodeClock } from '../../../sync/clocks/wire-clock.ts';
import { hashOf } from './compensation-notes.ts';
import { lacksCause } from '../validation/forwarded.ts';
import type { Arrival, ValidationResult } from '../validation/result.ts';
import { type Change, isCounter } from '../validation/rule.ts';

const NOTHING = new Clock();
/** The keys and intervals of dots, and the paths, that one link may have held back. Further batches are postponed. */
const HELD_MAX = 10_000;
const HELD_PATHS_MAX = 100_000;

/** Whether the change removes something without the event that did so. That event may be another leaf's. */
const removesWithoutEvent = (change: Change): boolean => change.added.length === 0 || lacksCause(change);

export class Declines {
  readonly #core: Core;
  readonly #link: Link;
  /** The actors of declined events, as far as the leaf has advertised them. */
  readonly #declinedActors = new Set<Actor>();
  /** The values here that declined events have replaced on the leaf. Its full rounds list them as dead. */
  readonly #replaced = new Clock();
  /** Whether the leaf was told of a declined removal since its last `complete`. */
  #hasReportedRemoval = false;
  /** The keys of the batches that are held back. */
  readonly #heldKeys = new Set<string>();
  /** The hashes of their paths. */
  readonly #heldPaths = new Set<number>();
  /** How many of those there were when the last round ended. The leaf's answer about later ones may be on its way. */
  #answeredCount = 0;

  constructor(core: Core, link: Link) {
    this.#core = core;
    this.#link = link;
  }

  /**
   * If the validation result is a refusal that may undo writes of others, declines those and returns the rest of the batch, which
   * needs a validation result of its own. Otherwise the validation result 'stands'. Returns 'postpone', and declines nothing, if the leaf's
   * budget (rewrite-budget.ts) cannot pay for a copy of the causal context now.
   */
  declineOthers({ all, changed, refusal }: ValidationResult): Arrival[] | 'stands' | 'postpone' {
    if (refusal === null || !this.#link.awaitsAuthors) return 'stands';
    const dots = new Clock();
    const forwardedPaths = new Set<Path>();
    for (const { record } of all) {
      for (const { actor, n } of record.entries.filter((entry) => this.#isForwarded(entry))) {
        dots.add(actor, n);
        forwardedPaths.add(record.path);
      }
    }
    const pathsOfOthers = new Set([...forwardedPaths, ...changed.filter(removesWithoutEvent).map(({ path }) => path)]);
    if (pathsOfOthers.size === 0) return 'stands';

    const rest: Arrival[] = [];
    for (const arrival of all) {
      const own = pathsOfOthers.has(arrival.record.path) ? this.#ownPartOf(arrival) : arrival;
      if (own === null) continue;
      // The records of a message can share one large causal context (`wide`). A record that leaves it needs a copy.
      const needsCopy = arrival.wide && !own.wide && !own.ahead.isEmpty;
      if (needsCopy) {
        const isPaid = this.#link.rewrites?.chargeForCopy(own.ahead.intervalCount) ?? true;
        if (!isPaid) return 'postpone';
      }
      rest.push(own);
    }
    for (const { path, before, after } of changed)
      if (forwardedPaths.has(path)) this.#replaced.addAll(clockOf(except(before, after)));
    for (const actor of dots.actors()) if (this.#link.peer.ahead.max(actor) > 0) this.#declinedActors.add(actor);
    this.#sendDeclined(dots);
    return rest;
  }

  /** Whether a refused batch is held back. Once one is, that lasts for the link, because later batches may depend on it. */
  get isHolding(): boolean {
    const { keeps, keepsOnlyHidden, held, info } = this.#link;
    return (
      info?.keepsLost === true && ((keeps !== null && !keepsOnlyHidden) || !this.#core.engine.clock.contains(held))
    );
  }

  /** Whether the batch must stay behind one that is held back. */
  followsHeld({ changed }: ValidationResult): boolean {
    return this.#heldKeys.size > 0 && this.isHolding && changed.some(({ path }) => this.#heldKeys.has(nameAt(path, 0)));
  }

  /** Holds back the new events of the records, and those in `range`. Returns false if the batch must be postponed instead. */
  holdBack({ all, changed }: ValidationResult, range = NOTHING): boolean {
    const { clock } = this.#core.engine;
    const { keeps, held } = this.#link;
    // The events that the leaf has named are here. It is about to name others, or to say that it keeps nothing.
    if (clock.contains(held) && clock.contains(keeps ?? NOTHING)) return false;
    if (Math.max(this.#heldKeys.size, held.intervalCount) >= HELD_MAX) return false;
    if (this.#heldPaths.size >= HELD_PATHS_MAX) return false;
    const dots = clockOf(all.flatMap(({ record }) => record.entries.filter((entry) => this.#isNew(entry))));
    dots.addAll(range.minus(clock));
    for (const { path } of changed) {
      this.#heldKeys.add(nameAt(path, 0));
      this.#heldPaths.add(hashOf(path));
    }
    const replaced = changed.flatMap(({ before, after }) => except(before, after));
    this.holdEvents(dots, clockOf(ofKind(replaced, 'live')));
    return true;
  }

  /** Sends `held`, which must precede the acknowledgement like `declined`. */
  holdEvents(dots: Clock, replaced = NOTHING): void {
    const core = this.#core;
    core.count('rules: held back');
    this.#link.held.addAll(dots);
    this.#link.send({ type: 'held', dots: encodeClock(dots), replaced: encodeClock(replaced) }, core.batch());
  }

  /**
   * Takes out of `dead` the values that a declined event has replaced on the leaf. `dead` are the dots that the leaf's
   * full round has seen and does not list as live. Call it before they are validated as deletes.
   *
   * 1. The member has the title "a". Bob's leaf forwards Ann's lost overwrite "b", which is declined.
   * 2. Bob's full round does not list "a", because "b" has replaced it on his leaf.
   * 3. If Bob may delete titles, the rules would allow that removal. Ann's overwrite would have become a delete.
   *
   * The same goes for each value at the path of a held batch, also one that has arrived since.
   */
  spareReplaced(dead: Clock): void {
    if (this.isHolding && this.#heldPaths.size > 0)
      for (const { path, actor, n } of this.#core.engine.walk(dead.clone(), Infinity))
        if (this.#heldPaths.has(hashOf(path))) dead.remove(actor, n);
    if (!this.#link.awaitsAuthors || !dead.overlaps(this.#replaced)) return;
    dead.removeAll(this.#replaced);
    this.#reportRemovalOnce();
  }

  /** Takes the dots at `paths` out of the `dead` dots of a full round, so that they stay. */
  declineRemovals(paths: readonly Path[], dead: Clock): void {
    for (const path of paths) for (const { actor, n } of this.#core.engine.read(path).entries) dead.remove(actor, n);
    this.#reportRemovalOnce();
  }

  /**
   * Call before a round completes. Returns false if the round must fail instead, so that the leaf sends it again:
   *
   * 1. The member does not know one of Bob's actors yet, because his node record has not arrived.
   * 2. So Bob's own event looks forwarded, and is declined.
   * 3. The round's `target` includes that actor. Completing the round would add the event to the clock without its
   *    effect, and it would never be sent again.
   *
   * It also fails once after a new path was held back. By the next round, the leaf has said which of its events must be held too.
   */
  settleRound(target: Clock): boolean {
    this.#hasReportedRemoval = false;
    const completed = target.minus(this.#link.held);
    const mistaken = [...this.#declinedActors].filter((actor) => completed.max(actor) > 0);
    for (const actor of mistaken) this.#declinedActors.delete(actor);
    const isAnswered = this.#answeredCount === this.#heldPaths.size;
    this.#answeredCount = this.#heldPaths.size;
    if (mistaken.length > 0 || !isAnswered) return false;
    const undelivered = this.#link.alsoHeld?.intersect(completed).minus(this.#core.engine.clock);
    if (undelivered?.isEmpty === false) this.holdEvents(undelivered);
    return true;
  }

  /** Returns the record with only the leaf's own events and their effect, or null if it has none. */
  #ownPartOf(arrival: Arrival): Arrival | null {
    const { record } = arrival;
    const own = record.entries.filter((entry) => this.#isNew(entry) && !this.#isForwarded(entry));
    if (own.length === 0) return null;
    if (isCounter(record.path) && own.every(({ kind }) => kind === 'live')) {
      // An addition replaces only its own chain. Whatever else the record lacks, a reset has removed.
      const addition = withChainContext({ path: record.path, entries: own, causalContext: null, isPartial: true });
      return { record: addition, ahead: NOTHING, covered: addition.causalContext ?? NOTHING };
    }
    const entries = record.entries.map((entry) => (this.#isForwarded(entry) ? omitted(entry) : entry));
    // Leave the message's shared causal context, which has the declined dots. If the record kept that, those events
    // would count as replaced when their author sends them.
    return { ...arrival, record: { ...record, entries }, wide: null };
  }

  #isNew({ kind, actor, n }: Entry): boolean {
    return kind !== 'omitted' && !this.#core.engine.clock.has(actor, n);
  }

  #isForwarded(entry: Entry): boolean {
    return this.#isNew(entry) && this.#core.identity.nodeOf(entry.actor) !== this.#link.info?.node;
  }

  #reportRemovalOnce(): void {
    if (!this.#hasReportedRemoval) this.#sendDeclined(NOTHING);
    this.#hasReportedRemoval = true;
  }

  /** Sends `declined`. It must precede the acknowledgement, or the leaf would conclude that this member has the dots. */
  #sendDeclined(dots: Clock): void {
    const core = this.#core;
    core.count('rules: declined');
    this.#link.send({ type: 'declined', dots: encodeClock(dots) }, core.batch());
  }
}
