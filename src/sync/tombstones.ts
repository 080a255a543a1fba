/**
 * When a delete may be forgotten. A ghost is dropped by its holder alone, when nobody can need it any more:
 *
 * ⚑ ghost-known: every member's clock contains it, as told here, and its record has no residue here.
 *
 * The mark that a counter's reset leaves waits for more (reset-tombstones.ts). A leaf knows too few clocks: it asks a member, and drops what
 * it is told is stable.
 *
 * What keeps a ghost is found and named by `#waits` alone: it decides what is dropped, and answers whoever asks why not.
 *
 * What was dropped is remembered as the actor's floor (Engine.dropGhost), which makes rounds to those who missed it slow.
 * Dropping too late costs 30 bytes; dropping too early, for a member that comes back from a backup, is healed by `alive`.
 */
import { Clock, dotsOf } from '../../crdts/clock.ts';
import type { Dot } from '../../crdts/dot.ts';
import type { Path } from '../../crdts/path.ts';
import type { Entry, Row } from '../../crdts/record.ts';
import type { Core, Now } from './core.ts';
import { decodeClock, encodeClock, type Link } from './link.ts';
import { type Grounds, isMark, ResetTombstones, type MarkWait } from './reset-tombstones.ts';
import type { PeerClock } from './peer-clock.ts';

/** Ghosts looked at in one sweep; the next goes on where it stopped. */
const TOMBSTONES_A_SWEEP = 500;
/** Of which one is told at a time; versions that look at more in a sweep ask about so many. */
const TOMBSTONES_A_QUESTION = 1_000;

/** One thing that a ghost is kept for. */
export type Wait =
  /** The clock of this member is not known to contain it. `isMet` false: it was not met in this run, so nothing is known of it. */
  | { readonly for: 'member'; readonly node: string; readonly isMet: boolean }
  /** Its record is covered by more than the clock, until a round completes. */
  | { readonly for: 'residue' }
  /** This is a leaf: a member has to say that it is stable. */
  | { readonly for: 'word' }
  | MarkWait;

interface HeldTombstone {
  readonly path: Path;
  readonly row: Row;
  readonly entry: Entry;
}

/** Another member, and the last clock of it that is known. */
export interface Other {
  readonly node: string;
  readonly clock: PeerClock | undefined;
}

export interface TombstoneTally {
  readonly kept: number;
  /** Those of them that some member does not know. */
  readonly blocked: number;
}

const NO_TOMBSTONES: TombstoneTally = { kept: 0, blocked: 0 };

export class Tombstones {
  readonly marks: ResetTombstones;
  readonly #core: Core;
  /** The last known clock of each member that was ever connected in this run. */
  readonly #members = new Map<string, PeerClock>();
  #blockedBy: readonly string[] = [];
  #after: Dot | undefined;
  /** Of the look around that is under way, and of the last one. */
  #tally: TombstoneTally = NO_TOMBSTONES;
  #tallied: TombstoneTally = NO_TOMBSTONES;

