/**
 * Mending: values that a disk has changed into others that make sense too.
 *
 * Which record it is, no single copy can tell: only that its records do not sum up to the running fingerprint any more, which was
 * kept as they were written. That sum says more than it seems. When the guard compares contents with a peer and the two hold one
 * dot with different payloads, then the difference of the hashes of the two either is exactly what the sum lacks, or it is not:
 *
 *     owed = running sum − sum over the records          by how much the sum is wrong since the damage was found
 *     h(theirs) − h(mine) = owed                         128 bits of proof that theirs is what was written here, too
 *
 * ⚑ proof: nothing is replaced without it, so a peer whose own disk is damaged changes nothing here. Several damaged values are
 * proven one by one if possible, else all that a peer holds differently together. What has a time to live is in no sum: no sum can
 * prove it, neither alone nor among others.
 *
 * What comes back from peers meanwhile may have been lost with it, and then takes its share off what is owed; or it had been
 * replaced here, and peers did not know. So the proof may be with all of that or without. Where other things happen to damaged
 * records meanwhile (they are overwritten, say), nothing can be proven any more, and nothing is done.
 *
 * All that is stored beside the fingerprint until it is done: a node is often started anew when something is wrong with it.
 */
import { Reader, Writer } from '../../crdts/bytes.ts';
import { Clock } from '../../crdts/clock.ts';
import { formatDot } from '../../crdts/dot.ts';
import type { Engine } from '../../crdts/engine.ts';
import type { Path } from '../../crdts/path.ts';
import { type Entry, EMPTY_ROW, type Row, type SentRecord } from '../../crdts/record.ts';
import { Fingerprint, FINGERPRINT_BYTES } from './fingerprint.ts';
import type { Link } from '../sync/link.ts';

interface Candidate {
  readonly path: Path;
  readonly mine: Entry;
  readonly theirs: Entry;
  /** By how much it would change the sum. */
  readonly change: Fingerprint;
}

/** Of one peer: more would be a disk that is no good any more. */
const CANDIDATES_MAX = 1_000;
const CANDIDATES_BYTES_MAX = 8 * 2 ** 20;

export class RecordRepair {
  readonly #engine: Engine;
  readonly #hash: (bytes: Uint8Array) => Uint8Array;
  /** What the sum over the records lacks. */
  readonly owed: Fingerprint;
  /** What was known then, was not held, and has come back since. */
  readonly #returned: Fingerprint;
  /** What had been seen when the damage was found. */
  readonly known: Clock;
  /** Of each peer, by dot: it may be asked to compare again and again. */
  readonly #candidates = new Map<Link, Map<string, Candidate>>();
  #isReplacing = false;

  /** `owed`: not zero. Takes it over, and the others. */
  constructor(
    engine: Engine,
    hash: (bytes: Uint8Array) => Uint8Array,
    owed: Fingerprint,
    known: Clock,
    returned = new Fingerprint(hash),
  ) {
    this.#engine = engine;
    this.#hash = hash;
    this.owed = owed;
    this.#returned = returned;
    this.known = known;
  }

  /** As it was when it was stored; null for what `bytes` did not write. */
  static restored(engine: Engine, hash: (bytes: Uint8Array) => Uint8Array, stored: Uint8Array): RecordRepair | null {
    try {
      const reader = new Reader(stored);
      const [owed, returned] = [reader.bytes(FINGERPRINT_BYTES), reader.bytes(FINGERPRINT_BYTES)];
      const known = Clock.read(reader);
      return new RecordRepair(engine, hash, new Fingerprint(hash, owed), known, new Fingerprint(hash, returned));
    } catch {
      return null;
    }
  }

  bytes(): Uint8Array {
    const writer = new Writer();
    writer.bytes(this.owed.bytes());
    writer.bytes(this.#returned.bytes());
    this.known.write(writer);
    return writer.finish();
  }

  /** Nothing is owed any more. */
  get isDone(): boolean {
    return this.owed.isZero || this.owed.equals(this.#returned.bytes());
  }

  /** A record changed. What was lost and comes back was part of what is owed. */
  changed(path: Path, before: Row, after: Row): void {
    if (this.#isReplacing) return;
    const come = after.entries.filter(
      (entry) => !before.entries.includes(entry) && this.known.has(entry.actor, entry.n),
    );
    if (come.length > 0) this.#returned.add(this.#changeOf(path, EMPTY_ROW.entries, come));
  }

  /** A peer that is consistent in itself holds these; returns how many values were mended. */
  offered(link: Link, records: readonly SentRecord[]): number {
    const candidates = this.#candidates.get(link) ?? new Map<string, Candidate>();
    this.#candidates.set(link, candidates);
    let bytes = 0;
    for (const { mine, theirs } of candidates.values()) bytes += mine.body.length + theirs.body.length;
    for (const { path, entries } of records) {
      const row = this.#engine.read(path);
      for (const theirs of entries) {
        const mine = row.entries.find(({ actor, n }) => actor === theirs.actor && n === theirs.n);
        if (mine === undefined || !isOtherwise(mine, theirs) || candidates.size >= CANDIDATES_MAX) continue;
        const change = this.#changeOf(path, [mine], [theirs]);
        bytes += mine.body.length + theirs.body.length;
        if (change.isZero || bytes > CANDIDATES_BYTES_MAX) continue;
        // A copy: it is a part of the message that brought it, which may be large.
        const kept = { ...theirs, body: theirs.body.slice() };
        candidates.set(formatDot(mine.actor, mine.n), { path, mine, theirs: kept, change });
      }
    }
    return this.#repairProven([...candidates.values()]);
  }

  closed(link: Link): void {
    this.#candidates.delete(link);
  }

  #repairProven(candidates: Candidate[]): number {
    const repaired = this.#provenOf(candidates);
    for (const candidate of repaired) this.#replace(candidate);
    if (repaired.length > 0) this.owed.clear();
    return repaired.length;
  }

  #provenOf(candidates: readonly Candidate[]): readonly Candidate[] {
    if (this.isDone) return [];
    const rest = new Fingerprint(this.#hash, this.owed.bytes());
    rest.subtract(this.#returned);
    const isProof = (change: Fingerprint): boolean => [this.owed, rest].some((sum) => change.equals(sum.bytes()));
    const proven = candidates.find(({ change }) => isProof(change));
    if (proven !== undefined) return [proven];
    const together = new Fingerprint(this.#hash);
    for (const { change } of candidates) together.add(change);
    return candidates.length > 1 && isProof(together) ? candidates : [];
  }

  #replace({ path, mine, theirs }: Candidate): void {
    const { entries, causalContext } = this.#engine.read(path);
    const isMine = ({ actor, n }: Entry): boolean => actor === mine.actor && n === mine.n;
    this.#isReplacing = true;
    this.#engine.restore(path, { entries: entries.map((entry) => (isMine(entry) ? theirs : entry)), causalContext });
    this.#isReplacing = false;
  }

  #changeOf(path: Path, before: readonly Entry[], after: readonly Entry[]): Fingerprint {
    const change = new Fingerprint(this.#hash);
    change.change(path, { entries: before, causalContext: null }, { entries: after, causalContext: null });
    return change;
  }
}

/** The same event, and not the same bytes. */
const isOtherwise = (mine: Entry, theirs: Entry): boolean =>
  mine.kind === 'live' &&
  theirs.kind === 'live' &&
  (mine.time !== theirs.time ||
    mine.expires !== theirs.expires ||
    mine.body.length !== theirs.body.length ||
    mine.body.some((byte, i) => byte !== theirs.body[i]));
