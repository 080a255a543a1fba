/**
 * A member's side of tombstone collection (tombstones.ts). A member knows the other members' clocks, so it can tell which
 * tombstones they all have (are *stable*). It drops those, and answers the nodes that ask about theirs.
 *
 * `PartPlace` in tombstones.ts defines *pass*, *slice* and *part*. A *wide* record has many dots, and so is costly to
 * read (crdts/records/records.ts). In identifiers, a *mark* is a reset tombstone.
 */
import { Clock, dotsOf } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { isWide } from '../../../../crdts/records/records.ts';
import type { Core, Now } from '../core.ts';
import type { Link } from '../link.ts';
import { isMark } from './reset-tombstones.ts';
import {
  type Collector,
  isKnownTo,
  type Other,
  type Tombstones,
  type PartPlace,
  type TombstoneTally,
  type Wait,
} from './tombstones.ts';
import { encodeClock } from '../clocks/wire-clock.ts';

/** About half a minute, at one sweep per second. */
const SWEEPS_BETWEEN_QUESTIONS = 32;

export class StableTombstones implements Collector {
  /** The members whose clock is unknown or lacks a tombstone of the last slice. */
  blockedBy: readonly string[] = [];
  readonly #core: Core;
  readonly #tombstones: Tombstones;
  /** The wide records whose tombstones the current pass has examined. Later slices skip them. */
  readonly #swept = new Set<Path>();
  /** The wide records that still held a tombstone when a peer asked since the last sweep. */
  readonly #asked = new Set<Path>();
  /** Reset tombstones that each link was recently asked about. */
  readonly #questions = new Map<Link, Clock>();
  #sweeps = 0;

  constructor(core: Core, tombstones: Tombstones) {
    this.#core = core;
    this.#tombstones = tombstones;
  }

  collect(part: readonly Dot[], { isPassStart, isSliceStart }: PartPlace, now: Now): TombstoneTally {
    const { engine } = this.#core;
    const tombstones = this.#tombstones;
    if (isSliceStart) this.#beginSlice();
    if (isPassStart) this.#swept.clear();
    const others = part.length === 0 && this.blockedBy.length === 0 ? [] : tombstones.others();
    const blocking = others.filter(
      (other) => this.blockedBy.includes(other.node) || part.some((tombstone) => !isKnownTo([other], tombstone)),
    );
    this.blockedBy = blocking.map(({ node }) => node).sort();
    const stable: Dot[] = [];
    let blockedCount = 0;
    for (const tombstone of part) {
      if (!isKnownTo(others, tombstone)) blockedCount++;
      else stable.push(tombstone);
    }
    const marks: Dot[] = [];
    let droppedCount = 0;
    for (const [path, dots] of engine.byPath(stable)) {
      if (this.#swept.has(path)) continue;
      const { row } = tombstones.read(path);
      if (isWide(row)) this.#swept.add(path);
      const [first] = dotsOf(dots);
      tombstones.dropIfFree(first as Dot, 'heard', (other) => isKnownTo(others, other));
      for (const tombstone of dotsOf(dots))
        if (engine.pathOf(tombstone.actor, tombstone.n) === null) droppedCount++;
        else if (tombstones.isMark(tombstone)) marks.push(tombstone);
    }
    this.#askAbout(marks);
    tombstones.marks.hearing?.reportHeard(now);
    return { kept: part.length - droppedCount, blocked: blockedCount };
  }

  #beginSlice(): void {
    this.blockedBy = [];
    this.#asked.clear();
    if (this.#sweeps++ % SWEEPS_BETWEEN_QUESTIONS === 0) this.#questions.clear();
  }

  /**
   * Asks members about reset tombstones that every member has but that still wait here. A member may have dropped them
   * and sent its reports while this node was offline. The question is repeated periodically, because the member may not
   * have dropped a tombstone yet, or may not know yet that all members have it.
   */
  #askAbout(marks: readonly Dot[]): void {
    if (marks.length === 0) return;
    for (const link of this.#core.links.values()) {
      if (!link.isReady || link.info?.role !== 'member' || !link.isWatched) continue;
      const asked = this.#questions.get(link) ?? new Clock();
      this.#questions.set(link, asked);
      const dots = new Clock();
      for (const { actor, n } of marks) if (asked.add(actor, n)) dots.add(actor, n);
      if (!dots.isEmpty) link.send({ type: 'ask-stable', dots: encodeClock(dots) }, this.#core.batch());
    }
  }

  closed(link: Link): void {
    this.#questions.delete(link);
  }

  waitsOf(tombstone: Dot, others: readonly Other[]): Wait[] {
    return others
      .filter((other) => !isKnownTo([other], tombstone))
      .map(({ node, clock }) => ({ for: 'member', node, hasConnected: clock !== undefined }));
  }

  /**
   * Replies with the dots that this member would drop or has dropped. A reset tombstone is included only if it was
   * dropped or replaced.
   * ⚑ leaf-stable: the peer relies on the reply, so the conditions are as strict as for dropping a tombstone here.
   */
  answer(link: Link, dots: Uint8Array): void {
    const stable = new Clock();
    const others = this.#tombstones.others();
    if (link.rights !== null && others.some(({ clock }) => !clock?.behind.isEmpty)) this.#core.space?.demand();
    for (const dot of this.#tombstones.byRecord(dots)) {
      if (this.#core.engine.clock.has(dot.actor, dot.n) && isKnownTo(others, dot) && !this.#isKept(dot))
        stable.add(dot.actor, dot.n);
    }
    if (!stable.isEmpty) link.send({ type: 'stable', dots: encodeClock(stable) }, this.#core.batch());
  }

  /**
   * Whether the dot is a reset tombstone, or a tombstone whose record still has causal context. Any dot of a wide record
   * counts as kept until it is dropped here, so that a peer cannot have the record read for each question.
   */
  #isKept(dot: Dot): boolean {
    const tombstones = this.#tombstones;
    const path = this.#core.engine.pathOf(dot.actor, dot.n);
    if (path === null) return false;
    if (!this.#asked.has(path) && isWide(tombstones.read(path).row)) this.#asked.add(path);
    if (this.#asked.has(path)) return true;
    const found = tombstones.find(dot);
    return found !== null && (isMark(found.entry) || tombstones.waits(found, 'looked at').next().done !== true);
  }
}
