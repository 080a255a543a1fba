/**
 * Verify: reads everything that a store holds, and holds its parts against each other. It changes nothing.
 *
 * A disk that rots does not say so. What it has spoilt is noticed by whoever reads it, or by the scrub (src/repair/guard.ts),
 * which takes hours for a large store and heals without asking. This says at once what is damaged, and what that means.
 *
 *     records ──▶ readable? its events seen by the clock, in the dot index, among the ghosts, in the expiry index?
 *        └─ sum of hashes ──▶ is it the fingerprint that is stored?
 *     indexes ──▶ as many entries as records have asked for? else each is looked up: which record has vanished?
 *     residue ──▶ is all that records are covered by in the union, from which it is known that there is residue?
 *
 * Always true: it reads a snapshot, so that it sees one state whatever is written meanwhile; it reads in short steps, and
 * whoever drives the generator may pause between any two; what it remembers is bounded (`FINDINGS_MAX`).
 *
 * Weakness: payload bytes that were changed into others that make sense show in the fingerprint alone, and nobody can tell
 * from one copy which record it is (a repair can, with a peer's: src/repair/record-repair.ts). Dots that are in the clock and held nowhere were replaced or forgotten, as far as a single
 * replica can tell; where their record has vanished with its index entries, the fingerprint shows it too.
 */
import { corruptionOf } from './corruption.ts';
import { hex } from '../protocol/terms.ts';
import { fromByteString } from '../../crdts/bytes.ts';
import type { Clock } from '../../crdts/clock.ts';
import { type Dot, formatDot } from '../../crdts/dot.ts';
import { DotIndex } from '../../crdts/dot-index.ts';
import { HearsayError } from '../../crdts/error.ts';
import { type Engine, keyOfNumber, numberOfKey, PATHS_END } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import { type Entry, expiryOf, type Row } from '../../crdts/record.ts';
import { dotOfKey, keyOfDot } from '../../crdts/records.ts';
import type { Key, OrderedStore } from '../../crdts/store.ts';
import { endOfKeys } from '../../crdts/stored-map.ts';
import { Fingerprint } from '../repair/fingerprint.ts';
import { IDENTITY_KEY } from '../cluster/identity.ts';
import { KEY_SPACES } from '../sync/key-spaces.ts';
import type { VerifyFinding, VerifyProgress, VerifyReport } from './reports.ts';
import { placeOf } from './place.ts';

/** What can be wrong, and what that means. The names are API. */
export const MEANINGS = {
  'record-unreadable': 'the bytes of this record make no sense: what it held is lost here',
  'payload-unreadable': 'a value in this record makes no sense: it is lost here',
  'path-unreadable': 'a record lies under a name that makes no sense: what it held is lost here',
  'record-missing':
    'the dot index names an event of this record that is not there: the record, or a part of it, has vanished',
  'dot-unindexed': 'the dot index does not name this event: peers that lack it would not be sent it',
  'dot-unseen':
    'the clock does not contain this event: it was damaged itself, and peers send again what it should contain',
  'dot-unknown': 'the record holds an event that never was one: what it held is lost here',
  'dot-twice': 'the record holds one event twice',
  'ghost-unindexed': 'this delete is not on the list of those to be forgotten: it would be remembered for good',
  'ghost-stray': 'the list of deletes to be forgotten names one that is not there',
  'expiry-unindexed': 'the time to live of this record is not on the list: it would be hidden, and never removed',
  'expiry-stray': 'the list of what expires names a record that is not there, or does not expire then',
  'empty-record': 'this record holds nothing at all: it takes up room',
  'empty-unindexed':
    'this record is kept for its residue alone, and is not on the list of those: it would stay for good',
  'residue-unaccounted':
    'this record is covered by events of which the store does not know that it has residue: replicas may seem equal that are not',
  'floor-broken': 'the floor of an actor does not begin at its first event',
  'file-unreadable': 'the file itself is damaged, below the records: what comes behind the damage was not looked at',
  'key-unknown': 'an entry belongs to no part of a store',
  'fingerprint-differs':
    'the records do not sum up to the fingerprint that was kept with them: a value has changed into another, or a record has vanished with all that refers to it',
} as const;

