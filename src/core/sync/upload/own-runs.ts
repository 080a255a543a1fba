/**
 * Puts a leaf's own events into the order in which it wrote them, which is the order of an upload (upload.ts).
 *
 * Dots alone do not give that order, because a leaf usually writes under a new actor in each run of its process. But
 * the leaf's node record lists its runs, oldest first, and a leaf only ever continues the last one. If the first run
 * wrote 40 events as the actor a, and the second has written 12 as the actor b, the order is:
 *
 *     a1, a2, … a40, b1, b2, … b12
 *
 * A *position* is a dot that marks a place in this sequence. It need not be an event: here, the end is the position
 * b13.
 *
 * If a store was copied, or restored from a backup, the node record may also list the runs of the other copy. Those
 * have no useful order relative to this copy's runs. So the store keeps its own list of the runs that it wrote, and of
 * where they ended. The events of all other runs are sent like those of another node.
 */
import { Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock, gapsIn } from '../../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../../crdts/causality/dot.ts';
import type { Engine } from '../../../../crdts/engine/engine.ts';
import type { Identity } from '../../cluster/identity.ts';
import type { Run } from '../../cluster/node-record.ts';
import type { PeerClock } from '../clocks/peer-clock.ts';

/**
 * The key of that list. For each run, the value has its actor and the number of its last event, or 0 for the latest
 * run.
 */
const WRITTEN = 'h\0\0a';

const NO_RUNS: readonly Run[] = [];

/** The part of the replica's `Core` that the runs are read from. */
interface Core {
  readonly engine: Engine;
  readonly identity: Identity;
}

export class OwnRuns {
  /**
   * After a restore of the cluster, the leaf has returned all that it had of its events before this position
   * (src/core/replica/recovery/returns.ts). If its own clock lacks one of those events, that event is lost for good,
   * and an upload must not wait for it.
   */
  givenUpBefore: Dot | null = null;
  readonly #core: Core;
  /**
   * The list under `WRITTEN`. It is null if the store has none, and all runs in the node record then count as its own.
   */
  #written: Map<Actor, number> | null;
  #listed: readonly Run[] | null = null;
  #own = NO_RUNS;
  #indexes = new Map<Actor, number>();

  constructor(core: Core) {
    this.#core = core;
    this.#written = readWritten(core.engine.store.get(WRITTEN));
  }

