/**
 * Hashes of what a record holds, for restores.ts. A digest covers the path, the value and its expiry. It leaves out the
 * dot and the timestamp, which a restore changes.
 *
 * Digests are stored in the notes that members replicate (delete-notes.ts). If
 * their size or their input changes, including the labels below, the stored ones match nothing.
 */
import { toByteString, Writer } from '../../../../../crdts/encoding/bytes.ts';
import { documentsAt } from '../../../../../crdts/documents/chunk-path.ts';
import { isCorruptionError } from '../../../../../crdts/engine/engine.ts';
import { readStored } from '../../../../../crdts/errors/corruption.ts';
import { endOfName, type Path, typeOf } from '../../../../../crdts/encoding/path.ts';
import { type Entry, ofKind } from '../../../../../crdts/records/record.ts';
import { counterValue } from '../../../../../crdts/types/counter.ts';
import { byPrecedence, decodeValue, encodeValue } from '../../../../../crdts/types/register.ts';
import { descriptionIn } from '../../../protocol/files.ts';
import type { PathEntries } from './reader.ts';

/** A byte string of `DIGEST_BYTES`. */
export type Digest = string;

export const DIGEST_BYTES = 16;

/** A restored file gets a new `storedMs`. One that is further ahead would outdate later uploads, and is a change. */
const STORED_AHEAD_MS_MAX = 3_600_000;

export class Digests {
  readonly #hash: (bytes: Uint8Array) => Uint8Array;
  readonly #wallMs: () => number;
  readonly #writer = new Writer();

  constructor(hash: (bytes: Uint8Array) => Uint8Array, wallMs: () => number) {
    this.#hash = hash;
    this.#wallMs = wallMs;
  }

  /** `parts` are byte strings. */
  of(...parts: string[]): Digest {
    this.#writer.reset();
    for (const part of parts) this.#writer.byteStringBlob(part);
    return toByteString(this.#hash(this.#writer.finish()).subarray(0, DIGEST_BYTES));
  }

  /** For a live dot of anything but a counter. Throws `RecordDamaged`. */
  ofValue(path: Path, { body, expires }: Entry): Digest {
    return this.of(path, String(expires), toByteString(this.#withoutStoredMs(path, body)));
  }

  ofAmount(path: Path, amount: bigint): Digest {
    return this.of(path, String(amount));
  }

  /** Equal for records that read the same. Throws `RecordDamaged`. */
  ofState(records: readonly PathEntries[]): Digest {
    const digests = records.flatMap(([path, entries]) => readStored(path, () => this.#visibleIn(path, entries)));
    return this.of([...new Set(digests)].sort().join(''));
  }

  #visibleIn(path: Path, entries: readonly Entry[]): Digest[] {
    const live = ofKind(entries, 'live');
    if (live.length === 0) return [];
    if (typeOf(path) === 'counter') return [this.ofAmount(path, counterValue(entries))];
    const hasWinner = typeOf(path) === 'register' && documentsAt(path) === null;
    return (hasWinner ? live.toSorted(byPrecedence).slice(0, 1) : live).map((entry) => this.ofValue(path, entry));
  }

  #withoutStoredMs(path: Path, body: Uint8Array): Uint8Array {
    if (endOfName(path, 0) !== path.length - 1 || typeOf(path) !== 'register') return body;
    const value = readStored(path, () => decodeValue(body));
    const file = descriptionIn(value);
    if (file === undefined || file.storedMs > this.#wallMs() + STORED_AHEAD_MS_MAX) return body;
    return encodeValue({ ...(value as object), storedMs: 0 });
  }
}

/** Returns undefined if `read` meets a corrupt record. */
export function unlessDamaged<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (isCorruptionError(error)) return undefined;
    throw error;
  }
}
