/** Lets long work share the event loop. */
import { soon } from './timers.ts';

/** Decides when to yield to the event loop. */
export class Turns {
  readonly #turnMs: () => number;
  #beganMs = performance.now();

  constructor(turnMs: () => number) {
    this.#turnMs = turnMs;
  }

  get isOver(): boolean {
    return performance.now() - this.#beganMs >= this.#turnMs();
  }

  async next(): Promise<void> {
    await new Promise<void>((resolve) => soon(resolve));
    this.#beganMs = performance.now();
  }
}
