/**
 * Verification reads the whole store and cross-checks its parts. It changes nothing.
 *
 * Disk corruption is silent. It is normally found by a read or by the background scrub (src/core/repair/guard.ts), which
 * takes hours on a large store and repairs automatically. Verification instead runs on demand, and reports what is
 * corrupt and what the consequences are. It checks the following:
 *
 * - Each record is readable, and its dots are in the clock and in the dot, tombstone and expiry indexes, as applicable.
 * - The hashes of all records add up to the stored fingerprint.
 * - Each index has as many entries as the records require. If not, each entry is looked up to find the missing record.
 * - Each record's causal context is contained in the union of all causal contexts, which the store keeps separately.
 * - A leaf's history and its refused writes match their checksums.
 *
 * Invariants: it reads a snapshot, so concurrent writes do not affect it. It works in short steps, and the caller may
 * pause between any two. Its memory is bounded (`FINDINGS_MAX`).
 *
 * Limitations: two kinds of corruption show up as a wrong fingerprint and nothing else. One is a value that was changed
 * into another valid value. A single replica cannot tell which record changed, but a repair with a peer can
 * (src/core/repair/record-repair.ts). The other is a record that vanished together with its index entries. Its dots are then
 * in the clock but in no record, which is also true of dots that were overwritten or garbage-collected.
 *
 * The letters that select an index, such as `g` and `x`, are those of src/core/sync/key-spaces.ts. A *wide* record has
 * at least `WIDE_DOTS` dots (crdts/records/records.ts).
 */
import { corruptionOf } from './corruption.ts';
import { hex } from '../protocol/terms.ts';
import { fromByteString } from '../../../crdts/encoding/bytes.ts';
import { type Clock, clockOf } from '../../../crdts/causality/clock.ts';
import { type Dot, formatDot } from '../../../crdts/causality/dot.ts';
import { DotIndex } from '../../../crdts/engine/dot-index.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { type Engine, keyOfNumber, numberOfKey, PATHS_END } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { type Entry, expiryOf, ofKind, type StoredRecord, TOMBSTONE } from '../../../crdts/records/record.ts';
import { dotOfKey, isWide, keyOfDot } from '../../../crdts/records/records.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../crdts/ordered/stored-map.ts';
import { FINGERPRINT_BYTES, Fingerprint, versionOf } from '../repair/fingerprint.ts';
import { COPY_NAME_KEY, IDENTITY_KEY } from '../cluster/identity.ts';
import { CHECKSUMMED_KEYS, readChecksummed } from '../sync/checksummed.ts';
import { KEY_SPACES, SPACES_KINDS } from '../sync/key-spaces.ts';
import type { VerifyFinding, VerifyProgress, VerifyReport } from './reports.ts';
import { placeOf } from './place.ts';
import { kindPrefix } from '../../../crdts/engine/key-layout.ts';

/** The kinds of finding and their meanings. The names are public API. */
export const MEANINGS = {
  'record-unreadable': 'the record cannot be decoded; its contents are lost on this node',
  'payload-unreadable': 'a value in the record cannot be decoded; it is lost on this node',
  'path-unreadable': "the record's path cannot be decoded; its contents are lost on this node",
  'record-missing': 'the dot index lists an event that the record lacks; all or part of the record is missing',
  'dot-unindexed': 'the dot index lacks this event, so it would not be sent to peers that need it',
  'dot-unseen': 'the clock is corrupt and lacks this event; peers resend the events that it lacks',
  'dot-unknown': 'the record holds an event that never existed; its contents are lost on this node',
  'dot-twice': 'the record holds the same event twice',
  'ghost-unindexed': 'the tombstone index lacks this tombstone, so it would never be garbage-collected',
  'ghost-stray': 'the tombstone index lists a tombstone that does not exist',
  'expiry-unindexed': 'the expiry index lacks this record, so on expiry it would be hidden but never removed',
  'expiry-stray': 'the expiry index lists a record that does not exist or has a different expiry',
  'empty-record': 'the record is empty and wastes space',
  'empty-unindexed': 'the record holds only a causal context and is not indexed as such, so it would never be removed',
  'residue-unaccounted':
    "the store does not track this record's causal context, so replicas that differ may appear equal",
  'floor-broken': "an actor's GC watermark does not start at its first event",
  'file-unreadable': 'the data file itself is corrupt; data after the corruption was not checked',
  'key-unknown': 'an entry is outside all known key spaces',
  'unsaved-unreadable':
    'a refused write, or an overwritten value that the leaf has not sent, is corrupt; the records are not affected',
  'fingerprint-differs':
    'the records do not match the stored fingerprint; a value has changed, or a record is missing along with its index entries',
  'directory-corrupt':
    'an entry of the directory of spaces is corrupt or missing, so members may not see that they differ',
  'holders-corrupt': 'a holder list or the settings of spaces are corrupt; peers resend them',
  'digest-differs': "the space's directory row does not match its copy, so members may not see that they differ",
  'copy-unreadable': "the clocks of the space's copy cannot be decoded, so it cannot be loaded",
  'copy-orphaned': 'a copy of a space has no directory row, so this node treats the space as absent',
} as const;

