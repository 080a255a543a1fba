/**
 * A typed view of one key range of a byte store. It adds and strips a common key prefix, and encodes and decodes the
 * values.
 */
import type { Key, OrderedStore, RangeOptions } from './store.ts';

export interface ValueCodec<V> {
  encode(value: V): Uint8Array;
  /** `key` is the key under which the bytes are stored. */
  decode(bytes: Uint8Array, key: Key): V;
}

/**
 * Maximum bytes of values that `readAhead` keeps. Further values are read again, which bounds the memory of a batch
 * over large values.
 */
const AHEAD_BYTES_MAX = 2 ** 24;

interface Ahead<V> {
  readonly whole: Key;
  readonly value: V | undefined;
  /** Deleting the key instead would make the Map shrink again and again. */
  isTaken: boolean;
}

export class StoredMap<V> implements OrderedStore<V> {
  readonly #store: OrderedStore;
  protected readonly prefix: string;
  readonly #end: string;
  protected readonly codec: ValueCodec<V>;
  /**
   * The last key used, and its prefixed form. A write reads its record first, and concatenating and hashing the key is
   * most of a lookup's cost.
   */
  #last: Key = '';
  #lastWhole: Key;
  #ahead = new Map<Key, Ahead<V>>();
  #aheadBytes = 0;

  constructor(store: OrderedStore, prefix: string, codec: ValueCodec<V>) {
    this.#store = store;
    this.prefix = prefix;
    this.#end = endOfKeys(prefix);
    this.codec = codec;
    this.#lastWhole = prefix;
  }

  #whole(key: Key): Key {
    if (key !== this.#last) {
      this.#last = key;
      this.#lastWhole = this.prefix + key;
    }
    return this.#lastWhole;
  }

  get(key: Key): V | undefined {
    const ahead = this.#ahead.size === 0 ? undefined : this.#ahead.get(key);
    if (ahead === undefined || ahead.isTaken) {
      const bytes = this.#store.get(this.#whole(key));
      return bytes === undefined ? undefined : this.codec.decode(bytes, key);
    }
    ahead.isTaken = true;
    this.#last = key;
    this.#lastWhole = ahead.whole;
    return ahead.value;
  }

  /**
   * Reads a key in advance, unless its value is `known`, and throws immediately what `get` would throw. Until
   * `forgetAhead`, the next `get` of the key returns the value read here, so the extra read costs little. A caller that
   * writes the key in the meantime must `get` it first.
   */
  readAhead(key: Key, known?: V): V | undefined {
    const whole = this.#whole(key);
    const bytes = known === undefined ? this.#store.get(whole) : undefined;
    const value = bytes === undefined ? known : this.codec.decode(bytes, key);
    this.#aheadBytes += bytes?.length ?? 0;
    if (this.#aheadBytes <= AHEAD_BYTES_MAX) this.#ahead.set(key, { whole, value, isTaken: false });
    return value;
  }

  /** True if the next `get` of the key returns what `readAhead` has read. */
  protected isAhead(key: Key): boolean {
    return this.#ahead.size > 0 && this.#ahead.get(key)?.isTaken === false;
  }

  forgetAhead(): void {
    this.#ahead = new Map();
    this.#aheadBytes = 0;
  }

  put(key: Key, value: V): void {
    this.#store.put(this.#whole(key), this.codec.encode(value));
  }

  delete(key: Key): void {
    this.#store.delete(this.#whole(key));
  }

  /** Returns the end of a range in the store below. */
  protected boundOf(end: Key): Key {
    return end === '\u0100' ? this.#end : this.prefix + end;
  }

  *range(start: Key, end: Key, options?: RangeOptions): Generator<readonly [Key, V], void> {
    for (const [prefixed, bytes] of this.#store.range(this.prefix + start, this.boundOf(end), options)) {
      const key = prefixed.slice(this.prefix.length);
      yield [key, this.codec.decode(bytes, key)];
    }
  }
}

/**
 * Returns the smallest byte string after all keys that start with `prefix`. The prefix must contain a byte below 0xff.
 */
export function endOfKeys(prefix: string): string {
  // 0xff cannot be incremented, and a prefix may end in such bytes.
  const raisable = prefix.replace(/\xff+$/, '');
  return raisable.slice(0, -1) + String.fromCharCode(raisable.charCodeAt(raisable.length - 1) + 1);
}
