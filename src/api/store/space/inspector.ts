/**
 * `store.inspect()`: diagnostic queries on a running node or a read-only store. src/core/inspect computes the results, and
 * this file schedules the work. A query runs when no batch is open and returns once the data it read is durable. Long
 * queries yield to the event loop every few milliseconds.
 *
 * All results are plain data and may contain `Value`s.
 */
import { Engine } from '../../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import { NO_BYTES } from '../../../../crdts/records/record.ts';
import { endOfPrefix, type TypeName, typed } from '../../../../crdts/encoding/path.ts';
import type { Value } from '../../../../crdts/encoding/value.ts';
import type { OrderedStore } from '../../../../crdts/ordered/store.ts';
import type {
  BucketDigests,
  ClockAnswer,
  Comparison,
  Contents,
  Differences,
  DifferingRecord,
  ElementOptions,
  ElementPage,
  ExplainOptions,
  Explanation,
  FindOptions,
  Found,
  ListOptions,
  MissingFiles,
  Page,
  PageOptions,
  PendingDeletes,
  RecordDigests,
  ThingPage,
  TypedValue,
  VerifyEvent,
  VerifyProgress,
  VerifyReport,
  WholeOptions,
} from '../../../core/inspect/reports.ts';
import { clockReport } from '../../../core/inspect/clocks.ts';
import { compare } from '../../../core/inspect/comparison.ts';
import { contentsOf } from '../../../core/inspect/contents.ts';
import { differences } from '../../../core/inspect/differences.ts';
import { bucketDigests, recordDigests } from '../../../core/inspect/digests.ts';
import { explain } from '../../../core/inspect/explain.ts';
import { FINDABLE, find } from '../../../core/inspect/find.ts';
import { pending } from '../../../core/inspect/pending.ts';
import { listElements, listThings, thingsOf, wholeOf } from '../../../core/inspect/listing.ts';
import { LIMIT_DEFAULT, LIMIT_MAX, prefixOf, ValueBudget, VALUES_BYTES } from '../../../core/inspect/place.ts';
import { type Size, sizeOf } from '../../../core/inspect/size.ts';
import type { Subject } from '../../../core/inspect/subject.ts';
import { hasSpaces } from '../../../core/spaces/keys.ts';
import type { Snapshot } from '../../../platform/storage/contract.ts';
import { topology, type Topology } from '../../../core/inspect/topology.ts';
import { type Finding, reportOf, type Verified, verify } from '../../../core/inspect/verify.ts';
import { fromBase64Url, toBase64Url } from '../../../platform/system/base64.ts';
import type { findMissingFiles } from '../../../runtime/files/missing.ts';
import type { Quorum } from '../../../runtime/node/quorum.ts';
import { inTurns, nextTurn } from '../../../runtime/node/turns.ts';
import { PATH_BUCKETS } from '../../../core/repair/fingerprint.ts';
import { decodePosition, encodePosition } from '../../../core/replica/data/feed.ts';
import { refreshClock } from './fresh-clock.ts';
import {
  listStocks,
  type StockPage,
  type StockReport,
  stockReportOf,
  type StocksOptions,
} from '../../../core/inspect/stock/stocks.ts';

export interface InspectorHost {
  subject(): Subject;
  /** Absent for a read-only store. */
  readonly quorum?: Quorum;
  /** Runs `read` when no batch is open, and resolves once the data it read is durable. */
  batchClosed<Value>(read: () => Value): Promise<Value>;
  /** Returns a snapshot that includes all earlier writes. The caller must close it. */
  snapshot(): Promise<Snapshot>;
  /** Has members resend corrupt records. Throws `RepairNeedsPeer`, or `StorageReadOnly` for a read-only store. */
  repair(): void;
  /** Members only: repairs the findings in spaces. Returns why some cannot be repaired, or null. */
  repairSpaces?(findings: readonly Finding[], signal: AbortSignal | undefined): Promise<string | null>;
  /** Absent in a page. It is called only on a member. */
  readonly findMissingFiles?: typeof findMissingFiles;
  /** True if some value is known to be corrupt and no member has supplied the correct one yet. */
  isDoubtful(): boolean;
  /** Resolves when this node and every connected member have each other's data. Throws `Timeout`. */
  synced(options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined }): Promise<void>;
  /** See `ReplicaCore.poll`. Absent for a read-only store. */
  poll?(about: 'clocks' | 'suspects'): () => boolean;
}

