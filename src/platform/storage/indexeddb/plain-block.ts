/**
 * A decompressed block (block.ts), ready for reads. Only every eighth key is made into a string. A search finds the
 * nearest of those, and goes on in the bytes.
 */
import { byteStringAt, Reader } from '../../../../crdts/encoding/bytes.ts';
import { firstIndex } from '../../../../crdts/ordered/search.ts';
import { KEY_BYTES_MAX, type Key } from '../../../../crdts/ordered/store.ts';
import { decompress } from '../../../core/protocol/compression.ts';
import type { Entry } from '../../../../crdts/ordered/overlay.ts';
import { type Block, headBytesOf, sharedLength } from './block.ts';

/** Fewer make a search faster, and decoding slower. */
const ENTRIES_A_SAMPLE = 8;

const keyBytes = new Uint8Array(KEY_BYTES_MAX);

export class PlainBlock {
  readonly #bytes: Uint8Array;
  /** The sampled keys, and where their entries end. */
  readonly #samples: Key[] = [];
  readonly #ends: number[] = [];

  constructor({ first, compressed, plainLength }: Block) {
    const bytes = (this.#bytes = decompress(compressed, plainLength));
    const headBytes = headBytesOf(first);
    const reader = new Reader(bytes);
    for (let count = 1, previousAt = 0, previousLength = 0; !reader.done; count++) {
      let keyLength = reader.varint();
      for (let left = reader.varint(); left > 0; left--) keyBytes[keyLength++] = reader.byte();
      const length = reader.varint();
      const { at } = reader;
      for (let i = Math.min(headBytes, length, previousLength) - 1; i >= 0; i--)
        bytes[at + i]! += bytes[previousAt + i]!;
      previousAt = at;
      previousLength = length;
      reader.at += length;
      if (count % ENTRIES_A_SAMPLE !== 0) continue;
      this.#samples.push(byteStringAt(keyBytes, 0, keyLength));
      this.#ends.push(reader.at);
    }
  }

  /** Returns a copy. A view would retain the whole block, and sending it to another tab would copy all of that. */
  get(key: Key): Uint8Array | undefined {
    const reader = new Reader(this.#bytes);
    if (!this.#seek(reader, key)) return undefined;
    reader.varint();
    skipBlob(reader);
    return reader.blobCopy();
  }

  /** Yields the entries with `start` <= key < `end`. The values are views. */
  *range(start: Key, end: Key): Generator<Entry, void> {
    const reader = new Reader(this.#bytes);
    this.#seek(reader, start);
    // `start` lies between the first key and its predecessor, so it has the prefix that those share.
    for (let key = start; !reader.done; ) {
      key = key.slice(0, reader.varint()) + reader.byteStringBlob();
      if (key >= end) return;
      yield [key, reader.blob()];
    }
  }

  /** Moves the reader to the first entry whose key is >= `key`. Returns true if they are equal. */
  #seek(reader: Reader, key: Key): boolean {
    const bytes = this.#bytes;
    const samples = this.#samples;
    const sample = firstIndex(samples.length, (i) => samples[i]! >= key) - 1;
    if (sample >= 0) reader.at = this.#ends[sample]!;
    // `matched` is the length of the prefix that `key` shares with the previous entry, which is smaller.
    for (let matched = sample < 0 ? 0 : sharedLength(samples[sample]!, key); !reader.done; skipBlob(reader)) {
      const entryAt = reader.at;
      const shared = reader.varint();
      const length = reader.varint();
      let { at } = reader;
      const end = (reader.at += length);
      // This key also has the byte that made the previous one smaller.
      if (shared > matched) continue;
      for (matched = shared; at < end && matched < key.length && bytes[at] === key.charCodeAt(matched); at++) matched++;
      if (matched === key.length || (at < end && bytes[at]! > key.charCodeAt(matched))) {
        reader.at = entryAt;
        return at === end;
      }
    }
    return false;
  }
}

function skipBlob(reader: Reader): void {
  const length = reader.varint();
  reader.at += length;
}
