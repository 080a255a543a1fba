/**
 * Which keys a leaf holds, while that changes.
 *
 *     wanted   what was asked for last: what may be written
 *     held     what lies here, and is asked for in the hello. The clock is true for all of it
 *
 *     hold ──more──▶ held grows at once: the clock falls back (Engine.widen), links end, and the next member sends what is new
 *          └──less─▶ some member has all that is here ──▶ held shrinks, links end, what lies outside is let go, piece by piece
 *
 * Always true: what is wanted is held.
 *
 * ⚑ narrow-safe: nothing is let go before a member has it, durable: it may be the only copy.
 * ⚑ narrow-actor: from then on the leaf writes under a new actor, and completes no round for the earlier ones. A member that lacks an
 *   event of theirs would come to believe that it has it, and the leaf cannot send it any more.
 */
import { Clock } from '../../crdts/clock.ts';
import type { Dot } from '../../crdts/dot.ts';
import { HearsayError } from '../../crdts/error.ts';
import { endOfPrefix, keyRange, type Path, SYSTEM } from '../../crdts/path.ts';
import { EMPTY_ROW } from '../../crdts/record.ts';
import { decodeValue, encodeValue } from '../../crdts/types/register.ts';
import type { Key } from '../../crdts/store.ts';
import { bothOf, eitherOf, holdsAll, type Prefixes } from '../cluster/prefixes.ts';
import type { Core, Now } from '../sync/core.ts';
import type { ReplicationBacklog } from '../sync/replication-backlog.ts';
import type { Link } from '../sync/link.ts';

/** Of a leaf: each is looked at for every record, here and at members. */
export const PREFIXES_MAX = 100;
/** Records that are let go at a time: some 10 ms. */
const SLICE_RECORDS = 500;
/** Batches that may be on their way to the disk before the next slice. */
const BATCHES_AHEAD = 2;

const CHANGED = ['PrefixesChanged', 'this leaf holds other keys from now on'] as const;

export interface HoldingParts {
  readonly core: Core;
  readonly replicationBacklog: ReplicationBacklog;
  readonly hangUp: (link: Link, code: string, reason: string) => void;
  /** Writes an event that says who this node is. */
  readonly declare: () => Dot;
  /** Begins a run under a new actor. */
  readonly ensureActor: () => void;
  /** Something that was deleted is still being removed, record by record. */
  readonly isRemoving: () => boolean;
  readonly touched: () => void;
}

export class Holding {
  readonly #parts: HoldingParts;
  readonly #core: Core;
  #wanted: Prefixes;
  /** What was held before: what of it lies outside `held` is still to be let go; undefined: nothing is. */
  #leaving: Prefixes | undefined;
  /** Members that have sent, on these links, all that they had when they were met. */
  readonly #met = new WeakSet<Link>();
  #isEvicting = false;

  constructor(parts: HoldingParts) {
    this.#parts = parts;
    this.#core = parts.core;
    const stored = parts.core.engine.store.get(this.#key);
    const saved = stored === undefined ? [] : (decodeValue(stored) as [Prefixes?, Prefixes?, boolean?]);
    this.#wanted = saved[0] === undefined ? parts.core.identity.interests : saved[0];
    this.#leaving = saved[2] === true ? (saved[1] ?? null) : undefined;
  }

  get #key(): Key {
    const { shard } = this.#core.engine;
    return `h${String.fromCharCode(shard >> 8, shard & 0xff)}`;
  }

  get wanted(): Prefixes {
    return this.#wanted;
  }

  /** Of a path that is held. */
  isWanted(path: Path): boolean {
    const { interests } = this.#core.identity;
    return this.#wanted === interests || pathsOf(this.#wanted).some((prefix) => path.startsWith(prefix));
  }

  /** What changes now is let go, and has not changed for anybody. */
  get isEvicting(): boolean {
    return this.#isEvicting;
  }

