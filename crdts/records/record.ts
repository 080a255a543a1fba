/**
 * A record is what one replica holds at one path. This file defines records and the join, the only merge function in
 * the project.
 *
 * An event at a path is { its dot, the dots it replaces, an optional payload }. A record holds the dots that no known
 * event has replaced. A dot with a payload is *live*. A dot without one is a *tombstone*, which a delete
 * leaves so that an anti-entropy round can find it. As an exception, the tombstone of a counter reset carries data
 * (types/counter.ts).
 *
 * The join needs no history. It needs only to know which dots each side has seen at the path. That is the side's
 * *coverage*: its clock, plus any further dots stored with the record as causal context. For each dot:
 *
 *     live, held by both sides                          keep
 *     live, held by one, in the other's coverage        drop: the other side saw it and removed it
 *     live, held by one, not in the other's coverage    keep: it is new
 *     tombstone, held locally                           keep: only garbage collection drops it, never a join
 *     tombstone, held only by the other side            add if the local *clock* lacks it
 *
 * The last rule uses the clock, not the coverage. A tombstone can be in the causal context although this replica has
 * never held it. It must still be stored when it arrives, so that this replica can pass it on to others.
 *
 * On live dots the join is commutative, associative and idempotent. test/quick/crdts/record.test.ts checks this.
 *
 * In this file, a *row* is a record as it is stored.
 *
 * Sources: Almeida, Shoker, Baquero, *Delta state replicated data types* (2018), §5 (the causal CRDTs); Gonçalves et
 * al., *DottedDB* (2017), for a server-wide clock instead of a context per record.
 */
import { Reader, refuseUnless, type Writer } from '../encoding/bytes.ts';
import { Clock, type DotSet } from '../causality/clock.ts';
import { type Actor, type Dot, NUMBERS_END } from '../causality/dot.ts';
import type { Timestamp } from '../causality/timestamp.ts';

/** The kind of a tombstone. Its value cannot change, because public types use it. */
export const TOMBSTONE = 'ghost';

/**
 * `omitted` occurs only on the wire: the sender holds the dot live and knows that the receiver has seen it. An omitted
 * dot preserves the receiver's own copy and is never added.
 */
export type EntryKind = 'live' | typeof TOMBSTONE | 'omitted';

export interface Entry {
  readonly actor: Actor;
  readonly n: number;
  readonly time: Timestamp;
  readonly kind: EntryKind;
  /** For a live dot, the type's payload. For a tombstone, empty or the data of a counter reset. */
  readonly body: Uint8Array;
  /**
   * For a live dot, the wall clock time in ms at which it expires, or 0 for never. For a tombstone, the name of a
   * value that it deleted, or 0 if it does not say (deleted-names.ts).
   */
  readonly expires: number;
}

/**
 * The dots that are covered for one path and not yet in the clock. It is null, a small inline clock, or the number of a
 * context that several records share (crdts/engine/shared-contexts.ts).
 */
export type CausalContext = null | Clock | number;

export interface StoredRecord {
  readonly entries: readonly Entry[];
  readonly causalContext: CausalContext;
  /** Set if the row is a split counter (large-counters.ts), or part of one. */
  readonly head?: Head;
  /** `entries` has only the live dots of certain actors. Writing the row leaves the other dots unchanged. */
  readonly isPartial?: true;
  /** For a large counter: a stand-in for `entries` with the same value and presence, whose dots are not real. */
  readonly summary?: readonly Entry[];
  /** For a large counter: finds one actor's live dots without reading the others. */
  liveOf?(actor: Actor): readonly Entry[];
  /** For a split counter: returns its tombstones without reading its live dots. */
  tombstones?(): readonly Entry[];
}

/** What a split counter keeps under its own path. */
export interface Head {
  readonly value: bigint;
  readonly liveCount: number;
  /** Identifies the set of dots held. */
  readonly checksum: number;
  readonly tombstones: Clock;
  /** A reset that is only in the causal context may have removed dots. Meaningless once that context is pruned. */
  readonly mayHideReset: boolean;
}

export const EMPTY_RECORD: StoredRecord = { entries: [], causalContext: null };
export const NO_BYTES: Uint8Array = new Uint8Array(0);
/** Names the input in `Malformed` errors. */
const RECORD = 'a record';

/** Returns the names (actor + n) of these dots. */
export const namesOf = (entries: readonly Entry[]): Set<string> => new Set(entries.map(({ actor, n }) => actor + n));

/** For fewer dots, a linear search is faster than building a set of names. */
const NAMED_MIN = 32;

/**
 * Returns a membership test for these dots. It uses a set for many dots, so that the join does not take quadratic time.
 */
function finderIn(entries: readonly Entry[]): (dot: Entry) => boolean {
  const names = entries.length < NAMED_MIN ? null : namesOf(entries);
  return ({ actor, n }) => names?.has(actor + n) ?? entries.some((entry) => entry.n === n && entry.actor === actor);
}

