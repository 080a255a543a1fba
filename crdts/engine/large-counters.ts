/**
 * Storage for large counters. A counter has a dot for every process run that added to it, so in one row each addition
 * and each read would cost more as the store ages. A large counter is therefore *split* over several keys:
 *
 *     r path             the head: the value, a count and checksum of the dots, the tombstones' dots, the causal context
 *     n path l actor     the actor's live dots
 *     n path g           the reset tombstones
 *     n path m actor     the part of the reset tombstones that lists the actor's chains
 *
 * The value is a sum over actors, so an addition updates it from the `l` and `m` keys of one actor, and a read needs
 * only the head and the tombstones. A change to the tombstones rewrites all keys. The head's value ignores undo tombstones
 * (types/counter-undo.ts), as the stored heads of all releases do. A read adds their effect.
 *
 * It is still one record. `entries` returns all of its dots, and fingerprints, backups and peers see no difference.
 * Every change writes the head last.
 *
 * crdts/types/counter.ts defines *chains* and *marks*, and counter-undo.ts *spans*. A *row* here is a record as it is
 * stored (key-layout.ts). The keys above, the head's encoding and `checksumOf` are part of the store's format
 * (docs/reference/FORMATS.md).
 */
import { Reader, refuseUnless, Writer } from '../encoding/bytes.ts';
import { Clock } from '../causality/clock.ts';
import type { Actor } from '../causality/dot.ts';
import { type Path, SYSTEM, typeOf } from '../encoding/path.ts';
import { addToGroup } from '../ordered/groups.ts';
import {
  type CausalContext,
  type Entry,
  type Head,
  NO_BYTES,
  ofKind,
  type StoredRecord,
  readStoredRecord,
  without,
  writeStoredRecord,
  TOMBSTONE,
} from '../records/record.ts';
import type { OrderedStore } from '../ordered/store.ts';
import { chainBegin, counterValue, partsOfMark, readMark, summaryOf, valueIgnoringSpans } from '../types/counter.ts';
import { isUndoTombstone } from '../types/counter-undo.ts';
import { pathOfCounterKey, kindPrefix } from './key-layout.ts';

/** The first byte of a head. A plain row starts with 0, 1 or 2. */
const HEAD = 3;
/** A counter is split at this many chains, live or reset. A plain row with fewer takes under a kilobyte. */
export const SPLIT_MIN = 32;
/** The least that a reset tombstone spends on a chain. */
const MARKED_CHAIN_BYTES = 11;
/** Parsing this many bytes of chains costs as much as reading a dot. */
export const PARSED_BYTES_A_DOT = 8;
const NOBODY = '\0\0\0\0\0\0\0\0' as Actor;

export const isHead = (bytes: Uint8Array): boolean => bytes[0] === HEAD;

export const isCounterPath = (path: Path): boolean =>
  path.endsWith('\0c') && !path.startsWith(SYSTEM) && typeOf(path) === 'counter';

/** Runs a read of stored bytes, and decides what a failure to decode them means. */
export type Guarded = <Result>(read: () => Result) => Result;

const writer = new Writer();

export function checksumOf(entries: readonly Entry[]): number {
  let sum = 0;
  for (const { actor, n } of entries) {
    let hash = n | 0;
    for (let i = 0; i < 8; i++) hash = Math.imul(hash ^ (hash >>> 15) ^ actor.charCodeAt(i), 0x2c1b3c6d);
    sum = (sum + hash) >>> 0;
  }
  return sum;
}

export function byActor<Each extends { readonly actor: Actor }>(all: readonly Each[]): Map<Actor, Each[]> {
  const groups = new Map<Actor, Each[]>();
  for (const each of all) addToGroup(groups, each.actor, each);
  return groups;
}

const entriesIn = (bytes: Uint8Array | undefined): readonly Entry[] =>
  bytes === undefined ? [] : readStoredRecord(new Reader(bytes)).entries;

/** A split counter. It reads its dots on demand, so use it before the next write to its path. */
export class SplitRecord implements StoredRecord {
  readonly head: Head;
  readonly causalContext: CausalContext;
  readonly #store: OrderedStore;
  readonly #prefix: string;
  readonly #guarded: Guarded;
  #entries: readonly Entry[] | undefined;

