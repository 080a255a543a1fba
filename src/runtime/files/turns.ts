/** Limits the chunks that a member has written and the other members lack, for all uploads in all spaces together. */

/** An ordinary write queues behind at most this many chunks on a link between members. */
const CHUNKS_AHEAD_MAX = 8;

export class ChunkTurns {
  #aheadCount = 0;
  /** Chunk writes that wait for their turn. Each caller has at most `OFFERED_REQUESTS_MAX` of them. */
  readonly #queue: (() => void)[] = [];

  /** Runs `work` when fewer than `CHUNKS_AHEAD_MAX` others are running, in the order of the calls. */
  async run(work: () => Promise<void>): Promise<void> {
    if (this.#aheadCount < CHUNKS_AHEAD_MAX) this.#aheadCount++;
    else await new Promise<void>((resolve) => this.#queue.push(resolve));
    try {
      await work();
    } finally {
      const next = this.#queue.shift();
      if (next === undefined) this.#aheadCount--;
      else next();
    }
  }
}
