/**
 * Repairs values that are corrupt but still decode.
 *
 * A single replica cannot tell which record is affected. It sees only that the hashes of its records do not add up to
 * its fingerprint, the running sum that was updated as they were written. But the size of that error can verify a
 * repair. When the consistency guard (guard.ts) compares contents with a peer, it may find a dot for which the two hold
 * different payloads. The peer's payload is then a *candidate*. It is correct if using it would remove the error
 * exactly:
 *
 *     owed = running sum − sum over the records          the error in the sum when the corruption was found
 *     hash(theirs) − hash(mine) = owed                   128-bit proof that the peer's value was also written here
 *
 * ⚑ proof: no value is replaced without this proof, so a peer with a corrupt disk changes nothing here. Each candidate
 * is tested alone first, and then all of a peer's candidates together. Records with a time to live are not in the sum,
 * so their repair can never be proven.
 *
 * During the repair, peers resend events that this replica had seen but no longer holds. Such an event may have been
 * lost in the same incident, and then it explains part of `deficit`. Or it may have been replaced here by a write that the
 * peers have not seen, and then it explains nothing. The two cases look alike, so the proof is tried twice: with all
 * resent events subtracted from `deficit`, and with none. If a corrupt record changes in another way during the repair,
 * for example by an overwrite, no proof is possible and nothing is repaired.
 *
 * The state of a repair is stored beside the fingerprint until the repair ends. It must survive a restart, because
 * operators often restart a node that has a problem.
 */
import { Reader, Writer } from '../../../crdts/bytes.ts';
import { Clock } from '../../../crdts/clock.ts';
import { formatDot } from '../../../crdts/dot.ts';
import type { Engine } from '../../../crdts/engine.ts';
import type { Path } from '../../../crdts/path.ts';
import { type Entry, EMPTY_ROW, type Row, type SentRecord, without } from '../../../crdts/record.ts';
import { Fingerprint, FINGERPRINT_BYTES } from './fingerprint.ts';
import type { Link } from '../sync/link.ts';

interface Candidate {
  readonly path: Path;
  readonly mine: Entry;
  readonly theirs: Entry;
  /** How replacing `mine` with `theirs` would change the sum. */
  readonly change: Fingerprint;
}

/** Limits per peer. More differences than this indicate a failing disk. */
const CANDIDATES_MAX = 1_000;
const CANDIDATES_BYTES_MAX = 8 * 2 ** 20;

export class RecordRepair {
  readonly #engine: Engine;
  readonly #hash: (bytes: Uint8Array) => Uint8Array;
  /** The running sum minus the sum over the records. */
  readonly deficit: Fingerprint;
  /** The sum of the events in `known` that were not held and have since been resent. */
  readonly #returned: Fingerprint;
  /** The clock when the corruption was found. */
  readonly known: Clock;
  /** Candidates per peer, keyed by dot because a comparison may be repeated. */
  readonly #candidates = new Map<Link, Map<string, Candidate>>();
  #isReplacing = false;

  /** `deficit` must not be zero. Takes ownership of `deficit`, `known` and `returned`. */
  constructor(
    engine: Engine,
    hash: (bytes: Uint8Array) => Uint8Array,
    deficit: Fingerprint,
    known: Clock,
    returned = new Fingerprint(hash),
  ) {
    this.#engine = engine;
    this.#hash = hash;
    this.deficit = deficit;
    this.#returned = returned;
    this.known = known;
  }

  /** Decodes the output of `bytes`. Returns null if `stored` is malformed. */
  static restored(engine: Engine, hash: (bytes: Uint8Array) => Uint8Array, stored: Uint8Array): RecordRepair | null {
    try {
      const reader = new Reader(stored);
      const [deficit, returned] = [reader.bytes(FINGERPRINT_BYTES), reader.bytes(FINGERPRINT_BYTES)];
      const known = Clock.read(reader);
      return new RecordRepair(engine, hash, new Fingerprint(hash, deficit), known, new Fingerprint(hash, returned));
    } catch {
      return null;
    }
  }

  bytes(): Uint8Array {
    const writer = new Writer();
    writer.bytes(this.deficit.bytes());
    writer.bytes(this.#returned.bytes());
    this.known.write(writer);
    return writer.finish();
  }

  /** True once the whole difference is accounted for. */
  get isDone(): boolean {
    return this.deficit.isZero || this.deficit.equals(this.#returned.bytes());
  }

  /** Called when a record changes. Tracks resent events, which may be part of `deficit`. */
  changed(path: Path, before: Row, after: Row): void {
    if (this.#isReplacing) return;
    const come = without(after.entries, before.entries).filter(({ actor, n }) => this.known.has(actor, n));
    if (come.length > 0) this.#returned.add(this.#changeOf(path, EMPTY_ROW.entries, come));
  }

  /** Compares records from a self-consistent peer with the local ones. Returns the number of values repaired. */
  offered(link: Link, records: readonly SentRecord[]): number {
    const candidates = this.#candidates.get(link) ?? new Map<string, Candidate>();
    this.#candidates.set(link, candidates);
    let bytes = 0;
    for (const { mine, theirs } of candidates.values()) bytes += mine.body.length + theirs.body.length;
    for (const { path, entries } of records) {
      const held = new Map(this.#engine.read(path).entries.map((entry) => [entry.actor + entry.n, entry]));
      for (const theirs of entries) {
        const mine = held.get(theirs.actor + theirs.n);
        if (mine === undefined || !isOtherwise(mine, theirs) || candidates.size >= CANDIDATES_MAX) continue;
        const change = this.#changeOf(path, [mine], [theirs]);
        bytes += mine.body.length + theirs.body.length;
        if (change.isZero || bytes > CANDIDATES_BYTES_MAX) continue;
        // Copy the payload, because it is a view of a message that may be large.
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
    if (repaired.length > 0) this.deficit.clear();
    return repaired.length;
  }

  #provenOf(candidates: readonly Candidate[]): readonly Candidate[] {
    if (this.isDone) return [];
    const rest = new Fingerprint(this.#hash, this.deficit.bytes());
    rest.subtract(this.#returned);
    const isProof = (change: Fingerprint): boolean => [this.deficit, rest].some((sum) => change.equals(sum.bytes()));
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

/** Whether two live entries for the same event differ in content. */
const isOtherwise = (mine: Entry, theirs: Entry): boolean =>
  mine.kind === 'live' &&
  theirs.kind === 'live' &&
  (mine.time !== theirs.time ||
    mine.expires !== theirs.expires ||
    mine.body.length !== theirs.body.length ||
    mine.body.some((byte, i) => byte !== theirs.body[i]));
