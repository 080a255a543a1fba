/**
 * Garbage collection of tombstones. Each replica decides by itself when to drop one:
 *
 * ⚑ ghost-known: a tombstone may be dropped when every member has reported a clock that contains it, and the local
 * record that holds it has no causal context.
 *
 * A counter's reset tombstone has further conditions (reset-tombstones.ts). A leaf does not know all members' clocks,
 * so it asks a member which of its tombstones meet the rule (are *stable*), and drops those.
 *
 * `#waits` is the single source of the reasons to keep a tombstone. It drives both collection and diagnostics.
 *
 * Dropping a tombstone late only costs 30 bytes. Dropping one too early is also safe, and can happen when a member is
 * restored from a backup that lacks it. The replica remembers the highest dot that it has dropped per actor (the *GC
 * watermark*; Engine.dropTombstone). A peer that lacks a dot up to there gets a *full* anti-entropy round, which tells
 * it which of its values still exist (round.ts).
 */
import { Clock, dotsOf } from '../../crdts/clock.ts';
import type { Dot } from '../../crdts/dot.ts';
import type { Path } from '../../crdts/path.ts';
import { type Entry, entryOf, type Row } from '../../crdts/record.ts';
import type { Core, Now } from './core.ts';
import type { Link } from './link.ts';
import { decodeClock, encodeClock } from './wire-clock.ts';
import { type Grounds, isMark, ResetTombstones, type MarkWait } from './reset-tombstones.ts';
import type { PeerClock } from './peer-clock.ts';

/** Tombstones examined per sweep. The next sweep continues from there. */
const TOMBSTONES_A_SWEEP = 500;
/** Tombstones handled per `ask-stable` or `stable` message. Versions with larger sweeps ask about this many. */
const TOMBSTONES_A_QUESTION = 1_000;

/** A reason to keep a tombstone. */
export type Wait =
  /** This member's clock is not known to contain it. `isMet` is false if the member has not connected in this run. */
  | { readonly for: 'member'; readonly node: string; readonly isMet: boolean }
  /** Its record has causal context, which is pruned when a round completes. */
  | { readonly for: 'residue' }
  | MarkWait;

interface HeldTombstone {
  readonly path: Path;
  readonly row: Row;
  readonly entry: Entry;
}

/** Another member and its last known clock. */
export interface Other {
  readonly node: string;
  readonly clock: PeerClock | undefined;
}

export interface TombstoneTally {
  readonly kept: number;
  /** The kept tombstones that some member is not known to have. */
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
  /** Counts for the current pass over all tombstones, and for the last complete pass. */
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
   * Examines the next page of tombstones and drops those that may go. A leaf asks a member instead. Returns true if it
   * dropped some and more remain, in which case the next sweep should follow soon.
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

  /** Adds one page to the counts. The last page ends the pass. */
  #count(kept: number, blocked: number): void {
    this.#tally = { kept: this.#tally.kept + kept, blocked: this.#tally.blocked + blocked };
    if (this.#after !== undefined) return;
    this.#tallied = this.#tally;
    this.#tally = NO_TOMBSTONES;
  }

  /** The number of tombstones, and of those waiting for a member, as of the last complete pass. */
  get tally(): TombstoneTally {
    return this.#tallied;
  }

