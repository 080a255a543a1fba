/**
 * The fingerprint is a checksum of a replica's data: the 128-bit sum of the hashes of all live dots (those that hold a
 * value), updated with every change. Two replicas with equal clocks and no per-record causal context must have equal
 * fingerprints. If they differ, events were lost through bit rot or a bug, and the consistency guard checks the records
 * (guard.ts).
 *
 * It is a sum and not an XOR. With XOR, a dot counted twice would vanish, and unrelated errors would cancel out more
 * easily.
 *
 * Records with a time to live are excluded, because replicas remove expired records at different times. Whether a
 * record has a time to live depends only on its live dots, so a record may enter or leave the sum whenever it changes.
 *
 * The fingerprint is stored, and compared with those of peers of other releases. So what `#hashDot` hashes, the layout
 * of `bytes` and the result of `bucketOf` must not change.
 */
import { fromByteString, isSameBytes, Writer } from '../../../crdts/encoding/bytes.ts';
import { EMPTY_RECORD, type Entry, expiryOf, type StoredRecord, without } from '../../../crdts/records/record.ts';
import type { LargeHashes } from './large-hashes.ts';

export const FINGERPRINT_BYTES = 16;

/** Paths are hashed into this many buckets, to locate the differences between two stores. */
export const PATH_BUCKETS = 256;

export const bucketOf = (path: string, hash: (bytes: Uint8Array) => Uint8Array): number =>
  hash(fromByteString(path))[0] as number;

/** A counter's payload fits. A large value must not stay in memory for the sake of its hash. */
const REMEMBERED_BYTES_MAX = 32;

const writer = new Writer();

/** Returns the entries that may count. `#sum` skips those that are not live. */
const counted = ({ entries }: StoredRecord): readonly Entry[] =>
  expiryOf(entries) === 0 ? entries : EMPTY_RECORD.entries;

/** Four 32-bit lanes, summed independently. This is as good as one 128-bit sum, and fast. */
export class Fingerprint {
  readonly #lanes = new Int32Array(4);
  readonly #hash: (bytes: Uint8Array) => Uint8Array;
  /** The dot that was hashed last. Each addition to a busy counter replaces that dot, and so needs one hash instead of two. */
  #lastEntry: Entry | undefined;
  #lastPath = '';
  readonly #lastHash = new Int32Array(4);

  constructor(hash: (bytes: Uint8Array) => Uint8Array, saved?: Uint8Array) {
    this.#hash = hash;
    if (saved?.length === FINGERPRINT_BYTES) {
      const view = new DataView(saved.buffer, saved.byteOffset);
      for (let i = 0; i < 4; i++) this.#lanes[i] = view.getUint32(4 * i);
    }
  }

  /** Updates the sum for a record that changed from `before` to `after`. `large` must see every change to the sum. */
  change(path: string, before: StoredRecord, after: StoredRecord, large?: LargeHashes): void {
    const gone = counted(before);
    const come = counted(after);
    for (const entry of without(gone, come)) this.#sum(path, entry, -1, large);
    for (const entry of without(come, gone)) this.#sum(path, entry, 1, large);
  }

  add(other: Fingerprint): void {
    for (let i = 0; i < 4; i++) this.#lanes[i] = (this.#lanes[i] as number) + (other.#lanes[i] as number);
  }

  subtract(other: Fingerprint): void {
    for (let i = 0; i < 4; i++) this.#lanes[i] = (this.#lanes[i] as number) - (other.#lanes[i] as number);
  }

  get isZero(): boolean {
    return this.#lanes.every((lane) => lane === 0);
  }

  clear(): void {
    for (let i = 0; i < 4; i++) this.#lanes[i] = 0;
  }

  addRow(path: string, row: StoredRecord): void {
    for (const entry of counted(row)) this.#sum(path, entry, 1);
  }

  #sum(path: string, entry: Entry, sign: 1 | -1, large?: LargeHashes): void {
    if (entry.kind !== 'live') return;
    const known = sign === -1 ? large?.take(path, entry) : undefined;
    if (known === undefined && !this.#isLastHashed(path, entry)) this.#hashDot(path, entry);
    if (sign === 1) large?.keep(path, entry, this.#lastHash);
    for (let i = 0; i < 4; i++)
      this.#lanes[i] = (this.#lanes[i] as number) + Math.imul(sign, known?.[i] ?? (this.#lastHash[i] as number));
  }

  #isLastHashed(path: string, { actor, n, time, body }: Entry): boolean {
    const last = this.#lastEntry;
    if (last === undefined || last.n !== n || last.time !== time) return false;
    return last.actor === actor && this.#lastPath === path && isSameBytes(last.body, body);
  }

  #hashDot(path: string, entry: Entry): void {
    const { actor, n, time, body } = entry;
    writer.reset().byteString(actor);
    writer.varint(n);
    writer.varint(time);
    writer.byteStringBlob(path);
    writer.bytes(body);
    const digest = this.#hash(writer.view());
    for (let i = 0; i < 4; i++) {
      this.#lastHash[i] =
        ((digest[4 * i] as number) << 24) |
        ((digest[4 * i + 1] as number) << 16) |
        ((digest[4 * i + 2] as number) << 8) |
        (digest[4 * i + 3] as number);
    }
    this.#lastPath = path;
    this.#lastEntry = body.length <= REMEMBERED_BYTES_MAX ? entry : undefined;
  }

  bytes(): Uint8Array {
    const bytes = new Uint8Array(FINGERPRINT_BYTES);
    for (let i = 0; i < FINGERPRINT_BYTES; i++) bytes[i] = (this.#lanes[i >> 2] as number) >>> (24 - 8 * (i & 3));
    return bytes;
  }

  equals(other: Uint8Array): boolean {
    return this.bytes().every((byte, i) => byte === other[i]);
  }
}
