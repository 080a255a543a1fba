/**
 * A member's part in naming clocks (sync/clocks/clock-bases.ts): it creates a base whenever its clock has moved far enough
 * from the last one, and passes bases on. A store with few actors gets no base, and its cursors list the whole clock.
 *
 * The first sync of a used store leaves a gap in the clock for each overwritten write, until the round completes. A base
 * costs this member and every peer time in proportion to those gaps. So a joining member creates the next one only when
 * the gaps have doubled, or a watch or a feed has used the last one.
 *
 * ⚑ base-turns: all members see the clock pass its limit at the same write. If each of 100 members then created a base, their
 * markers alone would pass the limit again, and every later write would cause 100 more. So in a large cluster they take turns in
 * the order of their ids, and a member whose turn comes after another's marker has arrived does nothing.
 */
import { Writer } from '../../../../crdts/encoding/bytes.ts';
import type { Clock } from '../../../../crdts/causality/clock.ts';
import type { Dot } from '../../../../crdts/causality/dot.ts';
import { type Edit, isCorruptionError } from '../../../../crdts/engine/engine.ts';
import type { Path } from '../../../../crdts/encoding/path.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { WATCHED_ALL_MAX } from '../../cluster/neighbours.ts';
import { SESSION_BYTES_MAX } from '../../quorum/session.ts';
import { type Base, MARKERS, writeBase } from '../../sync/clocks/clock-bases.ts';
import { type Core, jittered, type Now } from '../../sync/core.ts';
import { isJoining } from '../../sync/rounds/joining-round.ts';
import type { Link } from '../../sync/link.ts';

/** The default of `ReplicaOptions.baseIntervals`. An interval takes about 15 characters of a cursor. */
const BASE_INTERVALS = 12;
/** At this multiple of `baseIntervals`, a store gets its first base, and a further base does not wait. */
const URGENT_FACTOR = 5;
/** A session token names the gaps that a round will fill, in two bytes or more each. With more, no base makes it fit. */
const FEW_GAPS_MAX = SESSION_BYTES_MAX / 2;
/** A turn lasts this many sweeps. The markers of an overloaded cluster arrive late, and then several members act. */
const TURN_SWEEPS = 3;
/** Encoded bases per message. Older bases that do not fit are left out. */
const BASES_BYTES_MAX = 32 * 1024;

export class BaseMaker {
  readonly #core: Core;
  readonly #write: (edit: Edit) => Dot[];
  readonly #intervals: number;
  /** Markers alone must not cause further markers, or many members would never come to rest. */
  #hasChanged = true;
  #nextMs = Number.NEGATIVE_INFINITY;
  /** In a large cluster: when this member's turn comes. Null unless a base has been due since the last marker. */
  #turnMs: number | null = null;
  /** The last event of this replica's actor at the previous call. */
  #lastOwn: number;

  /** `write` takes an actor if necessary. */
  constructor(core: Core, write: (edit: Edit) => Dot[], intervals = BASE_INTERVALS) {
    this.#intervals = intervals;
    this.#core = core;
    this.#write = write;
    this.#lastOwn = this.#own;
  }

  get #own(): number {
    const { actor, clock } = this.#core.engine;
    return actor === null ? 0 : clock.max(actor);
  }

  changed(path: Path): void {
    if (path !== MARKERS) this.#hasChanged = true;
    else this.#turnMs = null;
  }

  /** Creates a base if one is due. Syncing a space writes no event, so there it needs a local write. */
  advance(now: Now): void {
    if (this.#core.space !== undefined && this.#own === this.#lastOwn) return;
    try {
      this.#advance(now);
      this.#lastOwn = this.#own;
    } catch (error) {
      // The engine has reported the corrupt record, and a later call succeeds once it is repaired.
      if (!isCorruptionError(error)) throw error;
    }
  }

  #advance({ monoMs }: Now): void {
    const { bases, engine, identity, pace, random } = this.#core;
    if (!this.#hasChanged) return;
    const limit = this.#intervals;
    const { beyondCount } = bases;
    const isUrgent = (beyondCount ?? engine.clock.intervalCount) > URGENT_FACTOR * limit;
    if (!isUrgent && ((beyondCount ?? 0) <= limit || monoMs < this.#nextMs)) return;
    if (this.#core.isSilent() || identity.isRemoved || (beyondCount === null && this.#isInFirstSync())) return;
    if (beyondCount !== null && this.#awaitsMoreGaps(beyondCount)) return;
    if (!this.#hasTurn(monoMs)) return;
    // ⚑ marker: the second write replaces the first before any peer or disk sees it.
    const [marker] = this.#write(setRegister(MARKERS, 0, 0));
    bases.mark(marker as Dot);
    this.#write(setRegister(MARKERS, 1, 0));
    this.#hasChanged = false;
    // Without jitter, all members would create a base for the same changes.
    this.#nextMs = monoMs + jittered(pace.sweepMs / 2, 0.5, random);
    this.#core.count('base: created');
  }

  /** ⚑ base-turns: the connected member with the lowest id has its turn at once. */
  #hasTurn(nowMs: number): boolean {
    const { identity, memberLinks, pace } = this.#core;
    if (memberLinks.size <= WATCHED_ALL_MAX) return true;
    this.#turnMs ??=
      nowMs +
      TURN_SWEEPS * pace.sweepMs * [...memberLinks].filter(({ info }) => (info?.node ?? '') < identity.node).length;
    return nowMs >= this.#turnMs;
  }

  /** Whether a first sync has left many gaps, of which an unused base has more than half. */
  #awaitsMoreGaps(beyondCount: number): boolean {
    const { bases, engine } = this.#core;
    if (!isJoining(this.#core) || bases.isInUse) return false;
    return engine.clock.intervalCount - engine.clock.actorCount > Math.max(FEW_GAPS_MAX, 2 * beyondCount);
  }

  /** Whether a member is about to deliver a large clock, and with it the bases for that clock. */
  #isInFirstSync(): boolean {
    for (const { info, peer } of this.#core.links.values())
      if (info?.role === 'member' && peer.ahead.actorCount > URGENT_FACTOR * BASE_INTERVALS) return true;
    return false;
  }
}

/** Encodes bases, newest first, for `ClockBases.adopt`. Returns undefined if there are none. */
export function packBases(bases: readonly Base[]): Uint8Array | undefined {
  if (bases.length === 0) return undefined;
  const writer = new Writer();
  let packed: Uint8Array | undefined;
  for (const base of bases) {
    writeBase(writer, base);
    if (packed !== undefined && writer.view().length > BASES_BYTES_MAX) break;
    packed = writer.view().slice();
  }
  return packed;
}

/** Encodes the bases whose markers a round delivers. A leaf gets only the two that cursors currently name. */
export function basesOfRound({ bases, role }: Core, { info }: Link, target: Clock): Uint8Array | undefined {
  if (role === 'leaf') return undefined;
  const limit = info?.role === 'leaf' ? 2 : undefined;
  return packBases(bases.recent(({ marker }) => target.has(marker.actor, marker.n), limit));
}
