/**
 * Garbage collection of tombstones. Each replica decides by itself when to drop one:
 *
 * ⚑ tombstone-known: a tombstone may be dropped when every member has reported a clock that contains it, and the local
 * record that holds it has no causal context. A member that is not connected may have reported that through others, and
 * in an earlier run (../../replica/members/stable-clock.ts).
 *
 * A counter's reset tombstone has further conditions (reset-tombstones.ts). A leaf does not know all members' clocks,
 * so it asks a member which of its tombstones meet the rule (are *stable*), and drops those. The member's side is in
 * stable-tombstones.ts.
 *
 * `waits` is the single source of the reasons to keep a tombstone. It drives both collection and diagnostics.
 *
 * Dropping a tombstone late only costs 30 bytes. Dropping one too early is also safe, and can happen when a member is
 * restored from a backup that lacks it. The replica remembers the highest dot that it has dropped per actor (the *GC
 * watermark*; Engine.dropTombstones). A peer that lacks a dot up to there gets a *full* anti-entropy round, which tells
 * it which of its values still exist (round.ts).
 */
import { Clock, dotsOf } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { type Entry, namesOf, ofKind, type StoredRecord, TOMBSTONE } from '../../../../crdts/records/record.ts';
import type { Core, Now } from '../core.ts';
import type { Link } from '../link.ts';
import { decodeClock, encodeClock } from '../clocks/wire-clock.ts';
import { type Evidence, isMark, ResetTombstones, type MarkWait } from './reset-tombstones.ts';
import type { PeerClock } from '../clocks/peer-clock.ts';

/** Tombstones examined per sweep. The next sweep continues from there. */
const TOMBSTONES_A_SWEEP = 500;
/** A member examines a slice in parts of this size. Dropping a tombstone costs about as much as a write. */
const TOMBSTONES_A_TURN = 50;
/** Tombstones handled per `ask-stable` or `stable` message. Versions with larger sweeps ask about this many. */
const TOMBSTONES_A_QUESTION = 1_000;

/** Reasons that `waitsOf` reports besides the members. A reset tombstone has some for each chain that it names. */
const WAITS_MAX = 100;

/** A reason to keep a tombstone. The values of `for` are public, as `WaitsFor.for` (src/core/inspect/reports.ts). */
export type Wait =
  /** This member's clock is not known to contain it. `hasConnected` refers to this run. */
  | { readonly for: 'member'; readonly node: string; readonly hasConnected: boolean }
  /** Its record has causal context, which is pruned when a round completes. */
  | { readonly for: 'residue' }
  /** A change feed has yet to deliver it. */
  | { readonly for: 'feed' }
  | MarkWait;

/** A record with its tombstones by name. */
export interface HeldRecord {
  readonly path: Path;
  readonly row: StoredRecord;
  readonly tombstones: ReadonlyMap<string, Entry>;
}

export interface HeldTombstone extends HeldRecord {
  readonly entry: Entry;
}

/** Another member and its last known clock. */
export interface Other {
  readonly node: string;
  readonly clock: PeerClock | undefined;
  /** Only while it is not connected: whether all members are known to have had the event. */
  readonly isStable?: ((dot: Dot) => boolean) | undefined;
}

export interface TombstoneTally {
  readonly kept: number;
  /** The kept tombstones that some member is not known to have. */
  readonly blocked: number;
}

const NO_TOMBSTONES: TombstoneTally = { kept: 0, blocked: 0 };

const NEW_SLICE = { examinedCount: 0, hasDropped: false };

/** A *pass* over all tombstones has one *slice* per sweep, and a slice has one *part* per turn. */
export interface PartPlace {
  readonly isPassStart: boolean;
  readonly isSliceStart: boolean;
}

/** Decides from the members' clocks which tombstones are stable (stable-tombstones.ts). */
export interface Collector {
  readonly blockedBy: readonly string[];
  /** Drops the tombstones of one part that may go, and counts the others. */
  collect(part: readonly Dot[], place: PartPlace, now: Now): TombstoneTally;
  /** Returns a reason for each member that is not known to have the tombstone. */
  waitsOf(tombstone: Dot, others: readonly Other[]): Wait[];
}

export class Tombstones {
  readonly marks: ResetTombstones;
  /** Set by a member's role. */
  collector: Collector | undefined;
  readonly #core: Core;
  /** The last known clock of each member that was ever connected in this run. */
  readonly #members = new Map<string, PeerClock>();
  #after: Dot | undefined;
  #slice = NEW_SLICE;
  /** While `#dropping` runs: whether a feed has yet to deliver each tombstone, by name. */
  #unread: ReadonlyMap<string, boolean | undefined> | null = null;
  /** The record that was read last. Loops take the dots of one record together, and so read it once. */
  #last: (HeldRecord & { readonly revision: object }) | null = null;
  /** Counts for the current pass over all tombstones, and for the last complete pass. */
  #tally: TombstoneTally = NO_TOMBSTONES;
  #tallied: TombstoneTally = NO_TOMBSTONES;