  constructor(core: Core) {
    this.#core = core;
    this.marks = new ResetTombstones(core, (mark) => this.#dropVouched(mark));
  }

  closed(link: Link): void {
    this.marks.closed(link);
    if (link.info?.role === 'member') this.chooseClock(link.info.node);
  }

  /**
   * One look at some of the ghosts. Drops those that may go; asks a member when this is a leaf. True when it dropped some
   * and there are more: then the next look should come soon.
   */
  sweep(now: Now): boolean {
    const { engine, role } = this.#core;
    this.marks.listen();
    const page = engine.tombstones(TOMBSTONES_A_SWEEP, this.#after);
    this.#after = page.length < TOMBSTONES_A_SWEEP ? undefined : page.at(-1);
    if (role === 'leaf') {
      this.#count(page.length, 0);
      this.#askStable(page);
      return false;
    }
    const others = this.others();
    this.#noteWhoBlocks(page, others);
    const marks: Dot[] = [];
    let droppedCount = 0;
    let blockedCount = 0;
    for (const tombstone of page) {
      if (!isKnownTo(others, tombstone)) blockedCount++;
      else if (this.#dropIfFree(tombstone)) droppedCount++;
      else if (this.#isMark(tombstone)) marks.push(tombstone);
    }
    this.#count(page.length - droppedCount, blockedCount);
    this.marks.askAbout(marks);
    this.marks.tellNews(now);
    return droppedCount > 0 && this.#after !== undefined;
  }

  /** What is kept of this page; the last one ends the look around. */
  #count(kept: number, blocked: number): void {
    this.#tally = { kept: this.#tally.kept + kept, blocked: this.#tally.blocked + blocked };
    if (this.#after !== undefined) return;
    this.#tallied = this.#tally;
    this.#tally = NO_TOMBSTONES;
  }

  /** How many there are, and how many of them wait for a member: as of the last look at all of them. */
  get tally(): TombstoneTally {
    return this.#tallied;
  }

  /** Members whose clock lacks a ghost of this look, or is not known. */
  #noteWhoBlocks(page: readonly Dot[], others: readonly Other[]): void {
    const blocking = others.filter((other) => page.some((tombstone) => !isKnownTo([other], tombstone)));
    this.#blockedBy = blocking.map(({ node }) => node).sort();
  }

  /** Members for whose sake ghosts are kept, as of the last sweep. */
  get blockedBy(): readonly string[] {
    return this.#blockedBy;
  }

  /** What the ghost is kept for, as far as is known now; nothing: the next sweep drops it, or it is none. */
  waitsOf(tombstone: Dot, others: readonly Other[] = this.others()): Wait[] {
    const { role } = this.#core;
    const found = this.#find(tombstone);
    if (found === null) return [];
    const waits: Wait[] = role === 'leaf' ? [{ for: 'word' }] : [];
    if (role === 'member')
      for (const other of others)
        if (!isKnownTo([other], tombstone))
          waits.push({ for: 'member', node: other.node, isMet: other.clock !== undefined });
    waits.push(...this.#waits(found, role === 'leaf' ? 'vouched' : 'looked at'));
    return waits;
  }

  #find({ actor, n }: Dot): HeldTombstone | null {
    const { engine } = this.#core;
    const path = engine.pathOf(actor, n);
    if (path === null) return null;
    const row = engine.read(path);
    const entry = row.entries.find((each) => each.actor === actor && each.n === n);
    return entry?.kind === 'ghost' ? { path, row, entry } : null;
  }

  /** `ghost` is stable: drops it unless its record has residue, or it is a mark that still waits. */
  #dropIfFree(tombstone: Dot, grounds: Grounds = 'heard'): boolean {
    const found = this.#find(tombstone);
    if (found === null) return false;
    const [wait] = this.#waits(found, grounds);
    if (wait !== undefined) return this.#keep(wait.for === 'residue' ? 'ghost: kept for residue' : 'ghost: mark kept');
    this.#core.engine.dropTombstone(tombstone.actor, tombstone.n, found.path, found.row);
    this.marks.dropped(found.entry, grounds);
    this.#core.count('ghost: dropped');
    return true;
  }

  #keep(why: string): false {
    this.#core.count(why);
    return false;
  }

  /** A member has dropped that mark, and my clock contains what that member's was. */
  #dropVouched(mark: Dot): void {
    if (this.#core.role === 'leaf' || isKnownTo(this.others(), mark)) this.#dropIfFree(mark, 'vouched');
  }

  /** What keeps a ghost that every member's clock contains; nothing: it is dropped. */
  *#waits({ path, row, entry }: HeldTombstone, grounds: Grounds): Generator<Wait> {
    if (this.#core.engine.causalContextOf(row, path) !== null) yield { for: 'residue' };
    if (isMark(entry)) yield* this.marks.waits(row, entry, grounds);
  }

  // ---------------------------------------------------------------- asking a member

  #askStable(tombstones: readonly Dot[]): void {
    if (tombstones.length === 0) return;
    const dots = new Clock();
    for (const { actor, n } of tombstones) dots.add(actor, n);
    for (const link of this.#core.links.values()) {
      if (!link.isReady || link.info?.role !== 'member') continue;
      link.say({ type: 'ask-stable', shard: this.#core.engine.shard, dots: encodeClock(dots) }, this.#core.batch());
      return;
    }
  }

  /**
   * Of these dots, those that I would drop, or have dropped: ⚑ leaf-stable: whoever asks goes by my word, so it takes no less. Of marks,
   * those that I have dropped, or replaced by later ones.
   */
  answerStable(link: Link, dots: Uint8Array): void {
    const stable = new Clock();
    const others = this.others();
    let count = 0;
    for (const dot of dotsOf(decodeClock(dots))) {
      if (++count > TOMBSTONES_A_QUESTION) break;
      if (this.#core.engine.clock.has(dot.actor, dot.n) && isKnownTo(others, dot) && !this.#isKept(dot))
        stable.add(dot.actor, dot.n);
    }
    if (!stable.isEmpty)
      link.say({ type: 'stable', shard: this.#core.engine.shard, dots: encodeClock(stable) }, this.#core.batch());
  }

  /** It is a mark, or what it removed is known here from its record alone. */
  #isKept(dot: Dot): boolean {
    const found = this.#find(dot);
    return found !== null && (isMark(found.entry) || this.#waits(found, 'looked at').next().done !== true);
  }

  #isMark(dot: Dot): boolean {
    const found = this.#find(dot);
    return found !== null && isMark(found.entry);
  }

  /** A member says: these are stable, and of marks, I have dropped them. ⚑ leaf-stable: a leaf drops nothing else. */
  onStable(link: Link, dots: Uint8Array): void {
    const marks: Dot[] = [];
    let count = 0;
    for (const dot of dotsOf(decodeClock(dots))) {
      if (++count > TOMBSTONES_A_QUESTION) break;
      if (this.#isMark(dot)) marks.push(dot);
      else if (this.#core.role === 'leaf') this.#dropIfFree(dot);
    }
    if (marks.length > 0) this.marks.droppedElsewhere(link, marks);
  }

  // ---------------------------------------------------------------- members' clocks

  /**
   * The clock of a member's newest connection stands for that member, also after it is gone. ⚑ newest-link: there may be an older one that
   * still has something to say, or that goes on: that of a copy of its directory ends.
   */
  chooseClock(node: string): void {
    let newest: Link | undefined;
    for (const link of this.#core.links.values())
      if (link.state === 'ready' && link.info?.node === node && link.id > (newest?.id ?? -1)) newest = link;
    if (newest !== undefined) this.#members.set(node, newest.peer);
  }

  /** The last clocks of members that are known: they have to be told when mine grows. */
  clocks(): Iterable<PeerClock> {
    return this.#members.values();
  }

  /** The last clock of a member that is known, whether it is connected or not. */
  clockOf(node: string): PeerClock | undefined {
    return this.#members.get(node);
  }

  /** All other members that count. */
  others(): Other[] {
    const others: Other[] = [];
    for (const node of this.#core.identity.members())
      if (node !== this.#core.identity.node) others.push({ node, clock: this.#members.get(node) });
    return others;
  }
}

/** ⚑ ghost-known: as told here. Of one that was not met in this run nothing is known. */
const isKnownTo = (others: readonly Other[], { actor, n }: Dot): boolean =>
  others.every(({ clock }) => clock?.has(actor, n) === true);