/** Returns the entries of `all` that are not in `others`, comparing by identity. */
export function without(all: readonly Entry[], others: readonly Entry[]): readonly Entry[] {
  if (all.length === 0 || others.length === 0) return all;
  const set = others.length < NAMED_MIN ? null : new Set(others);
  return all.filter((entry) => !(set?.has(entry) ?? others.includes(entry)));
}

/** Returns the row's entry for a dot, without reading all of a large counter. */
export function entryOf(row: StoredRecord, { actor, n }: Dot): Entry | undefined {
  const isIt = (entry: Entry): boolean => entry.n === n && entry.actor === actor;
  return row.liveOf?.(actor).find(isIt) ?? (row.tombstones?.() ?? row.entries).find(isIt);
}

/**
 * Joins two records, from the point of view of the replica that holds `mine`. `myCoverage` and `theirCoverage` are each
 * side's coverage of the path. `myClock` is the local clock alone. Returns `mine` itself if nothing changes.
 */
export function join(
  mine: readonly Entry[],
  theirs: readonly Entry[],
  myClock: DotSet,
  myCoverage: DotSet,
  theirCoverage: DotSet,
): readonly Entry[] {
  const isNew = (dot: Entry): boolean =>
    dot.kind !== 'omitted' && !(dot.kind === TOMBSTONE ? myClock : myCoverage).has(dot.actor, dot.n);
  // Fast path for nearly every record that a new replica receives.
  if (mine.length === 0 && theirs.length === 1 && isNew(theirs[0] as Entry)) return theirs;
  const isMine = finderIn(mine);
  const isTheirs = finderIn(theirs);
  const kept = mine.filter((dot) => dot.kind === TOMBSTONE || isTheirs(dot) || !theirCoverage.has(dot.actor, dot.n));
  const added = theirs.filter((dot) => isNew(dot) && !isMine(dot));
  return kept.length === mine.length && added.length === 0 ? mine : [...kept, ...added];
}

/**
 * Returns the wall clock time in ms at which the whole record expires: the latest expiry of its live dots. Returns 0
 * (never) if one of them has no time to live or if there are no live dots. Never returns Infinity.
 */
export function expiryOf(entries: readonly Entry[]): number {
  let latest = 0;
  for (const { kind, expires } of entries) {
    if (kind !== 'live') continue;
    if (expires === 0) return 0;
    latest = Math.max(latest, expires);
  }
  return latest;
}

export const isExpired = (entries: readonly Entry[], nowMs: number): boolean => {
  const expires = expiryOf(entries);
  return expires !== 0 && expires <= nowMs;
};

export const ofKind = (entries: readonly Entry[], kind: EntryKind): Entry[] =>
  entries.filter((entry) => entry.kind === kind);

/** True if `liveEntries` returns any. */
export const hasLiveEntry = (entries: readonly Entry[], nowMs: number): boolean =>
  entries.some(({ kind, expires }) => kind === 'live' && (expires === 0 || expires > nowMs));

/** Returns all live dots, or none if the record has expired at `nowMs`. */
export const liveEntries = (entries: readonly Entry[], nowMs: number): Entry[] =>
  isExpired(entries, nowMs) ? [] : ofKind(entries, 'live');

/**
 * Appends `entry`, and returns `entries` or a new array. Most records have one dot, and a first `push` would allocate
 * room for seventeen.
 */
export function pushed<Each>(entries: Each[], entry: Each): Each[] {
  if (entries.length === 0) return [entry];
  entries.push(entry);
  return entries;
}

/** The index of a kind is stored and sent in the flags of each dot, so this order cannot change. */
const KINDS: readonly EntryKind[] = ['live', TOMBSTONE, 'omitted'];
/** On the wire, takes the place of the kind for the live dots of a partial record. */
const PARTIAL = 3;
const HAS_EXPIRY = 4;

const flagsOf = ({ kind, expires }: Entry): number => KINDS.indexOf(kind) + (expires === 0 ? 0 : HAS_EXPIRY);

function kindOf(flags: number): EntryKind {
  const kind = KINDS[flags % HAS_EXPIRY];
  refuseUnless(kind !== undefined && flags < 2 * HAS_EXPIRY, RECORD);
  return kind;
}

/** Writes a row in its storage format: the causal context, then the dots. */
export function writeStoredRecord(writer: Writer, row: StoredRecord): void {
  if (row.causalContext === null) {
    writer.byte(0);
  } else if (typeof row.causalContext === 'number') {
    writer.byte(1);
    writer.varint(row.causalContext);
  } else {
    writer.byte(2);
    row.causalContext.write(writer);
  }
  for (const entry of row.entries) {
    writer.byte(flagsOf(entry));
    writer.byteString(entry.actor);
    writer.varint(entry.n);
    writer.varint(entry.time);
    if (entry.expires !== 0) writer.varint(entry.expires);
    writer.blob(entry.body);
  }
}

/** Rows that are read one after the other mostly have the same writer. */
let lastActor = '\0'.repeat(8) as Actor;