export type Wrong = keyof typeof MEANINGS;

export interface Finding {
  readonly what: Wrong;
  /** The record's path, the key of an unknown entry, or null for a finding about the whole store. */
  readonly path: Path | null;
  readonly dot?: Dot;
  /** Absent for the default space. */
  readonly space?: string | undefined;
  /** The entry of the directory of spaces that is wrong. */
  readonly storageKey?: Key;
}

export interface Verified {
  readonly records: number;
  /** The number of stored dots, including tombstones. */
  readonly dots: number;
  readonly ghosts: number;
  /** The total size of the records' paths and values. */
  readonly bytes: number;
  /** The computed fingerprint, and the stored one (null if none is stored). */
  readonly fingerprint: Uint8Array;
  readonly storedFingerprint: Uint8Array | null;
  /** The first `FINDINGS_MAX` findings. */
  readonly findings: readonly Finding[];
  readonly counts: Readonly<Partial<Record<Wrong, number>>>;
  /** The number of copies of spaces. The totals include them. Absent if the store has no spaces. */
  readonly spaces?: number;
}

export const NOTHING_VERIFIED: Verified = {
  ...{ records: 0, dots: 0, ghosts: 0, bytes: 0, findings: [], counts: {} },
  ...{ fingerprint: new Uint8Array(16), storedFingerprint: null },
};

/** The maximum number of findings listed individually. All are counted. */
export const FINDINGS_MAX = 1_000;
/** Records or index entries read per step: about 2 ms of work. */
const STEP = 256;

/** `refuseDamaged` is the storage method of that name, if the storage has it. */
type Verifiable = OrderedStore & { readonly refuseDamaged?: () => void };

const KEYS_END: Key = '\u0100';
const NO_COUNTS = { dots: 0, tombstones: 0, expiries: 0 };

/**
 * Verifies the snapshot `store`, which `engine` must also read. `hash` is `ReplicaOptions.hash`. Yields after each step
 * of about 2 ms and returns the findings.
 */
export function* verify(
  store: Verifiable,
  engine: Engine,
  hash: (bytes: Uint8Array) => Uint8Array,
): Generator<VerifyProgress, Verified> {
  return yield* new Verification(store, engine, hash).run();
}