  /** `prefix` starts the counter's `n` keys. Throws `Malformed`. */
  constructor(bytes: Uint8Array, store: OrderedStore, prefix: string, guarded: Guarded) {
    const reader = new Reader(bytes);
    reader.byte();
    const value = reader.byteStringBlob();
    refuseUnless(/^-?\d+$/.test(value), 'a counter');
    this.head = {
      value: BigInt(value),
      liveCount: reader.varint(),
      checksum: reader.varint(),
      tombstones: Clock.read(reader),
      mayHideReset: reader.byte() === 1,
    };
    this.causalContext = readStoredRecord(reader).causalContext;
    this.#store = store;
    this.#prefix = prefix;
    this.#guarded = guarded;
  }

  get entries(): readonly Entry[] {
    return (this.#entries ??= this.#guarded(() => {
      const entries = [...this.tombstones()];
      for (const [, bytes] of this.#store.range(`${this.#prefix}l`, `${this.#prefix}m`))
        for (const entry of entriesIn(bytes)) entries.push(entry);
      refuseUnless(checksumOf(entries) === this.head.checksum, 'a counter');
      return entries;
    }));
  }

  get summary(): readonly Entry[] {
    const { value, liveCount, checksum } = this.head;
    return summaryOf(value + this.#effectOfUndos(), liveCount > 0, checksum) ?? this.entries;
  }

  /** Undo tombstones change only the shares of the actors that they name. */
  #effectOfUndos(): bigint {
    if (this.head.tombstones.isEmpty) return 0n;
    const tombstones = this.tombstones();
    return this.#guarded(() => {
      const named = byActor(tombstones.filter(isUndoTombstone).flatMap(({ body }) => readMark(body)));
      if (named.size === 0) return 0n;
      const entries = tombstones.concat([...named.keys()].flatMap((actor) => this.liveOf(actor)));
      return counterValue(entries) - valueIgnoringSpans(entries);
    });
  }

  tombstones(): readonly Entry[] {
    return this.#guarded(() => entriesIn(this.#store.get(`${this.#prefix}g${NOBODY}`)));
  }

  liveOf(actor: Actor): readonly Entry[] {
    return this.#guarded(() => entriesIn(this.#store.get(`${this.#prefix}l${actor}`)));
  }

  /** Returns what these live dots of one actor add to the value. */
  shareOf(actor: Actor, live: readonly Entry[]): bigint {
    const body = this.#store.get(`${this.#prefix}m${actor}`) ?? NO_BYTES;
    return this.#guarded(() =>
      valueIgnoringSpans([...live, { actor, n: 0, time: 0, kind: TOMBSTONE, expires: 0, body }]),
    );
  }

  /** Returns the work of changing the live dots of these actors, as a number of dots. */
  costOf(actors: Iterable<Actor>): number {
    let bytes = 0;
    for (const actor of actors)
      for (const letter of 'lm') bytes += this.#store.get(this.#prefix + letter + actor)?.length ?? 0;
    return this.head.tombstones.intervalCount + bytes / PARSED_BYTES_A_DOT;
  }

  /** `entries` must be all live dots of certain actors. */
  part(entries: readonly Entry[]): StoredRecord {
    return { entries, causalContext: this.causalContext, head: this.head, isPartial: true };
  }
}

export class LargeCounters {
  /** The number of chains at which a counter is split. Tests lower it. */
  splitMin: number = SPLIT_MIN;
  readonly #store: OrderedStore;
  readonly #rows: string;
  readonly #parts: string;

  constructor(store: OrderedStore) {
    this.#store = store;
    this.#rows = kindPrefix('r');
    this.#parts = kindPrefix('n');
  }

  /** Throws `Malformed`. */
  recordOf(path: Path, head: Uint8Array, guarded: Guarded): SplitRecord {
    return new SplitRecord(head, this.#store, this.#parts + path, guarded);
  }

  /** Returns true if the record is a large counter whose value can be computed. */
  #isLarge(path: Path, { entries }: StoredRecord): boolean {
    let chains = 0;
    for (const { kind, body } of entries) chains += kind === 'live' ? 1 : body.length / MARKED_CHAIN_BYTES;
    try {
      return chains >= this.splitMin && isCounterPath(path) && typeof counterValue(entries) === 'bigint';
    } catch {
      return false;
    }
  }

