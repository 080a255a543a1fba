/**
 * An *earlier clock* is the clock that a leaf had before it was *widened*, that is, before it started to hold more key
 * prefixes.
 *
 * A clock claims that its events were applied at every path that the replica holds. After widening, that is false for
 * the new paths, of which the replica has received nothing. So `Engine.widen` rolls the clock back to the events that
 * the replica certainly has. The old clock is still true for the old paths. It is kept here until the current clock has
 * caught up and contains it.
 *
 * ⚑ earlier-clock: until then, a dot at an old path counts as seen if either clock contains it. Otherwise the join
 * would take a value that was removed here for a new one, and the value would reappear.
 *
 * There are several earlier clocks if the replica was widened repeatedly without syncing.
 *
 * A reader of the change feed (src/core/replica/data/feed.ts) could miss the data on the new paths, because that data may be
 * older than the reader's position. So the widening is recorded here as an event too, and a reader whose position is
 * before that event receives a full listing.
 */
import { Reader, type Writer } from '../encoding/bytes.ts';
import { Clock } from '../causality/clock.ts';
import type { Dot } from '../causality/dot.ts';
import type { Path } from '../encoding/path.ts';
import type { Key, OrderedStore } from '../ordered/store.ts';

interface Earlier {
  /** The clock is valid only for paths with these prefixes. */
  readonly prefixes: readonly Path[];
  readonly clock: Clock;
  /** Paths under them that have been emptied, to be fetched again. */
  readonly except: Set<Path>;
}

export class EarlierClocks {
  readonly #store: OrderedStore;
  readonly #key: Key;
  #all: readonly Earlier[] = [];
  /** For each actor, all dots up to its last widening event. */
  readonly widenings: Clock;
  #isChanged = false;

  constructor(store: OrderedStore, key: Key) {
    this.#store = store;
    this.#key = key;
    const stored = store.get(key);
    const reader = stored === undefined ? null : new Reader(stored);
    if (reader !== null) this.#all = read(reader);
    this.widenings = reader === null ? new Clock() : Clock.read(reader);
    // The value that earlier releases stored ends here. The rest lists the `except` paths, each after the index of its
    // clock.
    while (reader?.done === false) this.#all[reader.varint()]?.except.add(reader.byteStringBlob());
  }

  get isEmpty(): boolean {
    return this.#all.length === 0;
  }

  /** Returns the dots seen for `path` in addition to the clock, or null if there are none. Do not modify the result. */
  at(path: Path): Clock | null {
    let seen: Clock | null = null;
    for (const { prefixes, clock, except } of this.#all) {
      if (except.has(path) || !prefixes.some((prefix) => path.startsWith(prefix))) continue;
      if (seen === null) seen = clock;
      else {
        seen = seen.clone();
        seen.addAll(clock);
      }
    }
    return seen;
  }

  /** Whether `path` was added by a widening whose sync has not ended. */
  isAdded(path: Path): boolean {
    return this.#all.some(({ prefixes }) => !prefixes.some((prefix) => path.startsWith(prefix)));
  }

  /** Returns the union of all earlier clocks. */
  union(): Clock {
    const union = new Clock();
    for (const { clock } of this.#all) union.addAll(clock);
    return union;
  }

  /** The clocks that are valid for all paths under their prefixes. Do not modify them. */
  get whole(): readonly Pick<Earlier, 'prefixes' | 'clock'>[] {
    return this.#all.filter(({ except }) => except.size === 0);
  }

  /** Removes these dots from every clock. */
  forget(dots: Clock): void {
    if (!this.isEmpty) this.#become(this.#all.map((earlier) => ({ ...earlier, clock: earlier.clock.minus(dots) })));
  }

  /** Nothing counts as seen at the `emptied` paths, by this clock or an older one. */
  add(prefixes: readonly Path[], clock: Clock, emptied: readonly Path[]): void {
    this.#become([...this.#all, { prefixes, clock, except: new Set() }]);
    for (const { except } of this.#all) for (const path of emptied) except.add(path);
  }

  /** Records a widening event. */
  widened({ actor, n }: Dot): void {
    this.widenings.add(actor, 1, n);
    this.#isChanged = true;
  }

  /** Restricts each clock to the prefixes that `narrow` returns, and drops those left with none. */
  narrow(narrow: (prefixes: readonly Path[]) => readonly Path[]): void {
    if (this.isEmpty) return;
    const narrowed = this.#all.map((earlier) => ({ ...earlier, prefixes: narrow(earlier.prefixes) }));
    this.#become(narrowed.filter(({ prefixes }) => prefixes.length > 0));
  }

  /** Drops the earlier clocks that `clock` contains. */
  prune(clock: Clock): void {
    if (this.#all.some((earlier) => clock.contains(earlier.clock)))
      this.#become(this.#all.filter((earlier) => !clock.contains(earlier.clock)));
  }

  #become(all: readonly Earlier[]): void {
    this.#all = all;
    this.#isChanged = true;
  }

  /** Writes the state if it has changed. */
  save(writer: Writer): void {
    if (!this.#isChanged) return;
    this.#isChanged = false;
    if (this.isEmpty && this.widenings.isEmpty) return this.#store.delete(this.#key);
    writer.reset().varint(this.#all.length);
    for (const { prefixes, clock } of this.#all) {
      writer.varint(prefixes.length);
      for (const prefix of prefixes) writer.byteStringBlob(prefix);
      clock.write(writer);
    }
    this.widenings.write(writer);
    for (const [i, { except }] of this.#all.entries())
      for (const path of except) {
        writer.varint(i);
        writer.byteStringBlob(path);
      }
    this.#store.put(this.#key, writer.finish());
  }
}

function read(reader: Reader): Earlier[] {
  return Array.from({ length: reader.varint() }, () => {
    const prefixes = Array.from({ length: reader.varint() }, () => reader.byteStringBlob());
    return { prefixes, clock: Clock.read(reader), except: new Set() };
  });
}