export type Wrong = keyof typeof MEANINGS;

export interface Finding {
  readonly what: Wrong;
  /** Of the record; of an unknown entry its key; null for what concerns the store as a whole. */
  readonly path: Path | null;
  readonly dot?: Dot;
}

export interface Verified {
  readonly records: number;
  /** Events held, live ones and deletes. */
  readonly dots: number;
  readonly ghosts: number;
  /** Of keys and values of records. */
  readonly bytes: number;
  /** The sum over the records, and what is stored; null: none is. */
  readonly fingerprint: Uint8Array;
  readonly storedFingerprint: Uint8Array | null;
  /** The first `FINDINGS_MAX`. */
  readonly findings: readonly Finding[];
  readonly counts: Readonly<Partial<Record<Wrong, number>>>;
}

/** Findings that are told one by one; all are counted. */
export const FINDINGS_MAX = 1_000;
/** Records, or entries, read in a step: about 2 ms. */
const STEP = 256;

/** `refuseDamaged`: as of a storage, where it has one. */
type Verifiable = OrderedStore & { readonly refuseDamaged?: () => void };

const KEYS_END: Key = '\u0100';
const NO_COUNTS = { dots: 0, ghosts: 0, expiries: 0 };

/**
 * Checks `store`, on which `engine` reads, both a snapshot. `hash` as of `ReplicaOptions`. Yields after each step of about
 * 2 ms, and returns what it found.
 */
export function* verify(
  store: Verifiable,
  engine: Engine,
  hash: (bytes: Uint8Array) => Uint8Array,
): Generator<VerifyProgress, Verified> {
  return yield* new Verification(store, engine, hash).run();
}

/** What was found, for people and programs. */
export function reportOf(verified: Verified): VerifyReport {
  const { records, dots, ghosts, bytes, fingerprint, storedFingerprint, findings, counts } = verified;
  return {
    isGood: findings.length === 0,
    ...{ records, dots, ghosts, bytes, counts },
    fingerprint: hex(fingerprint),
    storedFingerprint: storedFingerprint === null ? null : hex(storedFingerprint),
    findings: findings.map(({ what, path, dot }) => ({
      what,
      ...(path !== null && whereIs(path)),
      ...(dot !== undefined && { dot: formatDot(dot.actor, dot.n) }),
      means: MEANINGS[what],
    })),
  };
}

function whereIs(path: Path): Partial<VerifyFinding> {
  try {
    return placeOf(path);
  } catch {
    return { bytes: hex(fromByteString(path)) };
  }
}

class Verification {
  readonly #store: Verifiable;
  readonly #engine: Engine;
  readonly #space: (letter: string) => string;
  readonly #sum: Fingerprint;
  readonly #findings: Finding[] = [];
  readonly #counts: Partial<Record<Wrong, number>> = {};
  #findingCount = 0;
  /** All that residue is known of, and the clock. */
  readonly #causalContext: Clock;
  /** Numbers of shared residue that was found to lie within it. */
  readonly #accounted = new Set<number>();
  /** What the indexes hold for the records, where all is well. */
  readonly #expected = { ...NO_COUNTS };
  #records = 0;
  #bytes = 0;
  #dots = 0;
  #tombstones = 0;
  #entries = 0;

  constructor(store: Verifiable, engine: Engine, hash: (bytes: Uint8Array) => Uint8Array) {
    this.#store = store;
    this.#engine = engine;
    this.#space = (letter) => letter + String.fromCharCode(engine.shard >> 8, engine.shard & 0xff);
    this.#sum = new Fingerprint(hash);
    this.#causalContext = engine.causalContext;
    this.#causalContext.addAll(engine.clock);
  }