/** Reads a stored row. Payloads are views of the reader's bytes. Throws `Malformed`. */
export function readStoredRecord(reader: Reader): StoredRecord {
  const tag = reader.byte();
  refuseUnless(tag <= 2, RECORD);
  const causalContext = tag === 0 ? null : tag === 1 ? reader.varint() : Clock.read(reader);
  let entries: Entry[] = [];
  while (!reader.done) {
    const flags = reader.byte();
    const kind = kindOf(flags);
    const actor = (lastActor = reader.byteStringLike(lastActor) as Actor);
    const n = reader.varint();
    const time = reader.varint();
    const expires = flags & HAS_EXPIRY ? reader.varint() : 0;
    entries = pushed(entries, { actor, n, time, kind, expires, body: reader.blob() });
  }
  return { entries, causalContext };
}

/** Returns null if the bytes are not a valid row. */
export function decodeStoredRecord(bytes: Uint8Array): StoredRecord | null {
  try {
    return readStoredRecord(new Reader(bytes));
  } catch {
    return null;
  }
}

/** A record as sent to another replica, with the causal context that it has on the sender. */
export interface SentRecord {
  readonly path: string;
  readonly entries: readonly Entry[];
  readonly causalContext: Clock | null;
  /**
   * The record has only some additions to a counter, at least one. The sender's clock is not its coverage: it says
   * nothing about dots outside its entries and its causal context.
   */
  readonly isPartial?: true;
  /** For a received partial record: the causal context that it has on the sender (`withChainContext`). */
  readonly causes?: Clock | null;
}

/**
 * Writes records in the compact wire format. Each actor appears once per message. Event numbers and timestamps are
 * deltas from the previous dot. A record with one dot takes about 10 bytes plus its path and payload. The offset of
 * each record is appended to `starts`.
 */
export function writeRecords(writer: Writer, records: readonly SentRecord[], starts?: number[]): void {
  const actors = new Map<Actor, number>();
  for (const { entries } of records) {
    for (const { actor } of entries) if (!actors.has(actor)) actors.set(actor, actors.size);
  }
  writer.varint(actors.size);
  for (const actor of actors.keys()) writer.byteString(actor);
  const lastN = new Array<number>(actors.size).fill(0);
  let lastTime = 0;
  for (const { path, entries, causalContext, isPartial } of records) {
    starts?.push(writer.length);
    writer.byteStringBlob(path);
    writer.varint(2 * entries.length + (causalContext === null ? 0 : 1));
    if (causalContext !== null) causalContext.write(writer);
    for (const entry of entries) {
      const actor = actors.get(entry.actor) as number;
      // One byte holds the flags and the index of any of the first 16 actors. Most messages have no more.
      writer.varint(8 * actor + (isPartial && entry.kind === 'live' ? PARTIAL : flagsOf(entry)));
      writer.zigzag(entry.n - (lastN[actor] as number));
      lastN[actor] = entry.n;
      if (entry.kind === 'omitted') continue;
      writer.zigzag(entry.time - lastTime);
      lastTime = entry.time;
      if (entry.expires !== 0) writer.varint(entry.expires);
      writer.blob(entry.body);
    }
  }
}

/**
 * Reads records up to the reader's end. Payloads are copied, so that they do not retain the message. Partial records
 * are `Malformed` unless `mayBePartial`.
 */
export function readRecords(reader: Reader, pathBytesMax: number, mayBePartial = false): SentRecord[] {
  const actors: { readonly actor: Actor; lastN: number }[] = [];
  for (let left = reader.varint(); left > 0; left--) actors.push({ actor: reader.byteString(8) as Actor, lastN: 0 });
  let lastTime = 0;
  const records: SentRecord[] = [];
  while (!reader.done) {
    const path = reader.byteStringBlob();
    refuseUnless(path.length <= pathBytesMax, RECORD);
    const head = reader.varint();
    const causalContext = head % 2 === 1 ? Clock.read(reader) : null;
    let entries: Entry[] = [];
    let isPartial = false;
    for (let left = Math.floor(head / 2); left > 0; left--) {
      const first = reader.varint();
      const flags = first % 8;
      const named = actors[(first - flags) / 8];
      refuseUnless(named !== undefined, RECORD);
      const { actor } = named;
      const isAddition = mayBePartial && flags === PARTIAL;
      isPartial ||= isAddition;
      const kind = isAddition ? 'live' : kindOf(flags);
      const n = named.lastN + reader.zigzag();
      named.lastN = n;
      let time = 0;
      let expires = 0;
      let body = NO_BYTES;
      if (kind !== 'omitted') {
        time = lastTime = lastTime + reader.zigzag();
        if (flags >= HAS_EXPIRY) expires = reader.varint();
        body = reader.blobCopy();
      }
      refuseUnless(n > 0 && n < NUMBERS_END && time >= 0 && time < NUMBERS_END, RECORD);
      entries = pushed(entries, { actor, n, time, kind, expires, body });
    }
    records.push(isPartial ? { path, entries, causalContext, isPartial } : { path, entries, causalContext });
  }
  return records;
}

/** Returns the `entries` whose dots are not among `others`. */
export function except(entries: readonly Entry[], others: readonly Dot[]): Entry[] {
  const names = new Set(others.map(({ actor, n }) => actor + n));
  return entries.filter(({ actor, n }) => !names.has(actor + n));
}