  constructor(core: Core) {
    this.#core = core;
    this.marks = new ResetTombstones(core, (marks) => this.#dropConfirmed(marks));
  }

  closed(link: Link): void {
    this.marks.closed(link);
    if (link.info?.role === 'member') this.chooseClock(link.info.node);
  }

  /** True if `sweep` has examined only a part of its slice. It should then be called again in the next turn. */
  get isSweeping(): boolean {
    return this.#slice.examinedCount > 0;
  }

  /**
   * Examines the next part of a slice of tombstones and drops those that may go. A leaf asks a member about a whole
   * slice instead. Returns true if some of the slice were dropped and more remain, in which case the next slice should
   * follow soon. A member examines `extraCount` more than usual.
   */
  sweep(now: Now, extraCount = 0): boolean {
    const { collector } = this;
    const isPassStart = this.#after === undefined;
    const before = this.#slice;
    // A corrupt record ends the slice.
    this.#slice = NEW_SLICE;
    this.#last = null;
    this.marks.listen();
    const limit = collector === undefined ? TOMBSTONES_A_SWEEP : TOMBSTONES_A_TURN + extraCount;
    const slice = this.#core.engine.tombstones(limit, this.#after);
    this.#after = slice.length < limit ? undefined : slice.at(-1);
    if (collector === undefined) {
      this.#count(slice.length, 0);
      this.#askStable(slice);
      return false;
    }
    const start = { isPassStart, isSliceStart: before === NEW_SLICE };
    const { kept, blocked } = this.#dropping(slice, () => collector.collect(slice, start, now));
    this.#count(kept, blocked);
    if (this.#after === undefined) return false;
    const [examinedCount, hasDropped] = [before.examinedCount + limit, before.hasDropped || kept < limit];
    if (examinedCount < TOMBSTONES_A_SWEEP) this.#slice = { examinedCount, hasDropped };
    return hasDropped;
  }

  /** Asks the feeds about all tombstones before `drop` runs. After each write, their positions would be read again. */
  #dropping<Result>(tombstones: readonly Dot[], drop: () => Result): Result {
    this.#unread = new Map(tombstones.map((dot) => [dot.actor + dot.n, this.#core.isUnread(dot)]));
    try {
      return drop();
    } finally {
      this.#unread = null;
    }
  }

  /** Adds one slice to the counts. The last slice ends the pass. */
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

  /** The members that block tombstone collection, as of the last sweep. */
  get blockedBy(): readonly string[] {
    return this.collector?.blockedBy ?? [];
  }

  /**
   * Returns the known reasons to keep a tombstone. Empty if the next sweep will drop it or the dot is not a tombstone.
   */
  waitsOf(tombstone: Dot, others: readonly Other[] = this.others()): Wait[] {
    const { collector } = this;
    const found = this.find(tombstone);
    if (found === null) return [];
    const waits: Wait[] = collector?.waitsOf(tombstone, others) ?? [{ for: 'word' }];
    const end = waits.length + WAITS_MAX;
    for (const wait of this.waits(found, collector ? 'looked at' : 'confirmed')) if (waits.push(wait) === end) break;
    return waits;
  }

  find({ actor, n }: Dot): HeldTombstone | null {
    const path = this.#core.engine.pathOf(actor, n);
    if (path === null) return null;
    const { row, tombstones } = this.read(path);
    const entry = tombstones.get(actor + n);
    return entry === undefined ? null : { path, row, tombstones, entry };
  }

  read(path: Path): HeldRecord {
    const { engine } = this.#core;
    if (this.#last?.path === path && this.#last.revision === engine.revision) return this.#last;
    const row = engine.read(path);
    const entries = row.tombstones?.() ?? ofKind(row.entries, TOMBSTONE);
    const tombstones = new Map(entries.map((entry) => [entry.actor + entry.n, entry]));
    this.#last = { path, row, tombstones, revision: engine.revision };
    return this.#last;
  }

  /**
   * Drops a stable tombstone, unless its record has causal context or it is a reset tombstone that must still wait.
   * Does the same, in the same write, for the record's other tombstones that `isStable` selects.
   */
  dropIfFree(tombstone: Dot, evidence: Evidence = 'heard', isStable = (_: Dot): boolean => false): void {
    const found = this.find(tombstone);
    if (found === null) return;
    const free: Entry[] = [];
    for (const entry of found.tombstones.values()) {
      if (entry !== found.entry && !isStable(entry)) continue;
      const [wait] = this.waits({ ...found, entry }, evidence);
      if (wait?.for === 'residue') return this.#core.count('ghost: kept for residue');
      if (wait?.for === 'feed') continue;
      if (wait !== undefined) this.#core.count('ghost: mark kept');
      else if (this.#core.space?.keeps(entry) !== true) free.push(entry);
    }
    if (free.length === 0) return;
    const names = namesOf(free);
    this.#core.engine.dropTombstones(found.path, found.row, { has: (actor, n) => names.has(actor + n) });
    for (const entry of free) {
      this.marks.hearing?.dropped(entry, evidence);
      this.#core.count('ghost: dropped');
    }
  }

  /** Like `dropIfFree` for each of these stable tombstones, with one write per record. */
  #dropAll(tombstones: readonly Dot[], evidence: Evidence): void {
    for (const dots of this.#core.engine.byPath(tombstones).values()) {
      const first = [...dotsOf(dots)].find((dot) => this.find(dot) !== null);
      if (first !== undefined) this.dropIfFree(first, evidence, ({ actor, n }) => dots.has(actor, n));
    }
  }

  /** A member has dropped these reset tombstones, and the local clock contains that member's clock at the time. */
  #dropConfirmed(marks: readonly Dot[]): void {
    const others = this.#core.role === 'leaf' ? [] : this.others();
    const known = marks.filter((mark) => isKnownTo(others, mark));
    this.#dropping(known, () => this.#dropAll(known, 'confirmed'));
  }

  /** Yields the reasons to keep a tombstone that every member has. It may be dropped if there are none. */
  *waits({ path, row: whole, entry }: HeldTombstone, evidence: Evidence): Generator<Wait> {
    // Whether there is causal context does not depend on the record's dots, and subtracting them is slow.
    const row = { entries: [], causalContext: whole.causalContext };
    if (this.#core.engine.causalContextOf(row, path) !== null) yield { for: 'residue' };
    if (this.#unread?.get(entry.actor + entry.n) ?? this.#core.isUnread(entry)) yield { for: 'feed' };
    if (isMark(entry)) yield* this.marks.waits(whole, entry, evidence);
  }

  /** Returns the first dots of a question or its answer, with those of one record next to each other. */
  byRecord(dots: Uint8Array): Dot[] {
    const found: (Dot & { readonly path: Path })[] = [];
    for (const { actor, n } of dotsOf(decodeClock(dots)))
      if (found.push({ actor, n, path: this.#core.engine.pathOf(actor, n) ?? '' }) === TOMBSTONES_A_QUESTION) break;
    return found.sort((a, b) => (a.path === b.path ? 0 : a.path < b.path ? -1 : 1));
  }

  // ---------------------------------------------------------------- asking a member

  #askStable(tombstones: readonly Dot[]): void {
    if (tombstones.length === 0) return;
    const dots = new Clock();
    for (const { actor, n } of tombstones) dots.add(actor, n);
    for (const link of this.#core.memberLinks) {
      if (!link.isReady) continue;
      link.send({ type: 'ask-stable', dots: encodeClock(dots) }, this.#core.batch());
      return;
    }
  }

  isMark(dot: Dot): boolean {
    const found = this.find(dot);
    return found !== null && isMark(found.entry);
  }

  /**
   * Handles a member's list of stable tombstones and dropped reset tombstones. ⚑ leaf-stable: a leaf drops no others.
   */
  onStable(link: Link, dots: Uint8Array): void {
    const [marks, others]: [Dot[], Dot[]] = [[], []];
    for (const dot of this.byRecord(dots)) (this.isMark(dot) ? marks : others).push(dot);
    if (this.#core.role === 'leaf') this.#dropAll(others, 'heard');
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
    this.marks.hearing?.forget();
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
    const { holders, identity, memberLinks } = this.#core;
    const linked = new Set(Array.from(memberLinks, ({ info }) => info?.node));
    for (const node of holders.listed()) {
      const isStable = linked.has(node) ? undefined : this.#core.isStable;
      if (node !== identity.node) others.push({ node, clock: this.#members.get(node), isStable });
    }
    return others;
  }
}

/** ⚑ tombstone-known: decided by the advertised clocks. A member of which nothing is known counts as lacking the dot. */
export const isKnownTo = (others: readonly Other[], dot: Dot): boolean =>
  others.every(({ clock, isStable }) => clock?.has(dot.actor, dot.n) === true || isStable?.(dot) === true);
