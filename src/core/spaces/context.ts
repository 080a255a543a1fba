/**
 * What the components of `Spaces` share: the store, the time, the effects, and the numbering of batches.
 *
 * Whatever a member says about its directory (directory.ts) or its holder lists (holder-list.ts) must be durable first.
 * `afterDurable` holds it back.
 */
import { assert } from '../../../crdts/errors/assert.ts';
import { fromByteString } from '../../../crdts/encoding/bytes.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { shardOf } from '../cluster/placement.ts';
import { SLOTS } from '../protocol/spaces.ts';
import { hex, type Now } from '../protocol/terms.ts';
import { withChecksum } from './checked.ts';
import { SPACES_LIMITS, type SpacesEffect, type SpacesLimits, type SpacesOptions } from './contract.ts';

export class Context {
  readonly options: SpacesOptions;
  readonly limits: SpacesLimits;
  readonly slotCount: number;
  /** For reading. Write through `put` and `delete`. */
  readonly store: Pick<OrderedStore, 'get' | 'range'>;
  readonly effects: SpacesEffect[] = [];
  /** Event counters since the start. */
  readonly counts: Record<string, number> = {};
  node: string;
  now: Now;
  isDirty = false;
  /** The open batch must be fsynced, whatever the store's durability. */
  isForced = false;
  #open = 1;
  #durable = 0;
  readonly #waiting: { readonly batch: number; readonly action: () => void }[] = [];

  constructor(options: SpacesOptions) {
    this.options = options;
    this.limits = { ...SPACES_LIMITS, ...options.limits };
    this.slotCount = options.slotCount ?? SLOTS;
    this.store = options.store;
    this.node = options.node;
    this.now = options.now;
  }

  slotOf(name: string): number {
    return shardOf(name, this.slotCount, this.options.hash);
  }

  put(key: Key, value: Uint8Array): void {
    this.isDirty = true;
    this.options.store.put(key, value);
  }

  /** Stores a value that is read with `readChecked`. */
  putChecked(key: Key, value: Uint8Array): void {
    this.put(key, withChecksum(key, value));
  }

  /** Reports a corrupt entry. Only the first is logged, because every comparison may read it again. */
  corrupt(key: Key): void {
    this.count('directory: corrupt');
    if (this.counts['directory: corrupt'] === 1)
      this.log('error', 'the directory of spaces is corrupt; run hearsay verify --repair', {
        key: hex(fromByteString(key)),
      });
  }

  delete(key: Key): void {
    this.isDirty = true;
    this.options.store.delete(key);
  }

  /** The number of the batch whose commit makes the store's current contents durable. */
  get batch(): number {
    return this.isDirty ? this.#open : this.#open - 1;
  }

  isDurable(batch: number): boolean {
    return batch <= this.#durable;
  }

  /** Runs `action` once everything that has been written is durable, which may be now. Actions run in order. */
  afterDurable(action: () => void): void {
    assert((this.#waiting.at(-1)?.batch ?? 0) <= this.batch, 'batch numbers only grow');
    if (this.isDurable(this.batch) && this.#waiting.length === 0) action();
    else this.#waiting.push({ batch: this.batch, action });
  }

  /** The number of actions that wait for the disk. */
  get waitingCount(): number {
    return this.#waiting.length;
  }

  closeBatch(): { readonly batch: number; readonly isForced: boolean } {
    const { isForced } = this;
    this.isDirty = this.isForced = false;
    return { batch: this.#open++, isForced };
  }

  durable(batch: number): void {
    assert(batch < this.#open, 'only a closed batch becomes durable');
    this.#durable = Math.max(this.#durable, batch);
    while (this.#waiting[0] !== undefined && this.isDurable(this.#waiting[0].batch)) this.#waiting.shift()?.action();
  }

  count(name: string): void {
    this.counts[name] = (this.counts[name] ?? 0) + 1;
  }

  log(level: 'debug' | 'info' | 'warn' | 'error', message: string, fields: Record<string, unknown> = {}): void {
    this.effects.push({ type: 'log', level, message, fields });
  }
}