export interface SlowOptions {
  readonly signal?: AbortSignal | undefined;
}

export interface ContentsOptions {
  readonly fields?: readonly string[] | undefined;
  readonly type?: TypeName | undefined;
  /** The maximum number of records to count, at least 1. Default: 1,000. */
  readonly limit?: number | undefined;
}

const CONTENTS_MAX_DEFAULT = 1_000;

export interface VerifyOptions extends SlowOptions {
  /** Fetches corrupt records from members, then verifies again. Default: false. */
  readonly repair?: boolean | undefined;
}

/** Records or dots to process before yielding: about 10 ms of work. */
const PART_MAX = 200;
/** How long to read before yielding. */
const SLICE_MS = 5;
/** The interval between progress events. */
const PROGRESS_MS = 100;
/** How long to wait for a repair. The report lists whatever is still missing after that. */
const REPAIR_MS = 60_000;
/** How long to wait for the contents of files that other members may be sending. */
const CONTENTS_MS = 5_000;
const DOUBT_POLL_MS = 50;
/** How long a report waits for the answers of the members at quiet links, and how often it looks. */
const POLL_MS = { most: 1_000, step: 5 } as const;
const BELOW_RECORDS =
  'the data file itself is corrupt and cannot be repaired in place; start the node with an empty directory to fetch everything from members';
const IN_DOUBT =
  'a value is corrupt and no member has supplied the correct one; compare with a healthy member (hearsay diff --deep)';

const inDoubt = (report: VerifyReport): VerifyReport => ({ ...report, isGood: false, notRepaired: IN_DOUBT });

/**
 * Diagnostic queries on a store. Methods can throw `InvalidOption` and `StorageClosed`. Paged methods throw
 * `InvalidCursor` if `after` is not a valid `next` cursor.
 */
export class Inspector {
  readonly #host: InspectorHost;

  /** Internal: use `Store.inspect`. */
  constructor(host: InspectorHost) {
    this.#host = host;
  }

