/**
 * The guard: notices that events were lost, and heals it without ever removing anything.
 *
 * Where neither side has residue or an open round, equal clocks with unequal fingerprints can only mean lost events: bit
 * rot, a bug. Then, on each side:
 *
 *     alarm ──audit: read all records, sum them up──▶ the sum is not my running sum: I have lost events.
 *       │                                              My clock shrinks to what I hold, all links close, a new actor is
 *       │                                              taken, and peers send me again whatever else there is.
 *       └──▶ the sum is right: I am consistent in myself. Sums of 256 buckets of paths are compared with the peer's, and of
 *            buckets that differ each side copies to the other what it lacks.
 *
 * ⚑ never-remove: which side is wrong, the one that has a dot or the one that has not, cannot be known. A delete that comes
 * undone is seen and repeated; a lost record is not.
 *
 * No alarm tells of a record that vanished from the disk alone: the running sum, which is stored, has it still. So the same
 * audit goes on all the time, slowly: the *scrub*, from the moment the store is opened. It also holds the records against
 * the dot index, since ghosts and what has a time to live are not in the sum.
 *
 * A pass reads a page at a time, and keeps up with what is written behind it:
 *
 *     rows: a, b, c │ d, e, …     a write to b changes the pass's sum as it does the running one, a write to d neither now
 *                   at            nor later: it is summed up as it then is
 *
 * A record whose bytes make no sense, or that is not where the index says, may be found by anybody who reads. Reading it
 * throws, so that nobody takes it for one that was deleted; it counts as lost as soon as there is a peer to fetch it from.
 *
 * Damaged bytes that make sense, another text say, make the sum wrong, but nobody can tell which record it is; once contents are
 * compared with a peer, the sum itself can (record-repair.ts).
 * Weakness: what has a time to live is not in the sum.
 * Residue of an event that no member has, since whoever had it died before it told, never melts (`status` says `hasResidue`).
 * It is no reason not to compare: what such an event removed is removed at every member, with the record that tells of it.
 */
import type { Dot } from '../../crdts/dot.ts';
import { PATHS_END } from '../../crdts/engine.ts';
import { type Path, SYSTEM } from '../../crdts/path.ts';
import type { Row, SentRecord } from '../../crdts/record.ts';
import type { Core, Now } from '../sync/core.ts';
import { bucketOf, FINGERPRINT_BYTES, Fingerprint, PATH_BUCKETS } from './fingerprint.ts';
import type { Link } from '../sync/link.ts';
import type { Sender } from '../sync/sender.ts';

/** Records read in one tick of an audit or a copy: about 10 ms. */
const ROWS_A_TICK = 1_000;
/** Of a scrub: about 2 ms, or as much as these many bytes take. */
const SCRUB_ROWS = 200;
const SCRUB_BYTES = 256 * 1024;
/** Where more was written since the last page of a scrub, the next one waits: to put much that is new in order takes tens of milliseconds. */
const SCRUB_CHANGES_MAX = 1_000;
/** One page in so many is read all the same. */
const SCRUB_WAITS_MAX = 10;
/** Damaged records that are told one by one. */
const CORRUPT_MAX = 1_000;
const BUCKETS = PATH_BUCKETS;
/** Bytes of copied records in one message. */
const COPY_BYTES = 48 * 1024;

/** A reading of all records, then of the whole dot index. */
interface Pass {
  /** All paths before this one are summed up. */
  at: Path;
  /** Once that is all of them: dots up to this one have been looked for where the index says. */
  after: Dot | undefined;
  readonly sum: Fingerprint;
  /** Of an audit, which somebody waits for; a scrub has none. */
  readonly buckets: readonly Fingerprint[] | null;
}

interface PeerSums {
  /** null: not told yet. */
  readonly sums: Uint8Array | null;
  readonly isAnswerWanted: boolean;
}

interface Copying {
  readonly link: Link;
  readonly buckets: ReadonlySet<number>;
  at: Path;
}

