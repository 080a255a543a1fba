/**
 * A leaf's own events in the order of writing. Its node record lists its actors, oldest first, and a leaf only ever
 * continues the last one.
 */
import { Clock, gapsIn } from '../../../crdts/clock.ts';
import type { Actor, Dot } from '../../../crdts/dot.ts';
import type { Run } from '../../cluster/node-record.ts';
import type { Core } from '../core.ts';
import type { PeerClock } from '../peer-clock.ts';

const NO_RUNS: readonly Run[] = [];

export class OwnRuns {
  readonly #core: Core;
  #listed = NO_RUNS;
  #indexes = new Map<Actor, number>();

  constructor(core: Core) {
    this.#core = core;
  }

  get #runs(): readonly Run[] {
    const { identity } = this.#core;
    const runs = identity.nodes().get(identity.node)?.runs ?? NO_RUNS;
    if (runs !== this.#listed) {
      this.#listed = runs;
      this.#indexes = new Map(runs.map(({ actor }, index) => [actor, index]));
    }
    return runs;
  }

  /** Returns -1 for another node's actor. */
  #indexOf(actor: Actor): number {
    return this.#runs.length === 0 ? -1 : (this.#indexes.get(actor) ?? -1);
  }

  /** After a lost right, the clock may lack the last events of an earlier run (`Engine.widen`). */
  #endOf({ actor, ended }: Run): number {
    return Math.max(ended, this.#core.engine.clock.max(actor));
  }

  /** Includes the actors that the leaf has disowned. */
  has(actor: Actor): boolean {
    return this.#indexOf(actor) >= 0;
  }

  /** Whether `a` was written before `b`. Other nodes' events come before all own ones. */
  isBefore(a: Dot, b: Dot): boolean {
    return a.actor === b.actor ? a.n < b.n : this.#indexOf(a.actor) < this.#indexOf(b.actor);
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

  /** Returns the events from `position` on. Null stands for the start. */
  allFrom(position: Dot | null): Clock {
    const dots = new Clock();
    for (const { actor, from, to } of this.#rangesFrom(position)) dots.add(actor, from, to);
    return dots;
  }

  /** Returns the first event from `position` on that the peer lacks, or null. */
  firstLacking({ behind, ahead }: PeerClock, position: Dot | null): Dot | null {
    for (const { actor, from, to } of this.#rangesFrom(position)) {
      const forgotten = gapsIn(this.#core.engine.clock, actor, from, to).flatMap((gap) =>
        gapsIn(ahead, actor, gap.from, gap.to),
      );
      const unsent = behind.intervalsOf(actor).find((interval) => interval.to >= from);
      const n = Math.min(forgotten[0]?.from ?? Infinity, unsent?.from ?? Infinity);
      if (n <= to) return { actor, n: Math.max(from, n) };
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