  /**
   * Explains the value under `key`. For each record, lists every dot with its writer and time, which dot wins and why,
   * and which members have it. Throws `PathTooLong`, `InvalidValue`, `RecordDamaged`.
   */
  async explain(key: string, options: ExplainOptions = {}): Promise<Explanation> {
    checkPage(options);
    return this.#polled('clocks', () =>
      this.#inParts(options, (part, budget) => explain(this.#host.subject(), key, { ...options, ...part }, budget)),
    );
  }

  /** In a large cluster, most members are heard only every 25 s. A report about them asks them first. */
  async #polled<Report>(about: 'clocks' | 'suspects', report: () => Report | Promise<Report>): Promise<Report> {
    const haveAnswered = this.#host.poll?.(about) ?? (() => true);
    for (const endMs = performance.now() + POLL_MS.most; !haveAnswered() && performance.now() < endMs; )
      await new Promise((resolve) => setTimeout(resolve, POLL_MS.step));
    return report();
  }

  /** Lists the members that each connected member cannot reach. The list is empty on a leaf. */
  async topology(): Promise<Topology> {
    return this.#polled('suspects', () => topology(this.#host.subject()));
  }

  /** Lists the tombstones of deletes and resets, and what each is waiting for before it can be garbage-collected. */
  async pending(options: PageOptions = {}): Promise<PendingDeletes> {
    checkPage(options);
    return this.#host.batchClosed(() => pending(this.#host.subject(), options));
  }

  /**
   * Reports the events that this store has seen, by actor and node. For the first page, a connected leaf waits up to 3 s
   * for its members to bring its clock up to date.
   */
  async clock(options: PageOptions = {}): Promise<ClockAnswer> {
    checkPage(options);
    if (options.after === undefined) await this.#refreshClock();
    return this.#host.batchClosed(() => {
      const subject = this.#host.subject();
      const clock = toBase64Url(encodePosition(subject.engine.clock));
      return { clock, ...clockReport(subject, options) };
    });
  }

  async #refreshClock(): Promise<void> {
    const { quorum } = this.#host;
    if (quorum !== undefined) await refreshClock(this.#host.subject(), quorum);
  }

  /**
   * Lists the records and deletes that this store has seen and that `clock` does not cover. The cost is proportional to
   * the difference. Throws `InvalidClock`, `RecordDamaged`.
   */
  async differences(clock: string, options: PageOptions = {}): Promise<Differences> {
    checkPage(options);
    const theirs = decodePosition(fromBase64Url(clock) ?? NO_BYTES);
    const page = await this.#inParts(options, (part, budget) =>
      differences(this.#host.subject(), theirs, part, budget),
    );
    return { ...page, items: joined(page.items) };
  }

  /**
   * Lists what the member `from` has and the member `to` lacks, by the clocks that they last reported to this store.
   * Both are node ids. Throws `MemberUnknown`, `RecordDamaged`.
   */
  async compare(from: string, to: string, options: PageOptions = {}): Promise<Comparison> {
    checkPage(options);
    const page = await this.#polled('clocks', () =>
      this.#inParts(options, (part, budget) => compare(this.#host.subject(), { from, to }, part, budget)),
    );
    return { ...page, items: joined(page.items) };
  }

  /**
   * Scans the whole store and returns a digest for each of 256 buckets. Use it to compare stores whose clocks are
   * equal. On a leaf, it first waits like `clock`. Throws `RecordDamaged`.
   */
  async digests({ signal }: SlowOptions = {}): Promise<BucketDigests> {
    await this.#refreshClock();
    return this.#slowly(bucketDigests(this.#host.subject()), signal);
  }

  /** Returns a digest of each record in the given buckets (0–255). */
  async recordDigests(
    buckets: readonly number[],
    { signal, ...options }: PageOptions & SlowOptions = {},
  ): Promise<RecordDigests> {
    checkPage(options);
    const isFine = buckets.every((bucket) => Number.isInteger(bucket) && bucket >= 0 && bucket < PATH_BUCKETS);
    if (!isFine) throw invalidOption('buckets', `integers from 0 to ${PATH_BUCKETS - 1}`);
    return this.#slowly(recordDigests(this.#host.subject(), new Set(buckets), options), signal);
  }

  /**
   * Finds records that have conflicts, are large or expire soon. Each page scans a limited number of records, so an
   * empty page can still have a `next` cursor.
   */
  async find({ signal, ...options }: FindOptions & SlowOptions): Promise<Found> {
    checkPage(options);
    if (!FINDABLE.includes(options.what)) throw invalidOption('what', `one of ${FINDABLE.join(', ')}`);
    return this.#slowly(find(this.#host.subject(), options), signal);
  }

  /**
   * Lists the stocks with their shares and overdrafts. It reads all records under the prefix until the page is full.
   * Throws `RecordDamaged`.
   */
  async stocks({ signal, ...options }: StocksOptions & SlowOptions = {}): Promise<StockPage> {
    checkPage(options);
    return this.#slowly(listStocks(this.#host.subject(), options), signal);
  }

  /** Returns one stock with its shares, or undefined if there is none. Throws `PathTooLong`, `RecordDamaged`. */
  async stock(key: string, { fields = [] }: Pick<WholeOptions, 'fields'> = {}): Promise<StockReport | undefined> {
    const map = typed(prefixOf(key, fields), 'map');
    return this.#host.batchClosed(() => stockReportOf(this.#host.subject(), map) ?? undefined);
  }

  /** Counts the keys and bytes under the prefixes, as a quota does. Default: all keys. It reads all of them. */
  size({
    prefixes = [''],
    signal,
  }: { readonly prefixes?: readonly string[] | undefined } & SlowOptions = {}): Promise<Size> {
    return this.#slowly(sizeOf(this.#host.subject(), prefixes), signal);
  }

  /**
   * Lists a page of keys or map fields, with one item per type under each name. Like a handle, it can return data that
   * is not yet durable. Throws `PathTooLong`, `InvalidValue`, `RecordDamaged`, or the signal's reason.
   */
  list({ signal, ...options }: ListOptions & SlowOptions = {}): Promise<ThingPage> {
    return inTurns(listThings(this.#host.subject(), options), signal);
  }

  /** Lists a page of a set's elements. Durability and errors are as for `list`. */
  elements(key: string, { signal, ...options }: ElementOptions & SlowOptions): Promise<ElementPage> {
    return inTurns(listElements(this.#host.subject(), key, options), signal);
  }

  /** Returns the values under a key or field, one item per type. Durability and errors are as for `list`. */
  things(
    key: string,
    { signal, fields = [] }: Pick<WholeOptions, 'fields'> & SlowOptions = {},
  ): Promise<readonly TypedValue[]> {
    return inTurns(thingsOf(this.#host.subject(), key, fields), signal);
  }

  /**
   * Returns a whole set or map as one value, or undefined if it is too large for one response. Durability and errors
   * are as for `list`.
   */
  whole(key: string, { signal, ...options }: WholeOptions & SlowOptions): Promise<Value | undefined> {
    return inTurns(wholeOf(this.#host.subject(), key, options), signal);
  }

  /** Counts the records under a key, up to `limit`, and estimates their size. Set `type` to count only one type. */
  contents(key: string, { fields = [], type, limit = CONTENTS_MAX_DEFAULT }: ContentsOptions = {}): Contents {
    const prefix = prefixOf(key, fields);
    const whole = type === undefined ? prefix : typed(prefix, type);
    return contentsOf(this.#host.subject().engine, whole, endOfPrefix(whole), limit);
  }

  /**
   * Checks all stored data for consistency. Yields progress events, then a report of any corruption and its
   * consequences. On a member, the report also names the files whose contents are missing.
   *
   * With `repair`, a corrupt store fetches the lost data from members and yields a second report. Nothing else changes
   * on any node. Verification takes minutes for millions of records, and the store stays available meanwhile.
   */
  async *verify({ repair = false, signal }: VerifyOptions = {}): AsyncGenerator<VerifyEvent, void> {
    const found = yield* this.#verifyOnce(signal);
    const report = reportOf(found);
    // A value can be wrong even if the records and the fingerprint are consistent with each other.
    const isDoubtful = this.#host.isDoubtful();
    if (!repair || (report.isGood && !isDoubtful))
      return yield { event: 'report', data: isDoubtful ? inDoubt(report) : yield* this.#withFiles(report, signal) };
    const notRepaired = 'file-unreadable' in report.counts ? BELOW_RECORDS : await this.#repairAll(found, signal);
    if (notRepaired !== null) return yield { event: 'report', data: { ...report, notRepaired } };
    yield { event: 'repaired', data: report };
    const after = reportOf(yield* this.#verifyOnce(signal));
    yield { event: 'report', data: this.#host.isDoubtful() ? inDoubt(after) : yield* this.#withFiles(after, signal) };
  }

  /** Adds the files whose contents neither this member nor a connected one has. */
  async *#withFiles(report: VerifyReport, signal: AbortSignal | undefined): AsyncGenerator<VerifyEvent, VerifyReport> {
    if (!report.isGood || this.#host.subject().identity.self.role !== 'member') return report;
    let missingFiles = yield* this.#findMissingFiles(report, signal);
    if (missingFiles?.count && this.#host.quorum !== undefined) {
      // A description may arrive before its contents.
      await this.#host.synced({ timeoutMs: CONTENTS_MS, signal }).catch(() => signal?.throwIfAborted());
      missingFiles = yield* this.#findMissingFiles(report, signal);
    }
    return missingFiles?.count ? { ...report, missingFiles } : report;
  }

  async *#findMissingFiles(
    { records }: VerifyReport,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<VerifyEvent, MissingFiles | undefined> {
    const find = this.#host.findMissingFiles;
    if (find === undefined) return undefined;
    const snapshot = await this.#host.snapshot();
    try {
      const { hash, nowMs } = this.#host.subject();
      const { StoredSpaces } = hasSpaces(snapshot) ? await import('../../../core/spaces/stored.ts') : {};
      const spaces = StoredSpaces && new StoredSpaces(snapshot, hash);
      function* copies(): Generator<readonly [string | undefined, OrderedStore]> {
        yield [undefined, snapshot];
        if (spaces === undefined) return;
        for (const { name, copy, isDeleted } of spaces.rows.all()) if (!isDeleted) yield [name, spaces.copy(copy)];
      }
      const progress = { phase: 'indexes', records, entries: 0, findings: 0 } as const;
      return yield* withProgress(find(copies(), nowMs, progress), signal);
    } finally {
      snapshot.close();
    }
  }

  async *#verifyOnce(signal: AbortSignal | undefined): AsyncGenerator<VerifyEvent, Verified> {
    const snapshot = await this.#host.snapshot();
    try {
      const { hash } = this.#host.subject();
      const found = yield* withProgress(verify(snapshot, new Engine(snapshot), hash), signal);
      if ('file-unreadable' in found.counts || !hasSpaces(snapshot)) return found;
      const [{ verifySpaces }, { StoredSpaces }] = await Promise.all([
        import('../../../core/spaces/verify.ts'),
        import('../../../core/spaces/stored.ts'),
      ]);
      return yield* withProgress(verifySpaces(new StoredSpaces(snapshot, hash), found), signal);
    } finally {
      snapshot.close();
    }
  }

  /** Returns why the repair could not start, or null. */
  async #repairAll({ findings }: Verified, signal: AbortSignal | undefined): Promise<string | null> {
    const inSpaces = findings.filter(({ space, storageKey }) => space !== undefined || storageKey !== undefined);
    if (inSpaces.length === 0 || this.#host.repairSpaces === undefined) return this.#repair(signal);
    const notRepaired = await this.#host.repairSpaces(inSpaces, signal);
    const isAll = inSpaces.length === findings.length && !this.#host.isDoubtful();
    return (isAll ? null : await this.#repair(signal)) ?? notRepaired;
  }

  /** Returns why the repair could not start, or null once members have resent their data or the time is up. */
  async #repair(signal: AbortSignal | undefined): Promise<string | null> {
    try {
      this.#host.repair();
    } catch (error) {
      if (error instanceof HearsayError && !['StorageFailed', 'StorageFull'].includes(error.code)) return error.message;
      throw error;
    }
    const endMs = performance.now() + REPAIR_MS;
    await this.#host.synced({ timeoutMs: REPAIR_MS, signal }).catch((error: unknown) => {
      if ((error as HearsayError).code !== 'Timeout') throw error;
    });
    // Members compare contents at their next periodic check, within seconds.
    while (this.#host.isDoubtful() && performance.now() < endMs) {
      signal?.throwIfAborted();
      await new Promise((resolve) => setTimeout(resolve, DOUBT_POLL_MS));
    }
    return null;
  }

  /** Reads one page in smaller parts and yields between them. Each part is read when no batch is open. */
  async #inParts<Answer extends Page<unknown>>(
    { after, limit = LIMIT_DEFAULT }: PageOptions,
    read: (part: PageOptions, budget: ValueBudget) => Answer,
  ): Promise<Answer> {
    const budget = new ValueBudget(VALUES_BYTES);
    const items: unknown[] = [];
    for (let left = limit, from = after; ; ) {
      const part = { after: from, limit: Math.min(left, PART_MAX) };
      const answer = await this.#host.batchClosed(() => read(part, budget));
      items.push(...answer.items);
      left -= part.limit;
      if (answer.next === null || left === 0 || budget.isPageFull) return { ...answer, items };
      from = answer.next;
      await nextTurn();
    }
  }

  async #slowly<Result>(work: Generator<void, Result>, signal: AbortSignal | undefined): Promise<Result> {
    const result = await inTurns(work, signal);
    // Wait until everything that was read is durable.
    return this.#host.batchClosed(() => result);
  }
}

/** Runs a verification in slices, and reports its progress at intervals. */
async function* withProgress<Result>(
  work: Generator<VerifyProgress, Result>,
  signal: AbortSignal | undefined,
): AsyncGenerator<VerifyEvent, Result> {
  let reportedMs = performance.now();
  for (let sliceMs = reportedMs; ; ) {
    signal?.throwIfAborted();
    const step = work.next();
    if (step.done === true) return step.value;
    const nowMs = performance.now();
    if (nowMs - sliceMs < SLICE_MS) continue;
    if (nowMs - reportedMs >= PROGRESS_MS) {
      yield { event: 'progress', data: step.value };
      reportedMs = nowMs;
    }
    await nextTurn();
    sliceMs = performance.now();
  }
}

/** Merges the items of a record whose dots were split across parts. */
function joined(items: readonly DifferingRecord[]): DifferingRecord[] {
  const byPath = new Map<string, DifferingRecord>();
  for (const item of items) {
    const { dots = [] } = byPath.get(item.path) ?? {};
    byPath.set(item.path, { ...item, dots: [...dots, ...item.dots] });
  }
  return [...byPath.values()];
}

function checkPage({ limit, after }: PageOptions): void {
  const isCount = limit === undefined || (Number.isInteger(limit) && limit >= 1 && limit <= LIMIT_MAX);
  if (!isCount) throw invalidOption('limit', `an integer from 1 to ${LIMIT_MAX}`);
  if (after !== undefined && typeof after !== 'string') throw invalidOption('after', "a page's next cursor");
}

const invalidOption = (option: string, expected: string): HearsayError =>
  new HearsayError('InvalidOption', `Option ${option} must be ${expected}.`, { option });