  #save(): void {
    const { store } = this.#core.engine;
    const isLeaving = this.#leaving !== undefined;
    const lists = [this.#wanted, this.#leaving ?? null].map((list) => (list === null ? null : [...list]));
    store.put(this.#key, encodeValue([...lists, isLeaving]));
    this.#parts.touched();
  }

  // ---------------------------------------------------------------- other keys than before

  /** Throws `TooManyPrefixes`. */
  hold(prefixes: Prefixes): void {
    const { engine, identity } = this.#core;
    const wanted = eitherOf(prefixes, []);
    const before = identity.interests;
    if (holdsAll(this.#wanted, wanted) && holdsAll(wanted, this.#wanted)) return;
    // Else it would ask for all of that once more, to let it go.
    if (this.#leaving === undefined && holdsAll(before, wanted) && this.#isNothingBut(wanted)) {
      this.#wanted = wanted;
      this.#shrink();
      return this.#meetAnew();
    }
    const held = holdsAll(before, wanted) ? before : eitherOf(before, wanted);
    if (held !== null && held.length > PREFIXES_MAX) {
      const text = `with those that wait to be let go these are ${held.length} prefixes, and a leaf holds ${PREFIXES_MAX}: hold fewer first, and the others once a member has everything`;
      throw new HearsayError('TooManyPrefixes', text, { limit: PREFIXES_MAX });
    }
    if (held !== before) {
      // What is left there of earlier times must not be taken for what was sent.
      while (this.#leaving !== undefined) this.#letGo(Number.POSITIVE_INFINITY);
      engine.widen(pathsOf(before), (actor) => identity.isOwn(actor));
      identity.hold(held);
      engine.widened(this.#parts.declare());
    }
    this.#wanted = wanted;
    this.#save();
    if (held !== before) this.#meetAnew();
  }

  #meetAnew(): void {
    for (const link of [...this.#core.links.values()]) this.#parts.hangUp(link, ...CHANGED);
  }

  /** All that the peer had when it was met is here. */
  caughtUp(link: Link): void {
    this.#met.add(link);
  }

  #hasCaughtUp(link: Link): boolean {
    // After a record was refused, all may have come one by one, and no round was completed.
    return this.#met.has(link) || (link.isReady && link.peer.ahead.isEmpty);
  }

  /**
   * Whether the peer is told nothing yet. As long as the clock is behind what was seen of some keys, each record would have to say what
   * else covers it, and the first round of a member makes nearly all of that needless.
   */
  isMute(link: Link, { monoMs }: Now): boolean {
    return this.#core.engine.isWidened && !this.#hasCaughtUp(link) && monoMs < this.muteUntilMs(link);
  }

  muteUntilMs(link: Link): number {
    return link.openedMs + this.#core.pace.silenceMs;
  }

  // ---------------------------------------------------------------- letting go

  /** Fewer keys are wanted than are held, or some lie here that are not held any more. */
  get isUnsettled(): boolean {
    return this.#leaving !== undefined || !holdsAll(this.#wanted, this.#core.identity.interests);
  }

  /** Lets go of what is not wanted, once a member has it. */
  advance(): void {
    if (this.#leaving !== undefined || !this.isUnsettled || this.#parts.isRemoving()) return;
    for (const link of this.#core.links.values()) if (this.#hasAll(link)) return this.#narrow();
  }

  /** ⚑ narrow-safe: on its disk. */
  #hasAll(link: Link): boolean {
    const isMet = link.isReady && link.info?.role === 'member' && this.#hasCaughtUp(link);
    return isMet && this.#parts.replicationBacklog.arePaid(link) && !this.#isWithheld(link);
  }

  /** Whether the peer lacks what was written here, is to be let go, and may not be told any more: the token is another one by now. */
  #isWithheld({ peer: { behind } }: Link): boolean {
    const { engine, identity } = this.#core;
    const own = new Clock();
    for (const actor of behind.actors()) {
      if (!identity.isOwn(actor)) continue;
      for (const { from, to } of behind.intervalsOf(actor)) own.add(actor, from, to);
    }
    while (!own.isEmpty) {
      for (const { path } of engine.walk(own, SLICE_RECORDS))
        if (!path.startsWith(SYSTEM) && !this.isWanted(path)) return true;
    }
    return false;
  }

  #narrow(): void {
    const { engine, identity } = this.#core;
    this.#leaving = identity.interests;
    // ⚑ narrow-actor: one that has never written has none to give up.
    const hasWritten = identity.isKnown || engine.actor !== null;
    identity.disown();
    engine.end();
    this.#shrink();
    if (hasWritten) this.#parts.ensureActor();
    this.#meetAnew();
  }

  /** What is wanted is held, and nothing besides. */
  #shrink(): void {
    const { engine, identity } = this.#core;
    identity.hold(this.#wanted);
    const paths = pathsOf(this.#wanted);
    engine.narrow((prefixes) => bothOf(prefixes, paths) ?? prefixes);
    this.#save();
  }

  /** No record lies here that is held and lies outside `wanted`. */
  #isNothingBut(wanted: Prefixes): boolean {
    const { engine, identity } = this.#core;
    for (const [start, end] of outside(identity.interests, wanted))
      for (const _ of engine.rows(start, end)) return false;
    return true;
  }

  /** `batchesAhead`: how many batches are not durable yet. */
  isDue(batchesAhead: number): boolean {
    return this.#leaving !== undefined && batchesAhead <= BATCHES_AHEAD;
  }

  /** The next slice. Throws `RecordDamaged`. */
  letGoSome(): void {
    this.#letGo(SLICE_RECORDS);
  }

  #letGo(count: number): void {
    const { engine, identity } = this.#core;
    this.#isEvicting = true;
    try {
      for (const [start, end] of outside(this.#leaving ?? null, identity.interests)) {
        for (const [path] of engine.rows(start, end)) {
          if (count-- <= 0) return;
          engine.restore(path, EMPTY_ROW);
        }
      }
    } finally {
      this.#isEvicting = false;
    }
    this.#leaving = undefined;
    this.#save();
  }
}

const keyPathsOf = (prefixes: Prefixes): readonly Path[] => (prefixes ?? ['']).map((prefix) => keyRange(prefix).start);

/** With what every leaf holds of the store's own records. */
export const pathsOf = (prefixes: Prefixes): readonly Path[] => [...keyPathsOf(prefixes), SYSTEM];

/** The paths of keys that lie under `held` and not under `kept`, as ranges. */
const outside = (held: Prefixes, kept: Prefixes): [start: Path, end: Path][] =>
  keyPathsOf(held).flatMap((prefix) => without(prefix, keyPathsOf(kept)));

/** The paths under `prefix` that begin with none of `kept`, as ranges. */
function without(prefix: Path, kept: readonly Path[]): [start: Path, end: Path][] {
  const ranges: [Path, Path][] = [];
  let start = prefix;
  if (kept.some((each) => prefix.startsWith(each))) return ranges;
  for (const each of kept.filter((path) => path.startsWith(prefix)).toSorted()) {
    ranges.push([start, each]);
    start = endOfPrefix(each);
  }
  ranges.push([start, endOfPrefix(prefix)]);
  return ranges;
}