/** Converts the findings into the public report. */
export function reportOf(verified: Verified): VerifyReport {
  const { records, dots, ghosts, bytes, fingerprint, storedFingerprint, findings, counts, spaces } = verified;
  return {
    isGood: findings.length === 0,
    ...{ records, dots, ghosts, bytes, counts },
    ...(spaces !== undefined && { spaces }),
    fingerprint: hex(fingerprint),
    storedFingerprint: storedFingerprint === null ? null : hex(storedFingerprint),
    findings: findings.map(({ what, path, dot, space, storageKey }) => ({
      what,
      ...(space !== undefined && { space }),
      ...(storageKey !== undefined && { bytes: hex(fromByteString(storageKey)) }),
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
  /** Gets the version of the stored fingerprint, once that has been read. */
  #sum: Fingerprint;
  readonly #findings: Finding[] = [];
  readonly #counts: Partial<Record<Wrong, number>> = {};
  #findingCount = 0;
  /** The union of the clock and all known per-record causal contexts. */
  readonly #causalContext: Clock;
  /** The numbers of the shared causal contexts already found to be within that union. */
  readonly #accounted = new Set<number>();
  /** The dots of the wide records, which would otherwise be read again for each of their index entries. */
  readonly #wide = new Map<Path, { readonly live: Clock; readonly tombstones: Clock }>();
  /** The number of entries that each index should have for the records read. */
  readonly #expected = { ...NO_COUNTS };
  #records = 0;
  #bytes = 0;
  #dots = 0;
  #tombstones = 0;
  #entries = 0;

  constructor(store: Verifiable, engine: Engine, hash: (bytes: Uint8Array) => Uint8Array) {
    this.#store = store;
    this.#engine = engine;
    this.#sum = new Fingerprint(hash, 1);
    this.#causalContext = engine.causalContext;
    this.#causalContext.addAll(engine.clock);
  }

  *run(): Generator<VerifyProgress, Verified> {
    let stored: Uint8Array | null = null;
    try {
      stored = yield* this.#readAll();
      // The file can be corrupt even if all records are present.
      this.#store.refuseDamaged?.();
    } catch (error) {
      // The scan cannot skip an unreadable page, and there is no record to name.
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

  /** Returns the stored fingerprint. */
  *#readAll(): Generator<VerifyProgress, Uint8Array | null> {
    const tagged = this.#store.get(kindPrefix('k'));
    this.#sum = this.#sum.zero(versionOf(tagged));
    yield* this.#readRecords();
    yield* this.#readIndex(
      () => new DotIndex(this.#store).range('', KEYS_END),
      this.#expected.dots,
      (key, path) => this.#checkDot(key, path),
    );
    yield* this.#readIndex(
      () => this.#keysOf('g'),
      this.#expected.tombstones,
      (key) => this.#checkTombstone(key),
    );
    yield* this.#readIndex(
      () => this.#keysOf('x'),
      this.#expected.expiries,
      (key) => this.#checkExpiry(key),
    );
    this.#checkWatermarks();
    yield* this.#checkUnsaved();
    yield* this.#findUnknown();
    const stored = tagged?.subarray(0, FINGERPRINT_BYTES) ?? null;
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

  #checkRecord(path: Path, row: StoredRecord | null): void {
    const corruption = corruptionOf(this.#engine, path, row);
    if (corruption !== null) this.#found(corruption, path);
    if (row === null) return;
    this.#sum.addRow(path, row);
    if (isWide(row))
      this.#wide.set(path, {
        live: clockOf(ofKind(row.entries, 'live')),
        tombstones: clockOf(ofKind(row.entries, TOMBSTONE)),
      });
    this.#bytes += path.length;
    if (corruption !== 'dot-twice') for (const entry of row.entries) this.#checkEntry(path, entry);
    const expires = expiryOf(row.entries);
    if (expires !== 0)
      this.#expect('expiries', kindPrefix('x') + keyOfNumber(expires) + path, 'expiry-unindexed', path);
    if (row.causalContext === null) return;
    if (row.entries.length === 0 && this.#store.get(kindPrefix('e') + path) === undefined)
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
    if (kind !== TOMBSTONE) return;
    this.#tombstones++;
    this.#expect('tombstones', kindPrefix('g') + keyOfDot(actor, n), 'ghost-unindexed', path, { actor, n });
  }

  #expect(index: keyof typeof NO_COUNTS, key: Key, otherwise: Wrong, path: Path, dot?: Dot): void {
    if (this.#store.get(key) === undefined) this.#found(otherwise, path, dot);
    else this.#expected[index]++;
  }

  *#checkUnsaved(): Generator<VerifyProgress> {
    let count = 0;
    for (const [, value] of this.#store.range(CHECKSUMMED_KEYS.start, CHECKSUMMED_KEYS.end)) {
      if (readChecksummed(value, () => true) === null) this.#found('unsaved-unreadable', null);
      if (++count % STEP === 0) yield this.#progress('records');
    }
  }

  // ---------------------------------------------------------------- indexes

  *#keysOf(letter: string): Generator<readonly [Key, null]> {
    const prefix = kindPrefix(letter);
    for (const [key] of this.#store.range(prefix, endOfKeys(prefix))) yield [key.slice(prefix.length), null];
  }

  /**
   * The index is known to contain the `expected` entries that records require. If it has no others, it is correct.
   * Otherwise each entry is checked. (No two records require the same entry, because an entry refers to one path.)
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
    let checkedCount = 0;
    for (const [key, value] of read()) {
      check(key, value);
      if (++checkedCount % STEP === 0) yield this.#progress('indexes');
    }
  }

  #checkDot(key: Key, path: Path): void {
    const dot = dotOfKey(key);
    const wide = this.#wide.get(path);
    if (wide !== undefined && (wide.live.has(dot.actor, dot.n) || wide.tombstones.has(dot.actor, dot.n))) return;
    // An unreadable record has already been reported.
    if (this.#engine.storedEntry(path, dot) === undefined) this.#found('record-missing', path, dot);
  }

  #checkTombstone(key: Key): void {
    const dot = dotOfKey(key);
    const path = this.#engine.pathOf(dot.actor, dot.n);
    if (path !== null && this.#wide.get(path)?.tombstones.has(dot.actor, dot.n)) return;
    const entry = path === null ? undefined : this.#engine.storedEntry(path, dot);
    if (entry !== null && entry?.kind !== TOMBSTONE) this.#found('ghost-stray', path, dot);
  }

  #checkExpiry(key: Key): void {
    const end = 1 + key.charCodeAt(0);
    const path = key.slice(end);
    const row = this.#engine.storedRecord(path);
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
    const { [IDENTITY_KEY.charAt(0)]: _, ...kinds } = KEY_SPACES;
    // src/core/spaces/verify.ts checks the keys of spaces.
    const known = Object.keys(kinds)
      .toSorted()
      .map((letter) => (SPACES_KINDS.includes(letter) ? letter : kindPrefix(letter)));
    let from: Key = '';
    for (const prefix of [...known, KEYS_END]) {
      for (const [key] of this.#store.range(from, prefix)) {
        if (key === IDENTITY_KEY || key === COPY_NAME_KEY) continue;
        this.#entries++;
        this.#found('key-unknown', key);
        if (this.#entries % STEP === 0) yield this.#progress('indexes');
      }
      if (prefix !== KEYS_END) from = endOfKeys(prefix);
    }
  }
}
