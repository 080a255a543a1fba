/**
 * Counts the user's writes on a leaf that no member is known to have: `status().leaf.onlyHere`.
 *
 * Subtracting a member's clock from the leaf's would not give that count. The difference includes the store's internal
 * records, counts each operation of a batch separately, and is unknown after a restart until a member is reached. So
 * this file records the dots of each write, commits them with the write, and removes them when a member's clock
 * contains them.
 *
 * The dots are kept in groups, normally one per write. Once there are `GROUPS_MAX` groups, further writes share the
 * last one.
 *
 * Invariant: the count is 0 only if members have reported having every write. It is exact, except that it may be too
 * high while a shared group is partly sent.
 */
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { Clock, dotCountOf } from '../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import { type Engine, isCorruptionError } from '../../../crdts/engine/engine.ts';
import { SYSTEM } from '../../../crdts/encoding/path.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { isTransferPath } from '../../../crdts/stocks/stock-path.ts';

/** In the key space of a leaf's own state (sync/key-spaces.ts). */
export const UNSENT_KEY = 'h\0\0u';
/** Each group adds about 14 bytes to every commit while its writes are unsent. */
const GROUPS_MAX = 16;
/** Dots read from the index at a time. */
const WALK_DOTS = 500;

/** Consecutive writes, and those of their dots that no member has. */
interface Group {
  count: number;
  readonly dots: Clock;
}

export class UnsentWrites {
  readonly #engine: Engine;
  readonly #isOwn: (actor: Actor) => boolean;
  #groups: Group[] = [];
  #isChanged = false;

  constructor(engine: Engine, isOwn: (actor: Actor) => boolean) {
    this.#engine = engine;
    this.#isOwn = isOwn;
    try {
      const reader = new Reader(engine.store.get(UNSENT_KEY) as Uint8Array);
      for (let left = reader.varint(); left > 0; left--)
        this.#groups.push({ count: reader.varint(), dots: Clock.read(reader) });
    } catch {
      // The record is missing (a new store, or one of an earlier version) or corrupt: no write is known to be on a member.
      this.#groups = [];
      this.#addRecords(engine.clock);
    }
  }

  get count(): number {
    return this.#groups.reduce((sum, { count }) => sum + count, 0);
  }

  /** The dots of all groups, as a new clock. */
  get dots(): Clock {
    const all = new Clock();
    for (const { dots } of this.#groups) all.addAll(dots);
    return all;
  }

  /** Records one write. A write that changed nothing has no dots and does not count. */
  written(dots: readonly Dot[]): void {
    const clock = new Clock();
    for (const { actor, n } of dots) clock.add(actor, n);
    this.add(clock);
  }

  /** Records `count` writes that consist of these dots. */
  add(dots: Clock, count = 1): void {
    if (dots.isEmpty) return;
    this.#isChanged = true;
    const last = this.#groups[GROUPS_MAX - 1];
    if (last === undefined) return void this.#groups.push({ count, dots: dots.clone() });
    last.count += count;
    last.dots.addAll(dots);
  }

  /** `lacking`: the dots of this leaf that no member has, from the clocks that members have reported. */
  update(lacking: Clock): void {
    const unrecorded = lacking.clone();
    this.#groups = this.#groups.flatMap((group) => {
      unrecorded.removeAll(group.dots);
      if (lacking.contains(group.dots)) return group;
      this.#isChanged = true;
      const dots = group.dots.intersect(lacking);
      return dots.isEmpty ? [] : { count: Math.min(group.count, dotCountOf(dots)), dots };
    });
    // The member that had them may have been replaced by an empty one.
    this.#addRecords(unrecorded);
  }

  /** Where the writes behind some dots are unknown, each record counts as one. */
  #addRecords(among: Clock): void {
    const dots = this.#writtenAmong(among);
    this.add(dots, dotCountOf(dots));
  }

  /** Whether one of the `dots` is a write of the user. */
  isAnyAmong(dots: Clock): boolean {
    return !this.#writtenAmong(dots, true).isEmpty;
  }

  /** Returns the `dots` that this leaf wrote to user keys and still holds. Returning a share of a stock is not the user's write. */
  #writtenAmong(dots: Clock, isOneEnough = false): Clock {
    const [own, found] = [new Clock(), new Clock()];
    dots.forEach((actor, from, to) => this.#isOwn(actor) && own.add(actor, from, to));
    try {
      while (!own.isEmpty && (found.isEmpty || !isOneEnough))
        for (const { actor, n, path } of this.#engine.walk(own, isOneEnough ? 1 : WALK_DOTS))
          if (!path.startsWith(SYSTEM) && !isTransferPath(path)) found.add(actor, n);
    } catch (error) {
      if (!isCorruptionError(error)) throw error;
      found.addAll(own);
    }
    return found;
  }

  /** Whether `save` has something to write. */
  get isChanged(): boolean {
    return this.#isChanged;
  }

  /**
   * Puts the record into the storage's open batch, if it has changed. It bypasses the engine's store, because the
   * replica holds back its messages until a write to that store is durable.
   */
  save(storage: OrderedStore): void {
    if (!this.#isChanged) return;
    this.#isChanged = false;
    const writer = new Writer();
    writer.varint(this.#groups.length);
    for (const { count, dots } of this.#groups) {
      writer.varint(count);
      dots.write(writer);
    }
    storage.put(UNSENT_KEY, writer.finish());
  }
}
