/**
 * Follows the keys of the files that wait in a page's outbox, whichever tab has stored them.
 *
 * A running `put` counts as unwritten work, and ends when the outbox has its file. This file reads the outbox a moment later.
 * It keeps the key meanwhile, or the file would look sent in between.
 *
 * src/app/files/outbox.ts explains the outbox and the states of its entries. *Unwritten work* is only in memory
 * (src/api/store/space/unwritten.ts).
 */
import { idle, type Timer } from '../../../platform/system/timers.ts';
import type { Source } from '../source.ts';
import type { OutboxReader } from '../../../api/access/features.ts';
import type { UnwrittenWork } from '../../../api/access/local.ts';

/** The pause after a read has failed. */
const RETRY_MS = 1_000;

export class OutboxKeys {
  #waiting: readonly string[] = [];
  /** The keys of the unwritten work when it last changed. */
  #unwritten: readonly string[];
  /** Only the result of the latest read applies. */
  #readCount = 0;
  #retry: Timer | undefined;
  readonly #source: Source;
  readonly #outbox: OutboxReader;
  readonly #changed: () => void;

  /** It runs until the store closes, and calls `changed` after each read. */
  constructor(source: Source, outbox: OutboxReader, unwritten: UnwrittenWork, changed: () => void) {
    this.#source = source;
    this.#outbox = outbox;
    this.#changed = changed;
    this.#unwritten = unwritten.keys;
    const channel = new BroadcastChannel(outbox.channel);
    channel.onmessage = () => void this.#read();
    source.onMove(() => this.#noteUnwritten(unwritten.keys));
    source.store.on('closing', () => {
      channel.close();
      clearTimeout(this.#retry);
    });
    void this.#read();
  }

  /** With repeats. */
  get keys(): string[] {
    return [...this.#waiting, ...this.#unwritten];
  }

  #noteUnwritten(keys: readonly string[]): void {
    const running = new Set(keys);
    const ended = this.#unwritten.filter((key) => !running.has(key));
    this.#unwritten = keys;
    if (ended.length === 0) return;
    this.#waiting = [...this.#waiting, ...ended];
    void this.#read();
  }

  async #read(): Promise<void> {
    const number = ++this.#readCount;
    clearTimeout(this.#retry);
    // The store reports a storage that is away. The last result stands until it is back.
    const entries = await this.#outbox.read().catch(() => undefined);
    if (number !== this.#readCount || this.#source.isClosed) return;
    if (entries === undefined) return void (this.#retry = idle(setTimeout(() => void this.#read(), RETRY_MS)));
    this.#waiting = entries
      .filter(({ state, isReturning }) => state === 'waiting' || state === 'deleted' || isReturning)
      .map(({ key }) => key);
    this.#changed();
  }
}