  /**
   * Stores the change from `before` to `after` if the result is a split counter. Otherwise returns false, and the
   * caller stores `after` as a plain row. `hadContext` says whether the causal context of `before` is unpruned.
   */
  write(path: Path, before: StoredRecord, after: StoredRecord, hadContext: boolean, guarded: Guarded): boolean {
    if (before.head !== undefined) {
      const gone = without(before.entries, after.entries);
      const come = without(after.entries, before.entries);
      const isLiveOnly = [...gone, ...come].every(({ kind }) => kind === 'live');
      const isEmptied = before.head.tombstones.isEmpty && before.head.liveCount + come.length === gone.length;
      if (isLiveOnly && !isEmptied) {
        const row = this.recordOf(path, this.#store.get(this.#rows + path) ?? NO_BYTES, guarded);
        this.#update(path, row, byActor(gone), byActor(come), after.causalContext, hadContext);
        return true;
      }
    }
    const isLarge = this.#isLarge(path, after);
    // A head that was lost leaves its other keys behind.
    if (isLarge || before.head !== undefined) this.#clear(this.#parts + path, `${this.#parts + path}n`);
    if (isLarge) this.#split(path, after);
    return isLarge;
  }

  #update(
    path: Path,
    row: SplitRecord,
    gone: ReadonlyMap<Actor, Entry[]>,
    come: ReadonlyMap<Actor, Entry[]>,
    causalContext: CausalContext,
    hadContext: boolean,
  ): void {
    let { value, liveCount, checksum } = row.head;
    let mayHideReset = row.head.mayHideReset && hadContext;
    // Read everything first, because a corrupt key throws.
    const changes = Array.from(new Set([...gone.keys(), ...come.keys()]), (actor) => {
      const [removed, added] = [gone.get(actor) ?? [], come.get(actor) ?? []];
      const old = row.liveOf(actor);
      const numbers = new Set(removed.map(({ n }) => n));
      const live = [...old.filter(({ n }) => !numbers.has(n)), ...added];
      value += row.shareOf(actor, live) - row.shareOf(actor, old);
      liveCount += added.length - removed.length;
      checksum = (checksum + checksumOf(added) - checksumOf(removed)) >>> 0;
      const chains = new Set(live.map(chainBegin));
      mayHideReset ||= removed.some((entry) => !chains.has(chainBegin(entry)));
      return [actor, live] as const;
    });
    for (const [actor, live] of changes) this.#put(`${path}l${actor}`, live);
    this.#putHead(path, { value, liveCount, checksum, tombstones: row.head.tombstones, mayHideReset }, causalContext);
  }

  #split(path: Path, { entries, causalContext }: StoredRecord): void {
    const live = ofKind(entries, 'live');
    const tombstones = ofKind(entries, TOMBSTONE);
    for (const [actor, own] of byActor(live)) this.#put(`${path}l${actor}`, own);
    this.#put(`${path}g${NOBODY}`, tombstones);
    const tombstoneDots = new Clock();
    for (const { actor, n } of tombstones) tombstoneDots.add(actor, n);
    const marked = tombstones
      .flatMap((tombstone) => partsOfMark(tombstone.body))
      .map(({ chain, body }) => ({ actor: chain.actor, body }));
    for (const [actor, parts] of byActor(marked)) {
      writer.reset();
      for (const { body } of parts) writer.bytes(body);
      this.#store.put(`${this.#parts}${path}m${actor}`, writer.finish());
    }
    const head = {
      value: valueIgnoringSpans(entries),
      liveCount: live.length,
      checksum: checksumOf(entries),
      tombstones: tombstoneDots,
    };
    this.#putHead(path, { ...head, mayHideReset: true }, causalContext);
  }

  #put(key: string, entries: readonly Entry[]): void {
    if (entries.length === 0) return this.#store.delete(this.#parts + key);
    writeStoredRecord(writer.reset(), { entries, causalContext: null });
    this.#store.put(this.#parts + key, writer.finish());
  }

  #putHead(path: Path, head: Head, causalContext: CausalContext): void {
    writer.reset().byte(HEAD);
    writer.byteStringBlob(String(head.value));
    writer.varint(head.liveCount);
    writer.varint(head.checksum);
    head.tombstones.write(writer);
    writer.byte(head.mayHideReset && causalContext !== null ? 1 : 0);
    writeStoredRecord(writer, { entries: [], causalContext });
    this.#store.put(this.#rows + path, writer.finish());
  }

  /** Deletes the keys of counters whose head is gone. Reads all `n` keys. */
  dropHeadless(): void {
    this.#clear(
      this.#parts,
      `${this.#parts}\xff`,
      (key) => !isHead(this.#store.get(this.#rows + pathOfCounterKey(key)) ?? NO_BYTES),
    );
  }

  #clear(start: string, end: string, isMeant = (_: string): boolean => true): void {
    for (const key of Array.from(this.#store.range(start, end), ([key]) => key))
      if (isMeant(key)) this.#store.delete(key);
  }
}
