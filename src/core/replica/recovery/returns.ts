/**
 * A leaf's side of a recovery window (src/core/cluster/recovery-window.ts). Once for each window, the leaf *returns* its
 * confirmed state: all that it holds without its pending events (src/core/sync/upload/confirmed.ts).
 *
 *     1. The member names the window in `recovery`, before the link is ready.
 *     2. The leaf sends one full round over its confirmed state, and nothing else. The member joins it without rules.
 *     3. The leaf forgets the lost events that it could not send, notes the window, and reconnects.
 *     4. It uploads its pending batches, which are validated as on any day.
 *
 * ⚑ return-forgets: step 3. The leaf's clock has lost events that it does not hold, because they were replaced or lie outside
 * its prefixes. No member may ever get them. If they stayed, each later write would carry them as causal context for ever, and
 * each refusal would wait for them. Under the prefixes that the leaf may write, the member has noted them as dead (dead-dots.ts),
 * and the leaf keeps a list for later restores (forgotten.ts).
 */
import { type Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import { keysPrefix, type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import type { Key } from '../../../../crdts/ordered/store.ts';
import { type Grant, writableOf } from '../../cluster/grants.ts';
import { bothOf } from '../../cluster/prefixes.ts';
import { unhex } from '../../protocol/terms.ts';
import { readChecksummed, withChecksum } from '../../sync/checksummed.ts';
import type { Core } from '../../sync/core.ts';
import { lackedBy, type Link } from '../../sync/link.ts';
import { SEEN_ITEMS_MAX, type SeenUnder } from '../../sync/clocks/seen-lists.ts';
import type { Returning } from '../../sync/sender.ts';
import type { History } from '../../sync/upload/history.ts';
import { addForgotten, forgottenIn } from './forgotten.ts';

/** The stored key of the last `Returned`. It and the layout in `#save` must stay readable. */
const RETURNED: Key = 'h\0\0sr';
/** Members that are cut off from each other can name different windows. The leaf must not return to them in turns. */
const WINDOWS_MAX = 8;

/** The close code for the reconnects of a recovery. Released leaves redial at once after this code. */
export const RECONNECT = 'PrefixesChanged';

interface Returned {
  readonly window: string;
  /** The records that the leaf has sent. Null if it was new, and had nothing from before the window. */
  readonly recordCount: number | null;
  /** The leaf's first pending event at that time. */
  readonly position: Dot | null;
}

/** What the member lacked when a return began. */
interface Lost {
  readonly dots: Clock;
  readonly seen: readonly SeenUnder[];
}

/** What the named spaces of a device have returned. */
export interface SpaceReturns {
  readonly isDone: boolean;
  readonly recordCount: number;
}

export interface ReturnsParts {
  readonly core: Core;
  readonly history: History;
  readonly grant: () => Grant | undefined;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
}

export class Returns implements Returning {
  /** Set by a device for its default space. Members report the device as returned once its named spaces are done too. */
  ofSpaces: (window: string) => SpaceReturns = () => ({ isDone: true, recordCount: 0 });
  /** Set in a named space. It gets the events of others that members still lack after a return. */
  onReturned: ((lost: Clock) => void) | undefined;
  readonly #parts: ReturnsParts;
  readonly #core: Core;
  #returned: Returned | null;
  /** The windows before that one, as far as this run has seen them. */
  #earlierWindows: readonly string[] = [];
  /** A return that a member has acknowledged. */
  #completed: { readonly window: string; readonly lost: Lost; readonly recordCount: number } | null = null;
  readonly #lost = new WeakMap<Link, Lost>();
  readonly #caughtUp = new WeakSet<Link>();
  /** The links that became ready while the confirmed state was inexact. */
  readonly #awaitingExact = new WeakSet<Link>();
  /** The `isDone` that each link was last told. */
  readonly #reported = new WeakMap<Link, boolean>();

  constructor(parts: ReturnsParts) {
    this.#parts = parts;
    this.#core = parts.core;
    this.#returned = readChecksummed(parts.core.engine.store.get(RETURNED), readReturned);
    parts.history.runs.givenUpBefore = this.#returned?.position ?? null;
  }

  /** The id of the last window to which this replica has returned its data. */
  get lastWindow(): string | null {
    return this.#returned?.window || null;
  }

  /** The number of records that it sent then. */
  get recordCount(): number {
    return this.#returned?.recordCount ?? 0;
  }

  /** The id of the window that a connected member has named. */
  get openWindow(): string | null {
    for (const { window } of this.#core.memberLinks) if (window !== null) return window.id;
    return null;
  }

  /** The links to members with which the leaf has compared clocks. */
  get readyLinks(): Link[] {
    return [...this.#core.memberLinks].filter(({ isReady }) => isReady);
  }

  /** Whether the leaf can tell its confirmed state. Otherwise it forwards (recovery.ts). */
  get isAble(): boolean {
    return this.#parts.history.confirmed.isExact;
  }

  /** The leaf has got records back that its last return lacked. It returns again if that window is still open. */
  again(): void {
    if (this.#returned !== null) this.#save({ ...this.#returned, window: '' });
  }

  // ---------------------------------------------------------------- links

  /** Call when both clocks are known. */
  ready(link: Link): void {
    const window = link.window?.id;
    if (window === undefined || window === this.lastWindow || this.#earlierWindows.includes(window)) return;
    const { confirmed } = this.#parts.history;
    if (confirmed.pending.contains(this.#core.engine.clock) && !this.#core.engine.isWidened) this.#note(window, null);
    else if (!confirmed.isExact) this.#awaitingExact.add(link);
    else link.isReturning = !this.#hasForbiddenWrite(link);
  }

  /** Whether the member lacks a confirmed write of this leaf that its token now forbids. No round can complete then. */
  #hasForbiddenWrite(link: Link): boolean {
    const { engine, identity } = this.#core;
    const own = link.peer.behind.minus(this.#parts.history.confirmed.pending);
    for (const actor of [...own.actors()]) if (!identity.isOwn(actor)) removeActor(own, actor);
    return engine.walk(own, Infinity).some(({ path }) => path[0] !== SYSTEM && !link.wants(path));
  }

  /** Call when the leaf has all that the member had. */
  caughtUp(link: Link): void {
    this.#caughtUp.add(link);
  }

  mayBegin(link: Link): boolean {
    // A leaf is *widened* after it has begun to hold more prefixes. Its clock then lacks the events that it has
    // deleted, so the round could not list them as dead.
    const hasWholeClock = !this.#core.engine.isWidened || this.#caughtUp.has(link) || link.peer.ahead.isEmpty;
    return hasWholeClock && this.#completed === null;
  }

  begin(link: Link): ReturnType<Returning['begin']> {
    const { engine, identity } = this.#core;
    const { pending } = this.#parts.history.confirmed;
    const grant = this.#parts.grant();
    const sendable = (bothOf(identity.interests, grant ? writableOf(grant) : null) ?? ['']).map(keysPrefix);
    const lostOf = (seen: Clock): Clock => lackedBy(link, seen, engine.clock).minus(pending);
    const lost = lostOf(engine.clock);
    const earlier = engine.earlierClocks.map(({ prefixes, clock }) => ({
      prefixes: bothOf(prefixes, sendable) ?? [''],
      dots: lostOf(clock),
    }));
    const all = lostOf(engine.causalContext);
    all.addAll(lost);
    const seen = [...earlier, { prefixes: sendable, dots: lost }].slice(-SEEN_ITEMS_MAX);
    this.#lost.set(link, { dots: all, seen });
    return { seen, forgotten: forgottenIn(engine.store) };
  }

  completed(link: Link, recordCount: number): void {
    const lost = this.#lost.get(link);
    if (link.window !== null && lost !== undefined) this.#completed ??= { window: link.window.id, lost, recordCount };
  }

  /** Call after each event. It is cheap while no window is open. */
  advance(): void {
    const completed = this.#completed;
    this.#completed = null;
    if (completed !== null) return this.#finish(completed.window, completed.lost, completed.recordCount);
    for (const link of this.#core.memberLinks) {
      if (link.window === null || !link.isReady) continue;
      if (link.window.id === this.lastWindow) this.#report(link, link.window.id);
      else if (this.isAble ? this.#awaitingExact.has(link) : link.isReturning) return this.#reconnect();
    }
  }

  #report(link: Link, window: string): void {
    const own = this.#returned?.recordCount ?? null;
    if (own === null || this.#reported.get(link) === true) return;
    const { isDone, recordCount } = this.ofSpaces(window);
    if (this.#reported.get(link) === isDone) return;
    this.#reported.set(link, isDone);
    const report = { window: unhex(window), recordCount: own + recordCount, isDone };
    link.send({ type: 'returned', ...report }, this.#core.batch());
  }

  #reconnect(): void {
    for (const link of [...this.#core.links.values()])
      this.#parts.hangUp(link, RECONNECT, 'This leaf compares clocks again after a restore.');
  }

  // ---------------------------------------------------------------- forgetting

  /** ⚑ return-forgets: runs once a member has the whole return. */
  #finish(window: string, { dots, seen }: Lost, recordCount: number): void {
    const { engine, identity, memberLinks } = this.#core;
    let lost = dots;
    for (const link of memberLinks) if (link.isReady) lost = lackedBy(link, lost, engine.clock);
    for (const actor of identity.ownActors) removeActor(lost, actor);
    this.onReturned?.(lost.clone());
    this.#core.authorWait()?.giveUp(window, lost);
    lost.removeAll(this.#parts.history.confirmed.replacedDots);
    // Each link keeps its peer's clock as a difference from the local clock. So all links must close before the local
    // clock loses dots.
    this.#reconnect();
    const ofMembers = new Set<Path>();
    for (const { actor, n, path } of engine.walk(lost.clone(), Infinity)) {
      // No leaf may return what members say about themselves. A key that it may only read can still come from another leaf.
      if (path[0] === SYSTEM && identity.nodeOf(actor) !== identity.node) ofMembers.add(path);
      else lost.remove(actor, n);
    }
    addForgotten(
      engine.store,
      seen.map((item) => ({ ...item, dots: item.dots.intersect(lost) })),
    );
    if (!lost.isEmpty) engine.forget(lost, ofMembers);
    this.#note(window, recordCount);
    this.#core.count('recovery: returned');
    this.#core.log('info', 'this leaf has returned its data after a restore', { records: recordCount });
  }

  #note(window: string, recordCount: number | null): void {
    const { confirmed, runs } = this.#parts.history;
    const { position } = confirmed;
    if (this.#returned) this.#earlierWindows = [...this.#earlierWindows, this.#returned.window].slice(-WINDOWS_MAX);
    runs.givenUpBefore = position;
    this.#save({ window, recordCount, position });
  }

  #save(returned: Returned): void {
    const { window, recordCount, position } = (this.#returned = returned);
    const writer = new Writer();
    writer.byteStringBlob(window);
    writer.varint(recordCount === null ? 0 : recordCount + 1);
    if (position !== null) {
      writer.byteString(position.actor);
      writer.varint(position.n);
    }
    this.#core.engine.store.put(RETURNED, withChecksum(writer.finish()));
  }
}

const removeActor = (dots: Clock, actor: Actor): void => dots.remove(actor, 1, Number.MAX_SAFE_INTEGER);

function readReturned(reader: Reader): Returned {
  const [window, count] = [reader.byteStringBlob(), reader.varint()];
  const position = reader.done ? null : { actor: reader.byteString(8) as Actor, n: reader.varint() };
  return { window, recordCount: count === 0 ? null : count - 1, position };
}
