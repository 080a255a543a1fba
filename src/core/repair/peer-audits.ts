/**
 * A member's audits with its peers. An alarm makes both sides audit their records (guard.ts). If they are
 * self-consistent, they exchange the sums of 256 buckets of paths, and each copies its records in the differing buckets
 * to the other. A copy only adds dots.
 */
import { PATHS_END } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { SentRecord } from '../../../crdts/records/record.ts';
import type { Core } from '../sync/core.ts';
import type { Link } from '../sync/link.ts';
import type { Sender } from '../sync/sender.ts';
import { bucketOf, FINGERPRINT_BYTES, type Fingerprint, PATH_BUCKETS } from './fingerprint.ts';
import { type Audits, type BucketSums, bytesOf, type Guard, ROWS_A_TICK } from './guard.ts';

/** Bytes of copied records in one message. */
const COPY_BYTES = 48 * 1024;

interface PeerSums {
  /** Null until the peer has sent its sums. */
  readonly sums: Uint8Array | null;
  readonly isAnswerWanted: boolean;
}

interface Copying {
  readonly link: Link;
  readonly buckets: ReadonlySet<number>;
  at: Path;
}

export class PeerAudits implements Audits {
  readonly #core: Core;
  readonly #guard: Guard;
  readonly #hash: (bytes: Uint8Array) => Uint8Array;
  readonly #senderOf: (link: Link) => Sender;
  /** The links that get the bucket sums when the audit ends, with any sums that they have sent. */
  readonly #peers = new Map<Link, PeerSums>();
  readonly #copying: Copying[] = [];

  constructor(core: Core, guard: Guard, hash: (bytes: Uint8Array) => Uint8Array, senderOf: (link: Link) => Sender) {
    this.#core = core;
    this.#guard = guard;
    this.#hash = hash;
    this.#senderOf = senderOf;
  }

  get isCopying(): boolean {
    return this.#copying.length > 0;
  }

  /** Starts an audit. Called when a peer has an equal clock but a different fingerprint. */
  alarm(link: Link): void {
    if (this.#peers.has(link)) return;
    this.#core.count('guard: alarm');
    this.#core.log('error', 'equal clocks but different fingerprints; checking for lost events', {
      node: link.info?.node,
    });
    this.#begin(link, { sums: null, isAnswerWanted: true });
  }

  /** Handles the bucket sums of a peer that has passed its own audit. */
  buckets(link: Link, sums: Uint8Array, isAnswer: boolean): void {
    this.#begin(link, { sums, isAnswerWanted: !isAnswer });
  }

  #begin(link: Link, peer: PeerSums): void {
    this.#peers.set(link, peer);
    this.#guard.beginAudit();
  }

  newSums(like: Fingerprint): BucketSums {
    const sums = Array.from({ length: PATH_BUCKETS }, () => like.zero());
    return { at: (path) => sums[this.#bucketOf(path)] as Fingerprint, finish: () => this.#compare(sums) };
  }

  tick(): void {
    const copying = this.#copying[0];
    if (copying !== undefined && this.#senderOf(copying.link).hasRoom) this.#copySome(copying);
  }

  cancel(): void {
    this.#peers.clear();
  }

  closed(link: Link): void {
    this.#peers.delete(link);
    for (let i = this.#copying.length - 1; i >= 0; i--) if (this.#copying[i]?.link === link) this.#copying.splice(i, 1);
  }

  #bucketOf(path: Path): number {
    return bucketOf(path, this.#hash);
  }

  #compare(buckets: readonly Fingerprint[]): void {
    const sums = new Uint8Array(PATH_BUCKETS * FINGERPRINT_BYTES);
    buckets.forEach((bucket, i) => sums.set(bucket.bytes(), i * FINGERPRINT_BYTES));
    for (const [link, { sums: theirs, isAnswerWanted }] of this.#peers) {
      if (!link.isReady) continue;
      if (isAnswerWanted) link.send({ type: 'buckets', sums, isAnswer: theirs !== null }, this.#core.batch());
      // The comparison runs again when the peer's sums arrive.
      if (theirs === null) continue;
      const differing = buckets.flatMap((bucket, i) =>
        bucket.equals(theirs.subarray(i * FINGERPRINT_BYTES, (i + 1) * FINGERPRINT_BYTES)) ? [] : [i],
      );
      if (differing.length > 0) this.#copying.push({ link, buckets: new Set(differing), at: '' });
    }
    this.#peers.clear();
  }

  #copySome(copying: Copying): void {
    const { engine } = this.#core;
    const records: SentRecord[] = [];
    let count = 0;
    let bytes = 0;
    for (const [path, row] of engine.records(copying.at, PATHS_END)) {
      if (++count > ROWS_A_TICK || bytes > COPY_BYTES) break;
      copying.at = `${path}\x00`;
      if (!copying.buckets.has(this.#bucketOf(path)) || !copying.link.wants(path)) continue;
      records.push({ path, entries: row.entries, causalContext: null });
      bytes += path.length + bytesOf(row);
    }
    if (records.length > 0) this.#senderOf(copying.link).copy(records);
    if (count <= ROWS_A_TICK && bytes <= COPY_BYTES) this.#copying.shift();
  }
}
