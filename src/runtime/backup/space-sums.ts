/**
 * Tells which spaces have changed since an earlier backup, without listing them all.
 *
 * A space's name hashes to one of 16,384 *groups*, and a group's sum is the XOR of its directory rows' digests. An
 * incremental backup holds, whole, every space of each group whose sum differs from the earlier backup's. A restore
 * first removes the spaces of those groups. With 100,000 spaces, a changed space brings about six others with it.
 *
 * The store keeps nothing for this, so a rolled-back disk cannot hide a change.
 */
import { Reader, refuseUnless } from '../../../crdts/encoding/bytes.ts';
import { shardOf } from '../../core/cluster/placement.ts';
import { readHash, type RowDigest, writeHash } from '../../core/protocol/spaces.ts';
import { written } from '../../core/spaces/rows.ts';
import type { Hash } from '../../core/spaces/stored.ts';

/** Part of the file format. The encoded sums take at most 200 kB. */
const GROUPS = 16_384;

export class SpaceSums {
  readonly #sums = new BigUint64Array(GROUPS);
  readonly #hash: Hash;

  /** Throws `Malformed`. */
  constructor(hash: Hash, encoded = '') {
    this.#hash = hash;
    const reader = new Reader(Buffer.from(encoded, 'base64url'));
    for (let group = -1; !reader.done; ) {
      group += reader.varint() + 1;
      refuseUnless(group < GROUPS, 'a group of spaces');
      this.#sums[group] = readHash(reader);
    }
  }

  add({ name, digest }: RowDigest): void {
    (this.#sums[shardOf(name, GROUPS, this.#hash)] as bigint) ^= digest;
  }

  /** Whether the group of this space differs. */
  differsAt(name: string, other: SpaceSums): boolean {
    const group = shardOf(name, GROUPS, this.#hash);
    return this.#sums[group] !== other.#sums[group];
  }

  /** In base64url: for each sum that is not zero, the number of groups skipped, and the sum. */
  encode(): string {
    const bytes = written((writer) => {
      let next = 0;
      this.#sums.forEach((sum, group) => {
        if (sum === 0n) return;
        writer.varint(group - next);
        writeHash(writer, sum);
        next = group + 1;
      });
    });
    return Buffer.from(bytes).toString('base64url');
  }
}
