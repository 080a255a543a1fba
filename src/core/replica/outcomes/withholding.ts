/**
 * Handles the unsent writes that a leaf may no longer send, because its token has lost a permission. These writes are
 * *withheld*: the leaf takes them out of its records, and keeps them under local keys for the app to show
 * (src/app/accounts/withheld.ts).
 *
 * That leaves a hole in the leaf's sequence of dots. Suppose that Ann's leaf writes twice, and then loses the
 * permission for the keys under team/:
 *
 *     team/plan = 'Ship it' (dot a7)      withheld
 *     ann/todo = 'Tea' (dot a8)           still allowed
 *
 * Members get a8 but not a7. So their clocks keep a gap, and a7 stays in the causal context of Ann's records, on every
 * replica and forever. To close the gap, the leaf must *discard* a7: it has a member add a7 to its clock as an event
 * that changed nothing. But the leaf cannot tell whether a7 reached some member B just before a link broke. If B has
 * the value, and member A adds only the dot, then A and B differ with equal clocks, and anti-entropy sees nothing to
 * send.
 *
 * So the leaf takes these steps:
 *
 * 1. It stores the dots of all its events, even the accepted ones, as its *unconfirmed writes*. It *disowns* their
 *    actors, which means that it treats them like another node's, and writes under a new actor. Allowed records such as
 *    ann/todo keep syncing.
 * 2. It asks its members to *confirm* that they have every event of this leaf that any member has. A member does so
 *    once it has caught up with all other members since the loss (../leaves/confirmations.ts).
 * 3. It reconnects, to get that member's current clock. Withheld writes in that clock were delivered after all, so the
 *    leaf stops listing them. The others are withheld for good.
 * 4. It treats the old actors as its own again, and sends on that link alone, until the member's clock has all the
 *    unconfirmed writes. That discards a7. The actors are then disowned for good.
 *
 * ⚑ discard-confirmed: the leaf discards events only on a member that has confirmed. No member confirms while another
 * is down. After a restore, a member also does not confirm while it lacks one of the leaf's events that had been saved,
 * and that a device may still return.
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

/**
 * The prefix of the keys of withheld writes. A dot follows it. The value has a state byte (one of the four below), the
 * path, and a stored record with that dot's entry.
 */
export const WITHHELD = 'h\0\0w';
export const WITHHELD_END = 'h\0\0x';
/**
 * Its value is the key of the latest withheld write. It stays when the app dismisses that write, so that an open
 * document still notices that something was withheld.
 */
export const LAST_WITHHELD = 'h\0\0x';
/** Its value is two clocks: the unconfirmed writes, and those of them that had been saved before the loss. */
export const UNCONFIRMED = 'h\0\0d';

/** The write was not compared with any member's clock yet. Most writes in this state were in fact sent long ago. */
export const UNCHECKED = 0;
/** One member is known to lack the write, but another may have it. */
export const LACKING = 1;
/** No member has the write, so it is withheld for good. */
export const FINAL = 2;
/**
 * A member has the write, so it is not listed, and only this byte is stored until step 4. The key cannot be deleted
 * yet. The leaf may fetch the write back from that member, and would withhold it again whenever it meets a member that
 * lacks it.
 */
export const DELIVERED = 3;

/** The shortest time between two requests for a confirmation. */
const ASK_MS = 100;
/** Replaces `ASK_MS` while the member waits for other devices to return saved events, which can take days. */
const WINDOW_ASK_MS = 2_000;

export class Withholding {
  readonly #core: Core;
  readonly #history: History | null;
  readonly #reconnect: () => void;
  /** The unconfirmed writes: the leaf's events up to its last loss of a permission. It is empty again after step 4. */
  #unconfirmed: Clock;
  /** The unconfirmed writes that members had saved before the loss. Other devices may therefore have them. */
  readonly #saved: Clock;
  /** The ids of the members that have confirmed since the last loss of a permission. */
  readonly #confirmedBy = new Set<string | undefined>();
  /** The link on which the leaf is discarding its withheld events (step 4), if any. */
  #settling: Link | undefined;
  #askMs = 0;