export class Guard {
  readonly #core: Core;
  readonly #hash: (bytes: Uint8Array) => Uint8Array;
  readonly #running: () => Fingerprint;
  readonly #lost: (isRepair: boolean) => void;
  readonly #senderOf: (link: Link) => Sender;
  #pass: Pass | null = null;
  #scrubMs: number;
  /** Since the last page of a scrub, or the last time that it waited. */
  #changeCount = 0;
  #scrubWaits = 0;
  /** Records that somebody has found damaged. */
  readonly #corrupt = new Set<Path>();
  /** Links to tell the buckets to when the audit is done, and what they have told of theirs. */
  readonly #peers = new Map<Link, PeerSums>();
  readonly #copying: Copying[] = [];

  /** `lost`: called when events were lost here; `isRepair`: what is damaged was looked for, and an operator wants it healed. */
  constructor(
    core: Core,
    hash: (bytes: Uint8Array) => Uint8Array,
    running: () => Fingerprint,
    lost: (isRepair: boolean) => void,
    senderOf: (link: Link) => Sender,
    nowMs: number,
  ) {
    this.#core = core;
    this.#hash = hash;
    this.#running = running;
    this.#lost = lost;
    this.#senderOf = senderOf;
    this.#scrubMs = nowMs;
  }

  /** Something was found out, and is not done with. A scrub is no reason for anybody to wait. */
  get isBusy(): boolean {
    return (this.#pass !== null && this.#pass.buckets !== null) || this.#copying.length > 0;
  }

  /** The monotonic time at which `tick` has something to do. */
  nextMs({ monoMs }: Now): number {
    return this.isBusy || this.#canHeal() ? monoMs : this.#scrubMs;
  }

  /** Equal clocks, unequal fingerprints. */
  alarm(link: Link): void {
    if (this.#peers.has(link)) return;
    this.#core.count('guard: alarm');
    this.#core.log('error', 'replicas with equal clocks differ: events were lost here or there; checking', {
      node: link.info?.node,
    });
    this.#begin(link, { sums: null, isAnswerWanted: true });
  }

  /** The peer is consistent in itself, and these are its sums. */
  buckets(link: Link, sums: Uint8Array, isAnswer: boolean): void {
    this.#begin(link, { sums, isAnswerWanted: !isAnswer });
  }

