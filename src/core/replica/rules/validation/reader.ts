/**
 * What a write rule reads: the space that it validates, with the same handles as a store. A reader goes straight to the
 * replica, so it sees every batch that was accepted before, also in the same step. It cannot write.
 *
 * A permission is checked against the state *before* the batch, or a user could grant it to themselves in that batch. A
 * reference is checked against the state *after* it, because a parent and its child may arrive together.
 *
 * Rules run on the member's only thread, so all reads for one batch share a limit. A leaf also pays for them
 * (src/core/sync/validation/rewrite-budget.ts), which bounds the reads for many batches.
 */
import { HearsayError } from '../../../../../crdts/errors/error.ts';
import { Handles, type Host } from '../../../../../crdts/handles/handles.ts';
import type { Path } from '../../../../../crdts/encoding/path.ts';
import type { Entry } from '../../../../../crdts/records/record.ts';
import { SortedMap } from '../../../../../crdts/ordered/sorted-map.ts';
import { Ledger } from '../../../../../crdts/stocks/stock-ledger.ts';
import { unnumberedUser } from '../../../../../crdts/handles/interface-number.ts';

/** Records that the rules may read for one batch: 20 for each record of the largest batch. */
export const READS_MAX = 200_000;

export type PathEntries = readonly [Path, readonly Entry[]];

/** The records of a space, as its handles read them. */
export interface RecordSource extends Pick<Host<never>, 'entries' | 'scan'> {
  /** Yields the paths in a range that it may show differently than the replica has them. */
  overlaid?(start: Path, end: Path): Iterable<Path>;
  /** Returns a cached ledger. */
  ledgerOf?(map: Path): Ledger;
}

/** The indexes of collections in one space (src/app/collections/indexes/member-indexes.ts). */
export interface RuleIndexes {
  /** Called before the rules are asked about a batch. The indexes then describe all earlier batches. */
  prepare(): void;
}

/** What the readers of one batch share. */
export interface ValidationState {
  readonly indexes: RuleIndexes | undefined;
  readCount: number;
  /** Set if a rule needs an index that is being built. The batch is then postponed, whatever the rule answers. */
  awaitsIndex: boolean;
}

/** Nothing was written, and the write can be repeated. */
export const indexNotReady = (
  text = 'The write needs an index that this member is still building. Retry.',
): HearsayError =>
  new HearsayError('NotReady', text, {
    awaitsIndex: true,
  });

export const awaitsIndex = (error: unknown): boolean =>
  error instanceof HearsayError && error.facts['awaitsIndex'] === true;

/** Read-only handles of one space. They are valid while the rule runs. A write throws `NotPermitted`. */
export class SpaceReader extends Handles<never> {
  /** Internal. */
  readonly judging: ValidationState;
  readonly #source: RecordSource;
  readonly #createAfter: (() => SpaceReader) | undefined;
  #after: SpaceReader | undefined;
  readonly #createWithTrash: (() => SpaceReader) | undefined;
  #withTrash: SpaceReader | undefined;

  /** Internal. */
  constructor(
    records: RecordSource,
    nowMs: number,
    judging: ValidationState,
    after?: () => SpaceReader,
    withTrash?: () => SpaceReader,
  ) {
    super({ ...counted(records, judging), nowMs: () => nowMs, write: refuseWrite });
    this.judging = judging;
    this.#source = records;
    this.#createAfter = after;
    this.#createWithTrash = withTrash;
  }

  /** The space as it will be if the batch is accepted. The writer controls this, so do not read permissions from it. */
  get after(): SpaceReader {
    return (this.#after ??= this.#createAfter?.() ?? this);
  }

  /** Internal: the same state, as a restore of each deleted row would show it. */
  get withTrash(): SpaceReader {
    return (this.#withTrash ??= this.#createWithTrash?.() ?? this);
  }

  /** Internal: the same state, whose `after` lacks the batch too. */
  get withoutBatch(): SpaceReader {
    return new SpaceReader(
      this.#source,
      this.spaceHost.nowMs(),
      this.judging,
      undefined,
      () => this.withTrash.withoutBatch,
    );
  }

  /** Internal: for `hearsay/collections`. */
  get recordHost(): Host<never> {
    return this.spaceHost;
  }

  /** The former name, which `readRows` of 0.6.0 reads (interface-number.ts). The batch waits, because its writer is not at fault. */
  protected get records(): never {
    this.judging.awaitsIndex = true;
    throw unnumberedUser("A rule's reader");
  }

  /** Internal: counts work against `READS_MAX`, and throws beyond it. */
  countReads(count: number): void {
    countReads(this.judging, count);
  }

  /** Internal. A large delete that is still running may not have closed its generations yet. */
  ledgerOf(map: Path): Ledger {
    return this.#source.ledgerOf?.(map) ?? new Ledger(this.spaceHost, map);
  }

  /** Internal: see `RecordSource.overlaid`. */
  overlaid(start: Path, end: Path): Iterable<Path> {
    return this.#source.overlaid?.(start, end) ?? [];
  }
}

/** The records before and after a batch. */
export interface BatchRecords {
  readonly before: RecordSource;
  readonly after: RecordSource;
}

/** Returns the reader for one batch. The functions are called when a rule first needs their results. */
export function readerOf(
  stored: RecordSource,
  after: () => RecordSource,
  withTrash: () => BatchRecords,
  nowMs: number,
  judging: ValidationState,
): SpaceReader {
  const lifted = (): SpaceReader => {
    const records = withTrash();
    return new SpaceReader(records.before, nowMs, judging, () => new SpaceReader(records.after, nowMs, judging));
  };
  const createAfter = (): SpaceReader =>
    new SpaceReader(after(), nowMs, judging, undefined, () => reader.withTrash.after);
  const reader: SpaceReader = new SpaceReader(stored, nowMs, judging, createAfter, lifted);
  return reader;
}

function countReads(judging: ValidationState, count: number): void {
  judging.readCount += count;
  if (judging.readCount > READS_MAX)
    throw new RangeError(
      `The rules have read over ${READS_MAX} records for one batch. Read by id, or declare an index.`,
    );
}

function refuseWrite(): never {
  throw new HearsayError('NotPermitted', 'A write rule cannot write.');
}

function counted(source: RecordSource, judging: ValidationState): RecordSource {
  return {
    entries(path) {
      countReads(judging, 1);
      return source.entries(path);
    },
    *scan(start, end, reverse) {
      countReads(judging, 1);
      for (const record of source.scan(start, end, reverse)) {
        countReads(judging, 1);
        yield record;
      }
    },
  };
}

export function overlaid(base: RecordSource, records: Iterable<PathEntries>): RecordSource {
  const changed = new SortedMap<readonly Entry[]>();
  for (const [path, entries] of records) changed.put(path, entries);
  return {
    entries: (path) => changed.get(path) ?? base.entries(path),
    *overlaid(start, end) {
      yield* base.overlaid?.(start, end) ?? [];
      for (const [path] of changed.range(start, end)) yield path;
    },
    *scan(start, end, reverse = false) {
      const own = changed.range(start, end, { reverse });
      let next = own.next();
      for (const record of base.scan(start, end, reverse)) {
        const [path] = record;
        for (; next.done !== true && (reverse ? next.value[0] >= path : next.value[0] <= path); next = own.next())
          yield next.value;
        if (changed.get(path) === undefined) yield record;
      }
      for (; next.done !== true; next = own.next()) yield next.value;
    },
  };
}
