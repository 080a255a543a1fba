/**
 * Tells a member that this leaf keeps saved data which the member lacks, as after a restore without a recovery window.
 *
 * ⚑ history-kept: a cluster that has lost history never makes a leaf erase its copy. A refusal would do that, because its
 * compensating write restores only what the member has. So while the leaf says `keeping`, the member *holds back* a batch
 * instead of refusing it (../rules/compensation/declines.ts), and lists the device for the operator (kept-reports.ts).
 *
 *     nothing kept ──a link opens, and the member lacks saved data──▶ keeping ──the member has it, or it is given up──▶ nothing kept
 *
 * The message names a few of the events, by which the member finds out whether another member has them. The leaf *gives up*
 * what is still missing once it has returned its data in a window, or the operator has declined one (author-wait.ts).
 *
 * A batch that is held back may be allowed once other lost data is back. The leaf then reconnects, which offers it again.
 *
 *     h s p → nothing      present while the leaf has the last copy of something, as far as members know
 */
import { Clock, clockOf, dotsOf } from '../../../../crdts/causality/clock.ts';
import { type Dot, NUMBERS_END } from '../../../../crdts/causality/dot.ts';
import { SYSTEM } from '../../../../crdts/encoding/path.ts';
import type { Key, OrderedStore } from '../../../../crdts/ordered/store.ts';
import type { Held } from '../../protocol/messages.ts';
import type { AuthorWait } from '../../sync/author-wait.ts';
import { decodeClock, encodeClock } from '../../sync/clocks/wire-clock.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import type { HiddenRecords } from '../leaves/hidden-records.ts';
import { RECONNECT } from './returns.ts';

/** The events that `keeping` names. When the member has them all, the leaf names the next ones. */
const SAMPLE_DOTS = 64;

const IS_LAST_COPY: Key = 'h\0\0sp';

/** Lost data counts as one unsent write wherever the device decides whether it may erase a store. */
export const lastCopyCountIn = (store: OrderedStore): number => Number(store.get(IS_LAST_COPY) !== undefined);

export interface KeptDataParts {
  readonly core: Core;
  readonly wait: AuthorWait;
  readonly hidden: () => HiddenRecords;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
}

interface Search {
  /** The saved events that the member lacked when the link became ready. */
  readonly lost: Clock;
  /** Those of `lost` that may be in a record, and were not looked up yet. */
  readonly unsearched: Clock;
  /** How many of `lost` the member lacked at the last sweep. */
  lackingCount: number;
}

export class KeptData {
  readonly #parts: KeptDataParts;
  readonly #core: Core;
  readonly #searches = new WeakMap<Link, Search>();

  constructor(parts: KeptDataParts) {
    this.#parts = parts;
    this.#core = parts.core;
  }

  /** Call when both clocks are known, before anything is sent. */
  ready(link: Link): void {
    const { wait } = this.#parts;
    const hidden = this.#parts.hidden();
    if (link.declinedWindow !== null && wait.giveUp(link.declinedWindow, link.peer.behind)) hidden.giveUp();
    hidden.eraseSavedOn(link);
    const lost = wait.lostAt(link);
    this.#searches.set(link, { lost, unsearched: lost.clone(), lackingCount: lost.dotCount });
    this.#tell(link);
  }

