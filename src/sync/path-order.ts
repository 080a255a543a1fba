/**
 * The records of a leaf that holds some keys of many, in the order of their paths.
 *
 * A page that is opened anew lacks all that was ever written, and little of it lies under its prefixes. To look up each event would take a member more than a
 * second for each million; this takes what lies there. The same holds for what is still alive of all that the page has seen.
 *
 * Weakness: a record that has vanished from the disk without a trace is missed by who follows the index (`rowOf`), and not here. The scrub finds it
 * (src/repair/guard.ts).
 */
import { type Clock, dotCountOf } from '../../crdts/clock.ts';
import type { Engine } from '../../crdts/engine.ts';
import { endOfPrefix, type Path } from '../../crdts/path.ts';
import type { Row, SentRecord } from '../../crdts/record.ts';
import { sizeOf } from './sizes.ts';

/** So many records are counted to find out whether there are few: some 5 ms. Their names go into one message. */
const FEW_ROWS = 4_096;
/** To read a record that the leaf has takes as long as to look up some events. */
const DOTS_A_ROW = 4;

const ROWS_AT_ONCE = 64;

interface Frame {
  readonly records: readonly SentRecord[];
  readonly lookCount: number;
  readonly isOver: boolean;
}

export class PathOrder {
  readonly #engine: Engine;
  readonly #prefixes: readonly Path[];
  #prefix = 0;
  /** All paths before this one were read. */
  #at: Path = '';

  constructor(engine: Engine, prefixes: readonly Path[]) {
    this.#engine = engine;
    this.#prefixes = prefixes.toSorted();
  }

  /** Whether this takes less time than to look up all of `dots`. */
  isShorter(dots: Clock): boolean {
    return 2 * dotCountOf(dots) >= dotCountOf(this.#engine.clock) || this.isShort(dots);
  }

  /** Whether there are few records, beside so many dots. */
  isShort(dots: Clock): boolean {
    const most = Math.min(FEW_ROWS, dotCountOf(dots) / DOTS_A_ROW);
    if (most < 1) return false;
    const isFew = this.#take(most).length < most;
    this.#begin();
    return isFew;
  }

  #begin(): void {
    this.#prefix = 0;
    this.#at = '';
  }

  /** Whether the path is still to be read. */
  isAhead(path: Path): boolean {
    return path >= this.#at;
  }

  /** The next records for one frame that hold dots of `wanted`, as `recordOf` makes them; null: none is to be sent. `isOver`: those were all. */
  frame(
    looksMax: number,
    bytesMax: number,
    wanted: Clock,
    recordOf: (path: Path, row: Row) => SentRecord | null,
  ): Frame {
    const records: SentRecord[] = [];
    let bytes = 0;
    for (let lookCount = 0; lookCount < looksMax; ) {
      const rows = this.#take(ROWS_AT_ONCE);
      lookCount += ROWS_AT_ONCE;
      for (const [path, row] of rows) {
        const record = row.entries.some(({ actor, n }) => wanted.has(actor, n)) ? recordOf(path, row) : null;
        if (record === null) continue;
        bytes += sizeOf(record);
        if (bytes > bytesMax && records.length > 0) {
          this.#back(path);
          return { records, lookCount, isOver: false };
        }
        records.push(record);
      }
      if (rows.length === ROWS_AT_ONCE) continue;
      this.#begin();
      return { records, lookCount, isOver: true };
    }
    return { records, lookCount: looksMax, isOver: false };
  }

  /** Adds to `held` what the next records hold of `seen`. */
  addHeld(looksMax: number, seen: Clock, held: Clock): Omit<Frame, 'records'> {
    const rows = this.#take(looksMax);
    for (const [, { entries }] of rows) for (const { actor, n } of entries) if (seen.has(actor, n)) held.add(actor, n);
    return { lookCount: rows.length, isOver: rows.length < looksMax };
  }

  /** The next records, at most `limit`; fewer: that was all. */
  #take(limit: number): readonly (readonly [Path, Row])[] {
    const taken: (readonly [Path, Row])[] = [];
    for (; this.#prefix < this.#prefixes.length; this.#prefix++) {
      const prefix = this.#prefixes[this.#prefix] as Path;
      for (const row of this.#engine.rows(this.#at > prefix ? this.#at : prefix, endOfPrefix(prefix))) {
        if (taken.length >= limit) return taken;
        taken.push(row);
        this.#at = `${row[0]}\x00`;
      }
    }
    return taken;
  }

  /** That one was not sent, and comes again. */
  #back(path: Path): void {
    this.#at = path;
    this.#prefix = Math.max(
      0,
      this.#prefixes.findLastIndex((prefix) => prefix <= path),
    );
  }
}
