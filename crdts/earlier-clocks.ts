/**
 * What a replica of some paths had seen when it came to hold others as well.
 *
 * A clock has to be true for all that its replica holds, and of what is new to it the replica has seen nothing. So its clock falls
 * back to what it certainly has (`Engine.widen`), and what it had seen of the paths it held before stays here, until the clock
 * contains it again.
 *
 * ⚑ earlier-clock: until then a record at such a path is covered by both. Else what was removed there would come back.
 *
 * There are several where it came to hold more, again and again, without meeting anybody.
 *
 * What it came to hold may be older than what somebody who follows its changes has read up to. So the event by which it came to hold it is
 * noted, too: whoever has not read that far is told of everything (src/replica/feed.ts).
 */
import { Reader, type Writer } from './bytes.ts';
import { Clock } from './clock.ts';
import type { Dot } from './dot.ts';
import type { Path } from './path.ts';
import type { Key, OrderedStore } from './store.ts';

interface Earlier {
  /** It is true for the paths that begin so, and for no others. */
  readonly prefixes: readonly Path[];
  readonly clock: Clock;
}

export class EarlierClocks {
  readonly #store: OrderedStore;
  readonly #key: Key;
  #all: readonly Earlier[] = [];
  /** Up to the last event, of each actor, by which more came to be held. */
  readonly widenings: Clock;
  #isChanged = false;

  constructor(store: OrderedStore, key: Key) {
    this.#store = store;
    this.#key = key;
    const stored = store.get(key);
    const reader = stored === undefined ? null : new Reader(stored);
    if (reader !== null) this.#all = read(reader);
    this.widenings = reader === null ? new Clock() : Clock.read(reader);
  }

  get isEmpty(): boolean {
    return this.#all.length === 0;
  }

  /** What was seen of `path`, beside what the clock says; null: nothing. Not to be changed. */
  at(path: Path): Clock | null {
    let seen: Clock | null = null;
    for (const { prefixes, clock } of this.#all) {
      if (!prefixes.some((prefix) => path.startsWith(prefix))) continue;
      if (seen === null) seen = clock;
      else {
        seen = seen.clone();
        seen.addAll(clock);
      }
    }
    return seen;
  }

  /** All that was seen of any path. */
  union(): Clock {
    const union = new Clock();
    for (const { clock } of this.#all) union.addAll(clock);
    return union;
  }

  add(prefixes: readonly Path[], clock: Clock): void {
    this.#become([...this.#all, { prefixes, clock }]);
  }

  /** More is held since this event. */
  widened({ actor, n }: Dot): void {
    this.widenings.add(actor, 1, n);
    this.#isChanged = true;
  }

  /** From now on they speak of paths alone for which `narrow` leaves a prefix. */
  narrow(narrow: (prefixes: readonly Path[]) => readonly Path[]): void {
    if (this.isEmpty) return;
    const narrowed = this.#all.map(({ prefixes, clock }) => ({ prefixes: narrow(prefixes), clock }));
    this.#become(narrowed.filter(({ prefixes }) => prefixes.length > 0));
  }

  /** Forgets what `clock` contains. */
  prune(clock: Clock): void {
    if (this.#all.some((earlier) => clock.contains(earlier.clock)))
      this.#become(this.#all.filter((earlier) => !clock.contains(earlier.clock)));
  }

  #become(all: readonly Earlier[]): void {
    this.#all = all;
    this.#isChanged = true;
  }

  /** Writes them where they changed. */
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
    this.#store.put(this.#key, writer.finish());
  }
}

function read(reader: Reader): Earlier[] {
  return Array.from({ length: reader.varint() }, () => {
    const prefixes = Array.from({ length: reader.varint() }, () => reader.byteStringBlob());
    return { prefixes, clock: Clock.read(reader) };
  });
}