  /** Call after each event. A member that has all the named events postpones refusals until it hears again. */
  advance(): void {
    for (const link of this.#core.memberLinks) if (link.keeps && link.peer.contains(link.keeps)) this.#tell(link);
  }

  sweep(): void {
    for (const link of [...this.#core.memberLinks]) {
      const search = this.#searches.get(link);
      if (search === undefined) continue;
      this.#parts.hidden().eraseSavedOn(link);
      this.#tell(link);
      const before = search.lackingCount;
      search.lackingCount = search.lost.intersect(link.peer.behind).dotCount;
      const mayBeAllowed = link.keeps === null || search.lackingCount < search.lost.dotCount;
      if (mayBeAllowed && search.lackingCount === before && !link.peer.contains(link.held))
        this.#parts.hangUp(link, RECONNECT, 'This leaf offers its held batches again.');
    }
  }

  /** Handles the message `keeping` from a member. */
  listed(link: Link): void {
    if (link.keeps !== null) this.#core.engine.store.put(IS_LAST_COPY, Uint8Array.of(1));
  }

  /**
   * Handles the message `held`. A round sends each record as it is now, so a held batch may hide saved work at its paths:
   *
   * 1. The backup has the title "a". Ann overwrites it with "b", or deletes it, and that is saved and lost.
   * 2. Offline, she writes a forbidden title. The member holds that back, and never sees the saved write.
   * 3. If her round completed the saved event, no return could deliver it, and the refusal would bring back "a".
   *
   * So the leaf has the saved values at those paths held back too. If the member has a value there that the confirmed state lacks,
   * any saved event may have removed it, and all are held. So are all pending events, present and future, if the batch is one.
   */
  held(link: Link, message: Held): void {
    const { engine, identity } = this.#core;
    const [search, confirmed] = [this.#searches.get(link), this.#core.confirmed()];
    if (search === undefined || confirmed === undefined) return;
    const dots = decodeClock(message.dots);
    const paths = engine.walk(dots.clone(), Infinity).map(({ path }) => path);
    // The path of an event that was overwritten meanwhile is unknown.
    const isUnknown = dots.overlaps(confirmed.pending) && paths.length < dots.dotCount;
    const earlier = isUnknown ? confirmed.replacedDots : clockOf(paths.flatMap((path) => confirmed.replacedAt(path)));
    const saved = earlier.contains(decodeClock(message.replaced)) ? earlier.intersect(search.lost) : search.lost;
    const more = new Clock();
    saved.forEach((actor, from, to) => identity.isOwn(actor) && more.add(actor, from, to));
    const { pending } = confirmed;
    if (dots.overlaps(pending)) pending.forEach((actor, from) => more.add(actor, from, NUMBERS_END - 1));
    if ((link.alsoHeld ??= new Clock()).contains(more)) return;
    link.alsoHeld.addAll(more);
    this.#send(link);
  }

  #tell(link: Link): void {
    const { store } = this.#core.engine;
    // A recovery window takes back all that is not hidden.
    const shown = link.window === null ? this.#sample(link, this.#searches.get(link) as Search) : new Clock();
    const isHidden = shown.isEmpty;
    const dots = isHidden ? firstOf(this.#parts.hidden().lacking) : shown;
    if (dots.isEmpty && !link.isReturning && lastCopyCountIn(store) > 0) store.delete(IS_LAST_COPY);
    if (dots.equals(link.keeps ?? new Clock())) return;
    link.keeps = dots.isEmpty ? null : dots;
    link.keepsOnlyHidden = isHidden;
    this.#send(link);
  }

  #send(link: Link): void {
    const [dots, alsoHeld] = [encodeClock(link.keeps ?? new Clock()), encodeClock(link.alsoHeld ?? new Clock())];
    link.send({ type: 'keeping', dots, isHidden: link.keepsOnlyHidden, alsoHeld }, this.#core.batch());
  }

  #sample(link: Link, { lost, unsearched }: Search): Clock {
    const { engine, identity } = this.#core;
    const { wait } = this.#parts;
    if (lost.isEmpty && !wait.isOn) return new Clock();
    const lacking = lost.intersect(link.peer.behind).minus(this.#parts.hidden().lacking);
    // The leaf's own events count even if no record has them, because they may be deletes.
    const unindexed = this.#core.confirmed()?.replacedDots.intersect(lacking) ?? new Clock();
    lacking.forEach((actor, from, to) => identity.isOwn(actor) && unindexed.add(actor, from, to));
    if (!unindexed.isEmpty) return firstOf(unindexed);
    const rest = unsearched.intersect(lacking);
    while (!rest.isEmpty) {
      const before = rest.clone();
      const held = engine.walk(rest, SAMPLE_DOTS).filter(({ path }) => path[0] !== SYSTEM);
      if (held.length > 0) return clockOf(held);
      unsearched.removeAll(before.minus(rest));
    }
    unsearched.clear();
    // The member has declined a delete whose tombstone is gone.
    return wait.isOn ? firstOf(wait.lostAt(link)) : new Clock();
  }
}

function firstOf(dots: Clock): Clock {
  const first: Dot[] = [];
  for (const dot of dotsOf(dots)) if (first.push(dot) === SAMPLE_DOTS) break;
  return clockOf(first);
}