  *run(): Generator<VerifyProgress, Verified> {
    let stored: Uint8Array | null = null;
    try {
      stored = yield* this.#readAll();
      // All records may be there, and the file be damaged all the same.
      this.#store.refuseDamaged?.();
    } catch (error) {
      // There is no way around the page that cannot be read, and no record to name.
      if (!(error instanceof HearsayError) || error.code !== 'PageDamaged') throw error;
      this.#found('file-unreadable', null);
    }
    return {
      records: this.#records,
      dots: this.#dots,
      ghosts: this.#tombstones,
      bytes: this.#bytes,
      fingerprint: this.#sum.bytes(),
      storedFingerprint: stored,
      findings: this.#findings,
      counts: this.#counts,
    };
  }

  /** Returns the fingerprint that is stored. */
  *#readAll(): Generator<VerifyProgress, Uint8Array | null> {
    yield* this.#readRecords();
    yield* this.#readIndex(
      () => new DotIndex(this.#store, this.#space).range('', KEYS_END),
      this.#expected.dots,
      (key, path) => this.#checkDot(key, path),
    );
    yield* this.#readIndex(
      () => this.#keysOf('g'),
      this.#expected.ghosts,
      (key) => this.#checkTombstone(key),
    );
    yield* this.#readIndex(
      () => this.#keysOf('x'),
      this.#expected.expiries,
      (key) => this.#checkExpiry(key),
    );
    this.#checkWatermarks();
    yield* this.#findUnknown();
    const stored = this.#store.get(this.#space('k')) ?? null;
    if (!this.#sum.equals(stored ?? new Uint8Array(16))) this.#found('fingerprint-differs', null);
    return stored;
  }

  #found(what: Wrong, path: Path | null, dot?: Dot): void {
    this.#findingCount++;
    this.#counts[what] = (this.#counts[what] ?? 0) + 1;
    if (this.#findings.length < FINDINGS_MAX)
      this.#findings.push(dot === undefined ? { what, path } : { what, path, dot });
  }

  #progress(phase: VerifyProgress['phase']): VerifyProgress {
    return { phase, records: this.#records, entries: this.#entries, findings: this.#findingCount };
  }

  // ---------------------------------------------------------------- records

  *#readRecords(): Generator<VerifyProgress> {
    for (const [path, row] of this.#engine.storedRows('', PATHS_END)) {
      this.#records++;
      this.#checkRecord(path, row);
      if (this.#records % STEP === 0) yield this.#progress('records');
    }
  }

  #checkRecord(path: Path, row: Row | null): void {
    const corruption = corruptionOf(this.#engine, path, row);
    if (corruption !== null) this.#found(corruption, path);
    if (row === null) return;
    this.#sum.addRow(path, row);
    this.#bytes += path.length;
    if (corruption !== 'dot-twice') for (const entry of row.entries) this.#checkEntry(path, entry);
    const expires = expiryOf(row.entries);
    if (expires !== 0)
      this.#expect('expiries', this.#space('x') + keyOfNumber(expires) + path, 'expiry-unindexed', path);
    if (row.causalContext === null) return;
    if (row.entries.length === 0 && this.#store.get(this.#space('e') + path) === undefined)
      this.#found('empty-unindexed', path);
    if (typeof row.causalContext === 'number' && this.#accounted.has(row.causalContext)) return;
    const causalContext = this.#engine.ownCausalContextOf(row);
    if (causalContext !== null && !this.#causalContext.contains(causalContext))
      this.#found('residue-unaccounted', path);
    else if (typeof row.causalContext === 'number') this.#accounted.add(row.causalContext);
  }

  #checkEntry(path: Path, entry: Entry): void {
    const { actor, n, kind, body } = entry;
    this.#dots++;
    this.#bytes += body.length;
    const isSeen = this.#engine.clock.has(actor, n);
    const isIndexed = this.#engine.pathOf(actor, n) === path;
    if (isIndexed) this.#expected.dots++;
    if (isIndexed && !isSeen) this.#found('dot-unseen', path, { actor, n });
    if (isSeen && !isIndexed) this.#found('dot-unindexed', path, { actor, n });
    if (kind !== 'ghost') return;
    this.#tombstones++;
    this.#expect('ghosts', this.#space('g') + keyOfDot(actor, n), 'ghost-unindexed', path, { actor, n });
  }

  #expect(index: keyof typeof NO_COUNTS, key: Key, otherwise: Wrong, path: Path, dot?: Dot): void {
    if (this.#store.get(key) === undefined) this.#found(otherwise, path, dot);
    else this.#expected[index]++;
  }

  // ---------------------------------------------------------------- indexes

  *#keysOf(letter: string): Generator<readonly [Key, null]> {
    const space = this.#space(letter);
    for (const [key] of this.#store.range(space, endOfKeys(space))) yield [key.slice(space.length), null];
  }

  /**
   * Every entry that a record asked for is in the index. Where it has no others, all of them are right; else each is looked
   * at. (No two records ask for the same one: of an entry that is there, one path is the right one.)
   */
  *#readIndex<Value>(
    read: () => Iterable<readonly [Key, Value]>,
    expected: number,
    check: (key: Key, value: Value) => void,
  ): Generator<VerifyProgress> {
    let count = 0;
    for (const _ of read()) {
      count++;
      this.#entries++;
      if (count % (4 * STEP) === 0) yield this.#progress('indexes');
    }
    if (count === expected) return;
    let looked = 0;
    for (const [key, value] of read()) {
      check(key, value);
      if (++looked % STEP === 0) yield this.#progress('indexes');
    }
  }

  #checkDot(key: Key, path: Path): void {
    const dot = dotOfKey(key);
    const row = this.#engine.storedRow(path);
    // What cannot be read was told already.
    if (row !== null && entryOf(row, dot) === undefined) this.#found('record-missing', path, dot);
  }

  #checkTombstone(key: Key): void {
    const dot = dotOfKey(key);
    const path = this.#engine.pathOf(dot.actor, dot.n);
    const row = path === null ? undefined : this.#engine.storedRow(path);
    if (row !== null && entryOf(row, dot)?.kind !== 'ghost') this.#found('ghost-stray', path, dot);
  }

  #checkExpiry(key: Key): void {
    const end = 1 + key.charCodeAt(0);
    const path = key.slice(end);
    const row = this.#engine.storedRow(path);
    const expires = row === null ? null : expiryOf(row?.entries ?? []);
    if (expires !== null && expires !== numberOfKey(key.slice(0, end))) this.#found('expiry-stray', path);
  }

  // ---------------------------------------------------------------- the rest

  #checkWatermarks(): void {
    const { watermarks } = this.#engine;
    for (const actor of watermarks.actors()) {
      const [first, ...others] = watermarks.intervalsOf(actor);
      if (first?.from !== 1 || others.length > 0)
        this.#found('floor-broken', null, { actor, n: watermarks.max(actor) });
    }
  }

  *#findUnknown(): Generator<VerifyProgress> {
    const { [IDENTITY_KEY.charAt(0)]: _, ...ofShards } = KEY_SPACES;
    const known = Object.keys(ofShards).toSorted().map(this.#space);
    let from: Key = '';
    for (const space of [...known, KEYS_END]) {
      for (const [key] of this.#store.range(from, space)) {
        if (key === IDENTITY_KEY) continue;
        this.#entries++;
        this.#found('key-unknown', key);
        if (this.#entries % STEP === 0) yield this.#progress('indexes');
      }
      if (space !== KEYS_END) from = endOfKeys(space);
    }
  }
}

const entryOf = (row: Row | undefined, { actor, n }: Dot): Entry | undefined =>
  row?.entries.find((entry) => entry.actor === actor && entry.n === n);
