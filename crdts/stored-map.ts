/**
 * A part of a store of bytes, as an ordered store of its own: its keys have a common prefix, which nobody here sees, and
 * its values are what the bytes stand for.
 */
import type { Key, OrderedStore, RangeOptions } from './store.ts';

export interface ValueCodec<V> {
  encode(value: V): Uint8Array;
  /** `key`: where the bytes stand. */
  decode(bytes: Uint8Array, key: Key): V;
}

/** Bytes of values that are kept of those read ahead; what is beyond them is read again, so that a batch over large ones needs no more. */
const AHEAD_BYTES_MAX = 2 ** 24;

interface Ahead<V> {
  readonly whole: Key;
  readonly value: V | undefined;
}

export class StoredMap<V> implements OrderedStore<V> {
  readonly #store: OrderedStore;
  readonly #prefix: string;
  readonly #end: string;
  readonly #codec: ValueCodec<V>;
  /** The key that was asked for last, and its whole: a write reads its record first, and to join and hash it costs most of a lookup. */
  #last: Key = '';
  #lastWhole: Key;
  #ahead = new Map<Key, Ahead<V>>();

  constructor(store: OrderedStore, prefix: string, codec: ValueCodec<V>) {
    this.#store = store;
    this.#prefix = prefix;
    this.#end = endOfKeys(prefix);
    this.#codec = codec;
    this.#lastWhole = prefix;
  }

  #whole(key: Key): Key {
    if (key !== this.#last) {
      this.#last = key;
      this.#lastWhole = this.#prefix + key;
    }
    return this.#lastWhole;
  }

  get(key: Key): V | undefined {
    const ahead = this.#ahead.size === 0 ? undefined : this.#ahead.get(key);
    if (ahead === undefined) {
      const bytes = this.#store.get(this.#whole(key));
      return bytes === undefined ? undefined : this.#codec.decode(bytes, key);
    }
    this.#ahead.delete(key);
    this.#last = key;
    this.#lastWhole = ahead.whole;
    return ahead.value;
  }

  /**
   * Looks these keys up, and throws now what `get` would throw. Until `forgetAhead`, the next `get` of each returns what was found
   * here, so that looking first costs little; whoever writes there meanwhile has to `get` it before. With a key comes its value, where it is
   * known. `check` is given what is found, and may throw.
   */
  readAhead(wanted: readonly (readonly [Key, V | undefined])[], check: (key: Key, value: V) => void): void {
    let byteCount = 0;
    for (const [key, known] of wanted) {
      const whole = this.#whole(key);
      if (known !== undefined) {
        check(key, known);
        this.#ahead.set(key, { whole, value: known });
        continue;
      }
      const bytes = this.#store.get(whole);
      byteCount += bytes?.length ?? 0;
      const value = bytes === undefined ? undefined : this.#codec.decode(bytes, key);
      if (value !== undefined) check(key, value);
      if (byteCount <= AHEAD_BYTES_MAX) this.#ahead.set(key, { whole, value });
    }
  }

  forgetAhead(): void {
    this.#ahead = new Map();
  }

  put(key: Key, value: V): void {
    this.#store.put(this.#whole(key), this.#codec.encode(value));
  }

  delete(key: Key): void {
    this.#store.delete(this.#whole(key));
  }

  *range(start: Key, end: Key, options?: RangeOptions): Generator<readonly [Key, V], void> {
    const until = end === '\u0100' ? this.#end : this.#prefix + end;
    for (const [prefixed, bytes] of this.#store.range(this.#prefix + start, until, options)) {
      const key = prefixed.slice(this.#prefix.length);
      yield [key, this.#codec.decode(bytes, key)];
    }
  }
}

/** The least byte string after all keys that begin with `prefix`, which must have a byte below 0xff. */
export function endOfKeys(prefix: string): string {
  // A 0xff cannot be raised, and a shard's number may end in some.
  const raisable = prefix.replace(/\xff+$/, '');
  return raisable.slice(0, -1) + String.fromCharCode(raisable.charCodeAt(raisable.length - 1) + 1);
}
