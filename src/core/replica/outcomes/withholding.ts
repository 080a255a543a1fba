/**
 * Handles a leaf's writes that its token has stopped allowing. They are *withheld*: taken out of the records and kept
 * under keys of their own, for the app (src/app/accounts/withheld.ts).
 *
 * Their dots are in the causal context of the allowed records, and would stay there on every replica. So the leaf must
 * complete them, as events that changed nothing (the *write-off*). But it cannot tell which of them reached a member
 * before the link broke, and a member must not complete a dot that another member holds.
 *
 *     a right is lost ─▶ the leaf's dots so far are the *debt*; it disowns their actors and takes a new one
 *                     ─▶ allowed records sync meanwhile, like those of other writers
 *                     ─▶ a member has caught up with all others since the loss: it *vouches* (vouching.ts)
 *                     ─▶ reconnect, so that its clock is current; the withheld writes that it has are forgotten
 *                     ─▶ write-off: the debt is completed on that link alone ─▶ the actors are disowned for good
 *
 * ⚑ write-off: only a member that vouches completes the debt. It has each of the leaf's events that any member has.
 * While a member is down, none vouches. In a recovery window, neither does one that lacks a saved event of the debt.
 */
import { fromByteString, Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock, dotsOf } from '../../../../crdts/causality/clock.ts';
import type { Engine, HeldDot } from '../../../../crdts/engine/engine.ts';
import { type Path, SYSTEM } from '../../../../crdts/encoding/path.ts';
import { type Entry, writeStoredRecord, TOMBSTONE } from '../../../../crdts/records/record.ts';
import { dotOfKey, keyOfDot } from '../../../../crdts/records/records.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import { DEFAULT, isEntered, rankOf } from '../../../../crdts/causality/timestamp.ts';
import { pathOfNode } from '../../cluster/node-record.ts';
import type { Core } from '../../sync/core.ts';
import type { Link } from '../../sync/link.ts';
import { type History, WITHHELD_PATH } from '../../sync/upload/history.ts';
import { encodeClock } from '../../sync/clocks/wire-clock.ts';
import { noteWithheld } from './stored-refusals.ts';
import { isOfSeed } from '../../../../crdts/rows/seed-marker.ts';
import { isTransferPath } from '../../../../crdts/stocks/stock-path.ts';

/** Followed by a dot. The value is a state byte, the path, and a row with that dot's entry. */
export const WITHHELD = 'h\0\0w';
export const WITHHELD_END = 'h\0\0x';
/** The key of the latest withheld write. It outlives a dismissal, so that an open document cannot miss the loss. */
export const LAST_WITHHELD = 'h\0\0x';
export const DEBT = 'h\0\0d';

/** No member has been asked. Most of these writes were sent long ago. */
export const UNCHECKED = 0;
/** One member lacks the write. Another may have it. */
export const LACKING = 1;
/** No member has the write. */
export const FINAL = 2;
/**
 * A member has the write, and only this byte is kept until the write-off. Otherwise the leaf would fetch the write from
 * that member, and withhold it again each time it meets one that lacks it.
 */
export const DELIVERED = 3;

/** The least time between two requests to vouch. */
const ASK_MS = 100;
/** The same while the member waits for other devices to return saved events, which can take days. */
const WINDOW_ASK_MS = 2_000;

export class Withholding {
  readonly #core: Core;
  readonly #history: History | null;
  readonly #reconnect: () => void;
  #debt: Clock;
  /** The part of the debt that was saved before the loss, so that other devices may have it. It is stored after the debt. */
  readonly #saved: Clock;
  /** The members that have vouched since the last loss. */
  readonly #vouched = new Set<string | undefined>();
  /** The link on which the write-off runs. */
  #settling: Link | undefined;
  #askMs = 0;

  constructor(core: Core, history: History | null, reconnect: () => void) {
    this.#core = core;
    this.#history = history;
    this.#reconnect = reconnect;
    const stored = core.engine.store.get(DEBT);
    const reader = stored && new Reader(stored);
    this.#debt = reader ? Clock.read(reader) : new Clock();
    this.#saved = reader?.done === false ? Clock.read(reader) : this.#debt.clone();
  }

