/**
 * Repairs values that are corrupt but still decode.
 *
 * A single replica cannot tell which record is affected. It sees only that the hashes of its records do not add up to
 * its fingerprint, the running sum that was updated as they were written. But the size of that error can verify a
 * repair. When the consistency guard (guard.ts) compares contents with a peer, it may find a dot for which the two hold
 * different payloads. The peer's payload is then a *candidate* (candidates.ts). It is correct if using it would remove the error
 * exactly:
 *
 *     deficit = running sum − sum over the records       the error in the sum when the corruption was found
 *     hash(theirs) − hash(mine) = deficit                128-bit proof that the peer's value was also written here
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
import { Reader, Writer } from '../../../crdts/encoding/bytes.ts';
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Engine } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { type Entry, EMPTY_RECORD, type StoredRecord, without } from '../../../crdts/records/record.ts';
import { Fingerprint, FINGERPRINT_BYTES } from './fingerprint.ts';

export class RecordRepair {
  readonly #engine: Engine;
  /** The running sum minus the sum over the records. It keeps its version if the running sum gets another. */
  readonly deficit: Fingerprint;
  /** The sum of the events in `known` that were not held and have since been resent. */
  readonly returned: Fingerprint;
  /** The clock when the corruption was found. */
  readonly known: Clock;
  #isReplacing = false;

  /** `deficit` must not be zero. Takes ownership of `deficit`, `known` and `returned`. */
  constructor(engine: Engine, deficit: Fingerprint, known: Clock, returned = deficit.zero()) {
    this.#engine = engine;
    this.deficit = deficit;
    this.returned = returned;
    this.known = known;
  }

  /** Decodes the output of `bytes`. Returns null if `stored` is malformed. */
  static restored(engine: Engine, hash: (bytes: Uint8Array) => Uint8Array, stored: Uint8Array): RecordRepair | null {
    try {
      const reader = new Reader(stored);
      const [deficit, returned] = [reader.bytes(FINGERPRINT_BYTES), reader.bytes(FINGERPRINT_BYTES)];
      const known = Clock.read(reader);
      const version = reader.done ? 1 : 2;
      return new RecordRepair(
        engine,
        new Fingerprint(hash, version, deficit),
        known,
        new Fingerprint(hash, version, returned),
      );
    } catch {
      return null;
    }
  }

  bytes(): Uint8Array {
    const writer = new Writer();
    writer.bytes(this.deficit.bytes());
    writer.bytes(this.returned.bytes());
    this.known.write(writer);
    if (this.deficit.version > 1) writer.varint(this.deficit.version);
    return writer.finish();
  }

  /** True once the whole difference is accounted for. */
  get isDone(): boolean {
    return this.deficit.isZero || this.deficit.equals(this.returned.bytes());
  }

  /** Called when a record changes. Tracks resent events, which may be part of `deficit`. */
  changed(path: Path, before: StoredRecord, after: StoredRecord): void {
    if (this.#isReplacing) return;
    const come = without(after.entries, before.entries).filter(({ actor, n }) => this.known.has(actor, n));
    if (come.length > 0) this.returned.add(this.changeOf(path, EMPTY_RECORD.entries, come));
  }

  /** Call only with a proof. */
  replace(path: Path, mine: Entry, theirs: Entry): void {
    const { entries, causalContext } = this.#engine.read(path);
    const isMine = ({ actor, n }: Entry): boolean => actor === mine.actor && n === mine.n;
    this.#isReplacing = true;
    this.#engine.restore(path, { entries: entries.map((entry) => (isMine(entry) ? theirs : entry)), causalContext });
    this.#isReplacing = false;
  }

  /** Returns how the sum changes if `after` replaces `before`. */
  changeOf(path: Path, before: readonly Entry[], after: readonly Entry[]): Fingerprint {
    const change = this.deficit.zero();
    change.change(path, { entries: before, causalContext: null }, { entries: after, causalContext: null });
    return change;
  }
}
