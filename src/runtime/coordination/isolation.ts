/**
 * Lets one job run while no other job of this store or client does. A job that crashes its process also ends the
 * attempts of all jobs beside it. Without isolation they would be claimed together again, until all are dead letters.
 *
 * A worker that needs to be alone takes an exclusive turn, and waits until the running jobs have ended. While any such
 * turn exists, other workers claim only in a turn of their own, so they are delayed but not starved.
 */
import { type Turn, Turns } from './turns.ts';

export class Isolation {
  readonly #turns = new Turns();
  /** Each lasts from the request for a claim to the end of its job. */
  readonly #claims = new Set<Promise<void>>();
  readonly #exclusive = new Set<Turn>();

  /** Counts a claim until the returned function is called. */
  enter(): () => void {
    let leave!: () => void;
    const left = new Promise<void>((resolve) => (leave = resolve));
    this.#claims.add(left);
    return () => {
      this.#claims.delete(left);
      leave();
    };
  }

  /** Resolves when the present claims have ended. */
  drained(): Promise<unknown> {
    return Promise.all(this.#claims);
  }

  /** Returns the turn in which a worker may claim as usual, or undefined if it needs none. */
  takeShared(): Turn | undefined {
    return this.#exclusive.size === 0 ? undefined : this.#turns.take('');
  }

  takeExclusive(): Turn {
    const turn = this.#turns.take('');
    this.#exclusive.add(turn);
    const end = (): void => {
      this.#exclusive.delete(turn);
      turn.end();
    };
    return { ...turn, end };
  }

  /** Returns an exclusive turn that has begun, if the caller has the only claim and nobody waits for a turn. */
  takeIfAlone(): Turn | undefined {
    return this.#claims.size === 1 && this.#exclusive.size === 0 ? this.takeExclusive() : undefined;
  }
}