  /** Records the members whose clock is unknown or lacks a tombstone of this page. */
  #noteWhoBlocks(page: readonly Dot[], others: readonly Other[]): void {
    const blocking = others.filter((other) => page.some((tombstone) => !isKnownTo([other], tombstone)));
    this.#blockedBy = blocking.map(({ node }) => node).sort();
  }

  /** The members that block tombstone collection, as of the last sweep. */
  get blockedBy(): readonly string[] {
    return this.#blockedBy;
  }

  /**
   * Returns the known reasons to keep a tombstone. Empty if the next sweep will drop it or the dot is not a tombstone.
   */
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
    const entry = entryOf(row, { actor, n });
    return entry?.kind === 'ghost' ? { path, row, entry } : null;
  }

  /** Drops a stable tombstone, unless its record has causal context or it is a reset tombstone that must still wait. */
  #dropIfFree(tombstone: Dot, grounds: Grounds = 'heard'): boolean {
    const found = this.#find(tombstone);
    if (found === null) return false;
    const [wait] = this.#waits(found, grounds);
    if (wait !== undefined) return this.#keep(wait.for === 'residue' ? 'ghost: kept for residue' : 'ghost: mark kept');
    if (this.#core.space?.keeps(tombstone)) return false;
    this.#core.engine.dropTombstone(tombstone.actor, tombstone.n, found.path, found.row);
    this.marks.dropped(found.entry, grounds);
    this.#core.count('ghost: dropped');
    return true;
  }

  #keep(why: string): false {
    this.#core.count(why);
    return false;
  }

  /** A member has dropped this reset tombstone, and the local clock contains that member's clock at the time. */
  #dropVouched(mark: Dot): void {
    if (this.#core.role === 'leaf' || isKnownTo(this.others(), mark)) this.#dropIfFree(mark, 'vouched');
  }

  /** Yields the reasons to keep a tombstone that every member has. It may be dropped if there are none. */
  *#waits({ path, row, entry }: HeldTombstone, grounds: Grounds): Generator<Wait> {
    if (this.#core.engine.causalContextOf(row, path) !== null) yield { for: 'residue' };
    if (isMark(entry)) yield* this.marks.waits(row, entry, grounds);
  }

  // ---------------------------------------------------------------- asking a member

  #askStable(tombstones: readonly Dot[]): void {
    if (tombstones.length === 0) return;
    const dots = new Clock();
    for (const { actor, n } of tombstones) dots.add(actor, n);
    for (const link of this.#core.memberLinks) {
      if (!link.isReady) continue;
      link.say({ type: 'ask-stable', shard: this.#core.engine.shard, dots: encodeClock(dots) }, this.#core.batch());
      return;
    }
  }

  /**
   * Replies with the dots that this member would drop or has dropped. A reset tombstone is included only if it was
   * dropped or replaced.
   * ⚑ leaf-stable: the peer relies on the reply, so the conditions are as strict as for dropping a tombstone here.
   */
  answerStable(link: Link, dots: Uint8Array): void {
    // Nodes ask only members.
    if (this.#core.role === 'leaf') return;
    const stable = new Clock();
    const others = this.others();
    if (link.rights !== null && others.some(({ clock }) => !clock?.behind.isEmpty)) this.#core.space?.demand();
    let count = 0;
    for (const dot of dotsOf(decodeClock(dots))) {
      if (++count > TOMBSTONES_A_QUESTION) break;
      if (this.#core.engine.clock.has(dot.actor, dot.n) && isKnownTo(others, dot) && !this.#isKept(dot))
        stable.add(dot.actor, dot.n);
    }
    if (!stable.isEmpty)
      link.say({ type: 'stable', shard: this.#core.engine.shard, dots: encodeClock(stable) }, this.#core.batch());
  }

  /** Whether the dot is a reset tombstone, or a tombstone whose record still has causal context. */
  #isKept(dot: Dot): boolean {
    const found = this.#find(dot);
    return found !== null && (isMark(found.entry) || this.#waits(found, 'looked at').next().done !== true);
  }

  #isMark(dot: Dot): boolean {
    const found = this.#find(dot);
    return found !== null && isMark(found.entry);
  }

  /**
   * Handles a member's list of stable tombstones and dropped reset tombstones. ⚑ leaf-stable: a leaf drops no others.
   */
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
   * Uses the clock of a member's newest link as that member's clock, even after the link closes.
   * ⚑ newest-link: an older link may still deliver messages. It may also outlive the newer one, if that came from a
   * copy of the member's directory.
   */
  chooseClock(node: string): void {
    let newest: Link | undefined;
    for (const link of this.#core.memberLinks)
      if (link.state === 'ready' && link.info?.node === node && link.id > (newest?.id ?? -1)) newest = link;
    if (newest !== undefined) this.#members.set(node, newest.peer);
  }

  /** Forgets the members' clocks, and what was concluded from them. */
  forgetClocks(): void {
    this.#members.clear();
    this.marks.forget();
  }

  /** The last known clocks of members. The caller must update them when the local clock grows. */
  clocks(): Iterable<PeerClock> {
    return this.#members.values();
  }

  /** The last known clock of a member, connected or not. */
  clockOf(node: string): PeerClock | undefined {
    return this.#members.get(node);
  }

  /** All other members that must have a tombstone before it is dropped. */
  others(): Other[] {
    const others: Other[] = [];
    for (const node of this.#core.holders.listed())
      if (node !== this.#core.identity.node) others.push({ node, clock: this.#members.get(node) });
    return others;
  }
}

/**
 * ⚑ ghost-known: judged by the advertised clocks. A member that has not connected in this run counts as lacking the
 * dot.
 */
const isKnownTo = (others: readonly Other[], { actor, n }: Dot): boolean =>
  others.every(({ clock }) => clock?.has(actor, n) === true);