  /** The dots among these that this leaf wrote and that are not known to be settled. */
  #ownAmong(dots: Clock): Clock {
    const own = dots.intersect(this.#debt);
    dots.forEach((actor, from, to) => this.#core.identity.isOwn(actor) && own.add(actor, from, to));
    return own;
  }

  /** Withholds this leaf's writes among `dots` that `isAllowed` refuses. Returns their paths, which the caller empties. */
  withhold(dots: Clock, isAllowed: (path: Path) => boolean, state: number): Path[] {
    const { engine } = this.#core;
    return engine
      .walk(this.#ownAmong(dots), Number.POSITIVE_INFINITY)
      .filter((dot) => !dot.path.startsWith(SYSTEM) && !isAllowed(dot.path))
      .filter((dot) => isTransferPath(dot.path) || keep(engine, dot, state))
      .map(({ path }) => path);
  }

  /** Adds the leaf's events so far to the debt. The caller must then disown their actors. */
  addDebt(): void {
    const { engine } = this.#core;
    const writer = new Writer();
    const added = this.#ownAmong(engine.clock).minus(this.#debt);
    this.#debt.addAll(added);
    this.#saved.addAll(added.minus(this.#history?.confirmed.pending ?? new Clock()));
    this.#debt.write(writer);
    this.#saved.write(writer);
    engine.store.put(DEBT, writer.finish());
    this.#vouched.clear();
  }

  /** Forgets the withheld writes that this member has. The others get this state. */
  check(link: Link, state: number): void {
    const { store } = this.#core.engine;
    for (const [key, value] of [...store.range(WITHHELD, WITHHELD_END)]) {
      const { actor, n } = dotOfKey(key.slice(WITHHELD.length));
      if (value[0] === FINAL) continue;
      if (value[0] === DELIVERED || link.peer.has(actor, n)) {
        if (state === FINAL) store.delete(key);
        else if (value[0] !== DELIVERED) store.put(key, Uint8Array.of(DELIVERED));
      } else if (value[0] !== state) store.put(key, Uint8Array.from(value).fill(state, 0, 1));
    }
  }

  /** Call with events that no member has. Those of which nothing is left to send get the outcome `withheld`. */
  giveUp(unsent: Clock): void {
    const { engine } = this.#core;
    const lost = this.#ownAmong(unsent);
    for (const { actor, n } of engine.walk(lost.clone(), Number.POSITIVE_INFINITY)) lost.remove(actor, n);
    for (const dot of dotsOf(lost.clone()))
      if ((this.#history?.replaced(dot)?.path ?? WITHHELD_PATH) !== WITHHELD_PATH) lost.remove(dot.actor, dot.n);
    noteWithheld(engine.store, lost);
  }

  /** Whether sending waits. A link's rounds never return to dots that they have passed as another writer's. */
  isSendPostponed(link: Link): boolean {
    return this.#settling === undefined ? this.#vouched.has(link.info?.node) : link !== this.#settling;
  }

  /** Continues the write-off. Call it for each link to a member whose data has arrived. */
  advance(link: Link, nowMs: number): void {
    const { engine, identity } = this.#core;
    const debt = this.#debt;
    if (debt.isEmpty) return;
    if (link === this.#settling) {
      if ([...link.peer.behind.intersect(debt).actors()].some((actor) => identity.isOwn(actor))) return;
      debt.clear();
      this.#saved.clear();
      engine.store.delete(DEBT);
      this.#vouched.clear();
      this.closed(link);
    } else if (this.#settling === undefined && this.#vouched.has(link.info?.node)) {
      this.check(link, FINAL);
      this.#settling = link;
      identity.reclaimed = debt;
      engine.complete(debt);
      this.giveUp(debt.intersect(link.peer.behind));
    } else if (nowMs >= this.#askMs) {
      const dots = this.#nodeRecord();
      if (!link.peer.hasAll(dots)) return;
      // Another device may have returned a withheld write meanwhile.
      if (link.window !== null) this.check(link, LACKING);
      this.#askMs = nowMs + (link.window !== null && !link.peer.hasAll(this.#saved) ? WINDOW_ASK_MS : ASK_MS);
      dots.addAll(this.#saved);
      link.send({ type: 'ask-stable', shard: engine.shard, dots: encodeClock(dots) }, this.#core.batch());
    }
  }

  /** The node record is rewritten at every loss, so it is later than the whole debt. */
  #nodeRecord(): Clock {
    const dots = new Clock();
    for (const { actor, n } of this.#core.engine.read(pathOfNode(this.#core.identity.node)).entries) dots.add(actor, n);
    return dots;
  }

  /** Handles a member's `stable` message. One about the node record means that the member vouches. */
  stable(link: Link, dots: Clock): void {
    if (this.#debt.isEmpty || this.#vouched.has(link.info?.node) || !dots.contains(this.#nodeRecord())) return;
    this.#vouched.add(link.info?.node);
    this.#reconnect();
  }

  closed(link: Link): void {
    if (link === this.#settling) this.#settling = this.#core.identity.reclaimed = undefined;
  }
}

/** Returns false if the write was withheld before, and has come back from a member that had it. */
function keep(engine: Engine, dot: HeldDot, state: number): boolean {
  const key = WITHHELD + keyOfDot(dot.actor, dot.n);
  const entry = engine.storedEntry(dot.path, dot);
  if (!entry || engine.store.get(key) !== undefined) return false;
  // The tombstone before a restored value is no delete (crdts/records/origin.ts). Of a delete's several, the last is listed.
  const next = entry.kind === TOMBSTONE && engine.storedEntry(dot.path, { actor: dot.actor, n: dot.n + 1 });
  if (next && (!isEntered(next) || next.kind === TOMBSTONE)) return false;
  // An insert's default is nobody's work, so it is not listed. One that an undo has restored follows a tombstone.
  const isDefault = rankOf(entry.time) === DEFAULT && !engine.storedEntry(dot.path, { actor: dot.actor, n: dot.n - 1 });
  // A seed is nobody's work either.
  const records = { entries: (path: Path): readonly Entry[] => engine.storedRecord(path)?.entries ?? [] };
  if (isDefault || isOfSeed(records, dot.path, entry)) engine.store.put(key, Uint8Array.of(DELIVERED));
  else putWithheld(engine.store, dot.path, entry, state);
  return true;
}

/** Lists a write as withheld. */
export function putWithheld(store: OrderedStore, path: Path, entry: Entry, state: number): void {
  const key = WITHHELD + keyOfDot(entry.actor, entry.n);
  const writer = new Writer();
  writer.byte(state);
  writer.byteStringBlob(path);
  writeStoredRecord(writer, { entries: [entry], causalContext: null });
  store.put(key, writer.finish());
  store.put(LAST_WITHHELD, fromByteString(key));
}