  closed(link: Link): void {
    this.#peers.delete(link);
    for (let i = this.#copying.length - 1; i >= 0; i--) if (this.#copying[i]?.link === link) this.#copying.splice(i, 1);
  }

  /** In place of a scrub, which may have passed by before the damage was done. */
  #begin(link: Link, peer: PeerSums): void {
    this.#peers.set(link, peer);
    if ((this.#pass?.buckets ?? null) !== null) return;
    this.#pass = this.#newPass(Array.from({ length: BUCKETS }, () => new Fingerprint(this.#hash)));
  }

  #newPass(buckets: readonly Fingerprint[] | null): Pass {
    return { at: '', after: undefined, sum: new Fingerprint(this.#hash), buckets };
  }

  /** The record at `path` has changed, and with it the running sum, by so much. */
  changed(path: Path, difference: Fingerprint): void {
    this.#changeCount++;
    const pass = this.#pass;
    if (pass === null || path >= pass.at) return;
    pass.sum.add(difference);
    pass.buckets?.[this.#bucketOf(path)]?.add(difference);
  }

  #bucketOf(path: Path): number {
    return bucketOf(path, this.#hash);
  }

  /** Goes on with what is under way, a page at a time. */
  tick({ monoMs }: Now): void {
    if (this.heal()) return;
    const isTime = monoMs >= this.#scrubMs;
    if (isTime) this.#scrubMs = monoMs + this.#core.pace.scrubMs;
    const isScrubDue = isTime && !this.#putOffScrub();
    if (isScrubDue) this.#pass ??= this.#newPass(null);
    if (this.#pass !== null && (isScrubDue || this.#pass.buckets !== null)) this.#readSome(this.#pass);
    const copying = this.#copying[0];
    if (copying !== undefined && this.#senderOf(copying.link).hasRoom) this.#copySome(copying);
  }

  /** True: it would be in the way of those who write. */
  #putOffScrub(): boolean {
    const isMuchWritten = this.#changeCount > SCRUB_CHANGES_MAX;
    this.#changeCount = 0;
    this.#scrubWaits = isMuchWritten ? (this.#scrubWaits + 1) % SCRUB_WAITS_MAX : 0;
    return this.#scrubWaits > 0;
  }

  #readSome(pass: Pass): void {
    const isScrub = pass.buckets === null;
    const rowsMax = isScrub ? SCRUB_ROWS : ROWS_A_TICK;
    if (pass.at < PATHS_END) return this.#readRows(pass, rowsMax, isScrub ? SCRUB_BYTES : Number.POSITIVE_INFINITY);
    const page = this.#core.engine.indexed(rowsMax, pass.after);
    for (const held of page) this.#core.engine.rowOf(held);
    pass.after = page.at(-1);
    if (page.length < rowsMax) this.#finish(pass);
  }

  #readRows(pass: Pass, rowsMax: number, bytesMax: number): void {
    const { engine } = this.#core;
    let count = 0;
    let bytes = 0;
    let areIndexed = true;
    let isPageFull = false;
    for (const [path, row] of engine.storedRows(pass.at, PATHS_END)) {
      isPageFull = ++count > rowsMax || bytes > bytesMax || !areIndexed;
      if (isPageFull) break;
      pass.at = `${path}\x00`;
      if (row === null) {
        this.corrupt(path);
        continue;
      }
      pass.sum.addRow(path, row);
      pass.buckets?.[this.#bucketOf(path)]?.addRow(path, row);
      bytes += bytesOf(row);
      areIndexed = row.entries.every((entry) => engine.isIndexed(path, entry));
    }
    if (!areIndexed) return this.#recover();
    if (isPageFull) return;
    pass.at = PATHS_END;
    // Without what is damaged it cannot be right, and that waits for a peer.
    if (this.#corrupt.size > 0) this.#pass = null;
    else if (!pass.sum.equals(this.#running().bytes())) this.#recover();
  }

  #finish({ buckets }: Pass): void {
    this.#pass = null;
    this.#core.count('scrub: all records read');
    if (buckets !== null) this.#compare(buckets);
  }

  // ---------------------------------------------------------------- lost events

  /** The record at `path` cannot be read, or is not where the index says that it is. */
  corrupt(path: Path): void {
    if (this.#corrupt.has(path) || this.#corrupt.size >= CORRUPT_MAX) return;
    this.#corrupt.add(path);
    this.#core.count('guard: record damaged');
    this.#core.log('error', 'the disk has damaged a record; it is fetched again from the next peer that is connected', {
      path,
    });
  }

  /** What is damaged counts as lost, once somebody is there who may have it; true then. What this node says of itself it can write anew. */
  heal(): boolean {
    if (!this.#canHeal()) return false;
    this.#recover();
    return true;
  }

  /**
   * An operator has found damage, and wants it healed now. False when no member is connected: then nobody could send again
   * what is lost, and nothing is done.
   */
  repair(): boolean {
    const isMet = [...this.#core.links.values()].some((link) => link.isReady && link.info?.role === 'member');
    if (isMet) this.#recover(true);
    return isMet;
  }

  #canHeal(): boolean {
    if (this.#corrupt.size === 0) return false;
    for (const link of this.#core.links.values()) if (link.isReady) return true;
    for (const path of this.#corrupt) if (path.startsWith(SYSTEM)) return true;
    return false;
  }

  #recover(isRepair = false): void {
    this.#pass = null;
    this.#peers.clear();
    this.#corrupt.clear();
    this.#core.count('guard: events lost here');
    this.#core.log('error', 'events were lost from this store; fetching them again from the peers', {});
    this.#lost(isRepair);
  }

  // ---------------------------------------------------------------- comparing with a peer

  #compare(buckets: readonly Fingerprint[]): void {
    const sums = new Uint8Array(BUCKETS * FINGERPRINT_BYTES);
    buckets.forEach((bucket, i) => sums.set(bucket.bytes(), i * FINGERPRINT_BYTES));
    const { shard } = this.#core.engine;
    for (const [link, { sums: theirs, isAnswerWanted }] of this.#peers) {
      if (!link.isReady) continue;
      if (isAnswerWanted) link.say({ type: 'buckets', shard, sums, isAnswer: theirs !== null }, this.#core.batch());
      // Without the peer's sums this is done once more, when its answer brings them.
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
    for (const [path, row] of engine.rows(copying.at, PATHS_END)) {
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

const bytesOf = ({ entries }: Row): number => entries.reduce((sum, { body }) => sum + body.length + 32, 0);
