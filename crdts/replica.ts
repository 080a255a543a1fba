/**
 * An in-memory replica without network, disk or timers, for using hearsay's data model on its own. Two replicas sync by
 * exchanging bytes over any channel that the app provides:
 *
 *     const changes = a.changesSince(b.clock);   // only what b lacks
 *     b.merge(changes);                          // b has everything that a had
 *
 * Merging is commutative, associative and idempotent. Changes may be sent twice, late, or through a third replica.
 *
 * Each delete leaves a tombstone of about 20 bytes, which stays until the app calls `forget`. A durable node
 * (src/core/replica) adds streams, pushes, and a membership table with which it drops tombstones automatically.
 */
import { fromByteString, Reader, refuseUnless, Writer } from './encoding/bytes.ts';
import { checkRecord } from './records/check.ts';
import { Clock } from './causality/clock.ts';
import { type Actor, formatActor } from './causality/dot.ts';
import { HearsayError } from './errors/error.ts';
import { Handles } from './handles/handles.ts';
import { PATH_BYTES_MAX } from './encoding/path.ts';
import { Positions } from './lists/positions.ts';
import { readRecords, type SentRecord, writeRecords } from './records/record.ts';
import { type Edit, Records } from './records/records.ts';
import { SortedMap } from './ordered/sorted-map.ts';
import { HybridTime } from './causality/timestamp.ts';

export interface ReplicaOptions {
  /** Must be new for every replica and every run: `actorFrom(crypto.getRandomValues(new Uint8Array(8)))`. */
  readonly actor: Actor;
  /** Returns the wall clock time in ms, like `Date.now`. */
  readonly nowMs: () => number;
}

/** The format version, which is the first byte of encoded changes. */
const FORMAT = 1;

/** An in-memory replica. Two replicas sync through `clock`, `changesSince` and `merge`, over any channel. */
export class Replica extends Handles<void> {
  readonly #records: Records;
  readonly #time: HybridTime;

  constructor({ actor, nowMs }: ReplicaOptions) {
    const mine = new Records(new SortedMap(), new SortedMap(), new SortedMap());
    const time = new HybridTime();
    mine.begin(actor);
    super({
      entries: (path) => mine.read(path).entries,
      *scan(start, end, reverse) {
        for (const [path, { entries }] of mine.records(start, end, reverse)) yield [path, entries];
      },
      write(edits: readonly Edit[]) {
        for (const edit of edits) mine.apply(edit, time.next(nowMs()));
      },
      nowMs,
      positions: new Positions(fromByteString(actor)),
      lists: mine.lists,
      stocks: { holder: formatActor(actor) },
    });
    this.#records = mine;
    this.#time = time;
  }

  /** The encoded set of events that this replica has seen. Send it to another replica to pass to `changesSince`. */
  get clock(): Uint8Array {
    const writer = new Writer();
    this.#records.clock.write(writer);
    return writer.finish();
  }

  /**
   * Returns the changes that a replica with `clock` lacks, encoded for its `merge`. Without a clock, returns
   * everything. Throws `Malformed` if the clock is invalid.
   */
  changesSince(clock?: Uint8Array): Uint8Array {
    const mine = this.#records;
    const theirs = clock === undefined ? new Clock() : Clock.read(new Reader(clock));
    const known = mine.clock.intersect(theirs);
    const missing = mine.clock.minus(theirs);
    const paths = new Set(mine.walk(missing.clone(), Infinity).map(({ path }) => path));
    const writer = new Writer();
    writer.byte(FORMAT);
    mine.clock.write(writer);
    known.write(writer);
    mine.watermarks.write(writer);
    // Dropped tombstones cannot convey their deletes, so send the list of dots still held instead.
    const isBelowWatermark = mine.watermarks.overlaps(missing);
    writer.byte(isBelowWatermark ? 1 : 0);
    if (isBelowWatermark) this.#heldIn(known).write(writer);
    writeRecords(
      writer,
      Array.from(paths, (path) => ({ path, entries: mine.read(path).entries, causalContext: null })),
    );
    return writer.finish();
  }

  #heldIn(scope: Clock): Clock {
    const held = new Clock();
    for (const { actor, n } of this.#records.walk(scope.clone(), Infinity)) held.add(actor, n);
    return held;
  }

  /**
   * Merges the result of another replica's `changesSince`. If it throws, nothing has changed.
   *
   * Throws `Malformed` if the bytes are not valid changes. Throws `ChangesOutOfOrder` if they were made for a clock
   * that this replica has not reached, or have been outdated by changes merged since. In that case, request them again
   * with the current clock.
   */
  merge(changes: Uint8Array): void {
    const mine = this.#records;
    const reader = new Reader(changes);
    refuseUnless(reader.byte() === FORMAT, 'changes');
    const advertised = Clock.read(reader);
    const known = Clock.read(reader);
    const watermarks = Clock.read(reader);
    const held = reader.byte() === 1 ? Clock.read(reader) : null;
    const records = readRecords(reader, PATH_BYTES_MAX);
    for (const record of records) checkRecord(record);
    if (!mine.clock.contains(known) || (held !== null && this.#isHeldOutside(advertised, known, records))) {
      throw new HearsayError('ChangesOutOfOrder', 'Changes are out of order. Retry with the current clock.');
    }
    for (const { entries } of records) for (const { time } of entries) this.#time.observe(time, this.spaceHost.nowMs());
    mine.merge(records, advertised);
    if (held !== null) mine.removeDead(known, held);
    mine.raiseWatermarks(watermarks);
  }

  /**
   * Returns true if this replica holds a dot that the sender has seen, but that is in neither `scope` nor `records`.
   */
  #isHeldOutside(advertised: Clock, scope: Clock, records: readonly SentRecord[]): boolean {
    const outside = advertised.intersect(this.#records.clock).minus(scope);
    for (const { entries } of records) for (const { actor, n } of entries) outside.remove(actor, n);
    return this.#records.walk(outside, 1).length > 0;
  }

  /**
   * Drops the tombstones of deletes that every replica has seen. `clocks` should hold the latest known clock of *every*
   * replica. A replica that was left out, or is restored from a backup, still converges, but its next sync is larger.
   * Counters keep their reset tombstones.
   */
  forget(clocks: readonly Uint8Array[]): void {
    const mine = this.#records;
    const all = clocks.map((clock) => Clock.read(new Reader(clock)));
    for (const path of mine.byPath(mine.tombstones(Infinity)).keys()) {
      const row = mine.read(path);
      const stable = new Clock();
      for (const { actor, n, body } of row.entries)
        if (body.length === 0 && all.every((clock) => clock.has(actor, n))) stable.add(actor, n);
      mine.dropTombstones(path, row, stable);
    }
  }
}