  constructor(core: Core, history: History | null, reconnect: () => void) {
    this.#core = core;
    this.#history = history;
    this.#reconnect = reconnect;
    const stored = core.engine.store.get(UNCONFIRMED);
    const reader = stored && new Reader(stored);
    this.#unconfirmed = reader ? Clock.read(reader) : new Clock();
    this.#saved = reader?.done === false ? Clock.read(reader) : this.#unconfirmed.clone();
  }

  /** Returns those of `dots` that belong to an actor that the leaf still owns, or to the unconfirmed writes. */
  #ownAmong(dots: Clock): Clock {
    const own = dots.intersect(this.#unconfirmed);
    dots.forEach((actor, from, to) => this.#core.identity.isOwn(actor) && own.add(actor, from, to));
    return own;
  }

  /**
   * Withholds this leaf's writes among `dots` at the paths that `isAllowed` rejects, and stores them with the given
   * state. Returns their paths, whose records the caller must empty. A transfer between the shares of a stock is not
   * stored for the app, but its path is returned too.
   */
  withhold(dots: Clock, isAllowed: (path: Path) => boolean, state: number): Path[] {
    const { engine } = this.#core;
    return engine
      .walk(this.#ownAmong(dots), Number.POSITIVE_INFINITY)
      .filter((dot) => !dot.path.startsWith(SYSTEM) && !isAllowed(dot.path))
      .filter((dot) => isTransferPath(dot.path) || keep(engine, dot, state))
      .map(({ path }) => path);
  }

  /** Step 1: adds the leaf's events so far to the unconfirmed writes. The caller must then disown their actors. */
  addUnconfirmed(): void {
    const { engine } = this.#core;
    const writer = new Writer();
    const added = this.#ownAmong(engine.clock).minus(this.#unconfirmed);
    this.#unconfirmed.addAll(added);
    this.#saved.addAll(added.minus(this.#history?.confirmed.pending ?? new Clock()));
    this.#unconfirmed.write(writer);
    this.#saved.write(writer);
    engine.store.put(UNCONFIRMED, writer.finish());
    this.#confirmedBy.clear();
  }

  /**
   * Compares the withheld writes with this member's clock. Those that the member has are no longer listed, and the
   * others get the given state. Writes that are already `FINAL` do not change.
   */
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

  /**
   * Call with events that no member has. They get the outcome `withheld` (outcomes.ts), except those that the leaf can
   * still send because they are in a record or in its history.
   */
  giveUp(unsent: Clock): void {
    const { engine } = this.#core;
    const lost = this.#ownAmong(unsent);
    for (const { actor, n } of engine.walk(lost.clone(), Number.POSITIVE_INFINITY)) lost.remove(actor, n);
    for (const dot of dotsOf(lost.clone()))
      if ((this.#history?.replaced(dot)?.path ?? WITHHELD_PATH) !== WITHHELD_PATH) lost.remove(dot.actor, dot.n);
    noteWithheld(engine.store, lost);
  }

  /**
   * Whether the leaf must send nothing on this link for now. During step 4, all other links wait. Before it, a link to
   * a member that has confirmed waits for step 4 to begin. Its anti-entropy rounds would otherwise pass over the
   * unconfirmed writes as another writer's, and the rounds of a link never return to such dots.
   */
  isSendPostponed(link: Link): boolean {
    return this.#settling === undefined ? this.#confirmedBy.has(link.info?.node) : link !== this.#settling;
  }

  /**
   * Takes the next step on this link: it finishes step 4, starts step 4, or asks for a confirmation. Call it for each
   * link to a member whose data the leaf has caught up with.
   */
  advance(link: Link, nowMs: number): void {
    const { engine, identity } = this.#core;
    const unconfirmed = this.#unconfirmed;
    if (unconfirmed.isEmpty) return;
    if (link === this.#settling) {
      if ([...link.peer.behind.intersect(unconfirmed).actors()].some((actor) => identity.isOwn(actor))) return;
      unconfirmed.clear();
      this.#saved.clear();
      engine.store.delete(UNCONFIRMED);
      this.#confirmedBy.clear();
      this.closed(link);
    } else if (this.#settling === undefined && this.#confirmedBy.has(link.info?.node)) {
      this.check(link, FINAL);
      this.#settling = link;
      identity.reclaimed = unconfirmed;
      engine.complete(unconfirmed);
      this.giveUp(unconfirmed.intersect(link.peer.behind));
    } else if (nowMs >= this.#askMs) {
      const dots = this.#nodeRecord();
      if (!link.peer.hasAll(dots)) return;
      // After a restore, another device may have returned a withheld write to the member in the meantime.
      const mayReturn = link.window !== null || link.keeps !== null;
      if (mayReturn) this.check(link, LACKING);
      this.#askMs = nowMs + (mayReturn && !link.peer.hasAll(this.#saved) ? WINDOW_ASK_MS : ASK_MS);
      dots.addAll(this.#saved);
      link.send({ type: 'ask-stable', dots: encodeClock(dots) }, this.#core.batch());
    }
  }

  /**
   * Returns the dots of the leaf's node record, by which it asks for a confirmation. The leaf rewrites that record at
   * every loss of a permission, so these dots are later than all unconfirmed writes.
   */
  #nodeRecord(): Clock {
    const dots = new Clock();
    for (const { actor, n } of this.#core.engine.read(pathOfNode(this.#core.identity.node)).entries) dots.add(actor, n);
    return dots;
  }

  /**
   * Handles a member's `stable` message. If it covers the leaf's node record, the member has confirmed, and the leaf
   * reconnects (step 3).
   */
  stable(link: Link, dots: Clock): void {
    if (this.#unconfirmed.isEmpty || this.#confirmedBy.has(link.info?.node) || !dots.contains(this.#nodeRecord()))
      return;
    this.#confirmedBy.add(link.info?.node);
    this.#reconnect();
  }

  /**
   * Call when a link has closed. If step 4 was under way on it, the old actors are disowned again until the next
   * attempt.
   */
  closed(link: Link): void {
    if (link === this.#settling) this.#settling = this.#core.identity.reclaimed = undefined;
  }
}

/**
 * Stores a write as withheld, and returns whether it did. It returns false if the write was withheld before, and has
 * come back from a member that had it. The same goes for a tombstone that is not listed by itself.
 */
function keep(engine: Engine, dot: HeldDot, state: number): boolean {
  const key = WITHHELD + keyOfDot(dot.actor, dot.n);
  const entry = engine.storedEntry(dot.path, dot);
  if (!entry || engine.store.get(key) !== undefined) return false;
  // An undo writes a tombstone before each value that it restores (crdts/records/origin.ts), and that is not a delete
  // by the user. A real delete may write several tombstones in one record, and only the last of them is listed.
  const next = entry.kind === TOMBSTONE && engine.storedEntry(dot.path, { actor: dot.actor, n: dot.n + 1 });
  if (next && (!isEntered(next) || next.kind === TOMBSTONE)) return false;
  // A default value of an insert is not the user's work, so it is stored as `DELIVERED`, which is not listed. A default
  // that an undo has restored is listed. It is recognised by the tombstone just before it.
  const isDefault = rankOf(entry.time) === DEFAULT && !engine.storedEntry(dot.path, { actor: dot.actor, n: dot.n - 1 });
  // The initial rows that the app has seeded are not the user's work either.
  const records = { entries: (path: Path): readonly Entry[] => engine.storedRecord(path)?.entries ?? [] };
  if (isDefault || isOfSeed(records, dot.path, entry)) engine.store.put(key, Uint8Array.of(DELIVERED));
  else putWithheld(engine.store, dot.path, entry, state);
  return true;
}

/** Stores a write with its value and the given state, so that the app can list it as withheld. */
export function putWithheld(store: OrderedStore, path: Path, entry: Entry, state: number): void {
  const key = WITHHELD + keyOfDot(entry.actor, entry.n);
  const writer = new Writer();
  writer.byte(state);
  writer.byteStringBlob(path);
  writeStoredRecord(writer, { entries: [entry], causalContext: null });
  store.put(key, writer.finish());
  store.put(LAST_WITHHELD, fromByteString(key));
}