  /** Call before each write. At the first write of an actor, it adds that actor to the stored list of runs. */
  noteWriter(): void {
    const { actor, store } = this.#core.engine;
    if (actor === null || this.#written?.get(actor) === 0) return;
    this.#written = new Map(this.#runs.map((run) => [run.actor, Math.max(1, this.#endOf(run))])).set(actor, 0);
    this.#listed = null;
    const writer = new Writer();
    for (const [each, ended] of this.#written) {
      writer.byteString(each);
      writer.varint(ended);
    }
    store.put(WRITTEN, writer.finish());
  }

  get #runs(): readonly Run[] {
    const { identity } = this.#core;
    const listed = identity.nodes().get(identity.node)?.runs ?? NO_RUNS;
    if (listed !== this.#listed) {
      this.#listed = listed;
      this.#own = listed.flatMap((run) => {
        const ended = this.#written === null ? run.ended : this.#written.get(run.actor);
        return ended === undefined ? [] : { ...run, ended };
      });
      this.#indexes = new Map(this.#own.map(({ actor }, index) => [actor, index]));
    }
    return this.#own;
  }

  /** Returns the index of the actor's run, oldest first, or -1 if this store did not write as that actor. */
  #indexOf(actor: Actor): number {
    return this.#runs.length === 0 ? -1 : (this.#indexes.get(actor) ?? -1);
  }

  /**
   * Returns the number of the run's last event. A stored end is preferred to the clock. After the leaf has lost a
   * permission, its clock may lack the last events of an earlier run (`Engine.widen`).
   */
  #endOf({ actor, ended }: Run): number {
    return ended > 0 ? ended : this.#core.engine.clock.max(actor);
  }

  /**
   * Whether this store wrote as that actor. Unlike `Identity.isOwn`, this includes the actors that the leaf has
   * *disowned*: it has stopped treating them as its own because it gave up some of their records.
   */
  has(actor: Actor): boolean {
    return this.#indexOf(actor) >= 0;
  }

  /** Whether `a` was written before `b`. The events of other nodes count as earlier than all of the leaf's own. */
  isBefore(a: Dot, b: Dot): boolean {
    return a.actor === b.actor ? a.n < b.n : this.#indexOf(a.actor) < this.#indexOf(b.actor);
  }

  /** The first event, or null if the leaf has never written. */
  get start(): Dot | null {
    const [first] = this.#runs;
    return first === undefined ? null : { actor: first.actor, n: 1 };
  }

  /** The position after the last event, or null if the leaf has never written. */
  get end(): Dot | null {
    const last = this.#runs.at(-1);
    return last === undefined ? null : { actor: last.actor, n: this.#endOf(last) + 1 };
  }

  /** Returns the first event at or after `position`, or null if there is none yet. */
  firstFrom(position: Dot): Dot | null {
    const index = this.#indexOf(position.actor);
    const [run, next] = [this.#runs[index], this.#runs[index + 1]];
    if (run !== undefined && position.n <= this.#endOf(run)) return position;
    return next === undefined ? null : { actor: next.actor, n: 1 };
  }

  /** Returns the leaf's events at or after `position`. If that is null, it returns all of them. */
  allFrom(position: Dot | null): Clock {
    const dots = new Clock();
    for (const { actor, from, to } of this.#rangesFrom(position)) dots.add(actor, from, to);
    return dots;
  }

  /**
   * Returns the first event at or after `position` that the peer lacks, or null. `behind` covers only the events in the
   * local clock. So this also looks for events that the leaf's own clock has forgotten, and that the peer lacks too.
   */
  firstLacking({ behind, ahead }: PeerClock, position: Dot | null): Dot | null {
    for (const { actor, from, to } of this.#rangesFrom(position)) {
      const start = this.#firstNotGivenUp({ actor, n: from });
      const gaps = start > to ? [] : gapsIn(this.#core.engine.clock, actor, start, to);
      const forgotten = gaps.flatMap((gap) => gapsIn(ahead, actor, gap.from, gap.to));
      const unsent = behind.intervalsOf(actor).find((interval) => interval.to >= from);
      const n = Math.min(forgotten[0]?.from ?? Infinity, unsent?.from ?? Infinity);
      if (n <= to) return { actor, n: Math.max(from, n) };
    }
    return null;
  }

  /**
   * Returns the actor's first event number from `dot` on that is not before `givenUpBefore`, or Infinity if none is.
   */
  #firstNotGivenUp(dot: Dot): number {
    const end = this.givenUpBefore;
    if (end === null || !this.isBefore(dot, end)) return dot.n;
    return end.actor === dot.actor ? end.n : Infinity;
  }

  /** Returns the first event from `position` on that is among `dots`, or null. */
  firstAmong(dots: Clock, position: Dot | null): Dot | null {
    for (const { actor, from, to } of this.#rangesFrom(position)) {
      const first = dots.intervalsOf(actor).find((interval) => interval.to >= from);
      if (first !== undefined && first.from <= to) return { actor, n: Math.max(from, first.from) };
    }
    return null;
  }

  *#rangesFrom(position: Dot | null): Generator<{ actor: Actor; from: number; to: number }> {
    for (const run of this.#runs.slice(position === null ? 0 : Math.max(0, this.#indexOf(position.actor)))) {
      const [from, to] = [run.actor === position?.actor ? position.n : 1, this.#endOf(run)];
      if (from <= to) yield { actor: run.actor, from, to };
    }
  }
}

/** Returns null if the value is absent or corrupt. */
function readWritten(value: Uint8Array | undefined): Map<Actor, number> | null {
  if (value === undefined) return null;
  const written = new Map<Actor, number>();
  try {
    for (const reader = new Reader(value); !reader.done; ) written.set(reader.byteString(8) as Actor, reader.varint());
    return written;
  } catch {
    return null;
  }
}
