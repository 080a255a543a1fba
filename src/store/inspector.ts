/**
 * `store.inspect()`: questions about why things are as they are, answered by one node, or by a directory that was opened to be
 * looked into. The answers are made in src/inspect; here is when: at a moment when everything is sealed, and told only once
 * that is durable. What reads much does so a few milliseconds at a time, and others have their turn in between.
 *
 * All answers are plain values, with `Value`s among them.
 */
import { Engine } from '../../crdts/engine.ts';
import { HearsayError } from '../../crdts/error.ts';
import { NO_BYTES } from '../../crdts/record.ts';
import { endOfPrefix, type TypeName, typed } from '../../crdts/path.ts';
import type { Value } from '../../crdts/value.ts';
import type {
  BucketDigests,
  ClockAnswer,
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
  Page,
  PageOptions,
  PendingDeletes,
  RecordDigests,
  ThingPage,
  TypedValue,
  VerifyEvent,
  VerifyReport,
  WholeOptions,
} from '../inspect/reports.ts';
import { clockReport } from '../inspect/clocks.ts';
import { contentsOf } from '../inspect/contents.ts';
import { differences } from '../inspect/differences.ts';
import { bucketDigests, recordDigests } from '../inspect/digests.ts';
import { explain } from '../inspect/explain.ts';
import { FINDABLE, find } from '../inspect/find.ts';
import { pending } from '../inspect/pending.ts';
import { listElements, listThings, thingsOf, wholeOf } from '../inspect/listing.ts';
import { LIMIT_DEFAULT, LIMIT_MAX, prefixOf, ValueBudget, VALUES_BYTES } from '../inspect/place.ts';
import type { Subject } from '../inspect/subject.ts';
import type { Snapshot } from '../storage/contract.ts';
import { reportOf, type Verified, verify } from '../inspect/verify.ts';
import { fromBase64Url, toBase64Url } from '../system/base64url.ts';
import { inTurns, nextTurn } from '../node/turns.ts';
import { PATH_BUCKETS } from '../repair/fingerprint.ts';
import { decodePosition, encodePosition } from '../replica/feed.ts';

export interface InspectorHost {
  subject(): Subject;
  /** What `read` gives once it is durable, at a moment when everything is sealed. */
  batchClosed<Value>(read: () => Value): Promise<Value>;
  /** All that was written before, at one instant; to be released. */
  snapshot(): Promise<Snapshot>;
  /** Lets members send again what is damaged. Throws `RepairNeedsPeer`, and `StorageReadOnly` where no node runs. */
  repair(): void;
  /** Some value is not what was written, and no member has said yet what it was. */
  isDoubtful(): boolean;
  /** Resolves once every member that is connected has what is here, and the other way round. Throws `Timeout`. */
  synced(options: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined }): Promise<void>;
}

export interface SlowOptions {
  readonly signal?: AbortSignal | undefined;
}

export interface ContentsOptions {
  readonly fields?: readonly string[] | undefined;
  readonly type?: TypeName | undefined;
  /** Records to count at most, 1 or more; default 1,000. */
  readonly limit?: number | undefined;
}

const CONTENTS_MAX_DEFAULT = 1_000;

export interface VerifyOptions extends SlowOptions {
  /** Lets members send again what is damaged, and reads everything once more. Default false. */
  readonly repair?: boolean | undefined;
}

/** Records, or dots, that are told of before others have their turn: about 10 ms. */
const PART_MAX = 200;
/** Reading goes on for so long before others have their turn. */
const SLICE_MS = 5;
/** Between two words of progress. */
const PROGRESS_MS = 100;
/** What is damaged should be back by then; if not, the report says what is missing. */
const REPAIR_MS = 60_000;
const DOUBT_LOOK_MS = 50;
const BELOW_RECORDS =
  'the file itself is damaged, and no record can be mended in it: with an empty directory the node gets everything from members';
const IN_DOUBT =
  'a value has changed into another, and no member has shown what it was: compare with one that is well (hearsay diff --deep)';

const inDoubt = (report: VerifyReport): VerifyReport => ({ ...report, isGood: false, notRepaired: IN_DOUBT });

/** Every page throws `InvalidCursor` for an `after` that is no `next`, and all throw `InvalidOption` and `StorageClosed`. */
export class Inspector {
  readonly #host: InspectorHost;

  /** Not for users: see `Store.inspect`. */
  constructor(host: InspectorHost) {
    this.#host = host;
  }

  /**
   * Why what is under `key` reads as it does: record by record, all dots with who wrote them and when, which one wins and why,
   * and which members have it. Throws `PathTooLong`, `InvalidValue`, `RecordDamaged`.
   */
  async explain(key: string, options: ExplainOptions = {}): Promise<Explanation> {
    checkPage(options);
    return this.#inParts(options, (part, budget) =>
      explain(this.#host.subject(), key, { ...options, ...part }, budget),
    );
  }

  /** What each delete and reset is remembered for, and for whom. */
  async pending(options: PageOptions = {}): Promise<PendingDeletes> {
    checkPage(options);
    return this.#host.batchClosed(() => pending(this.#host.subject(), options));
  }

  /** What this store has seen, by actor and node. */
  async clock(options: PageOptions = {}): Promise<ClockAnswer> {
    checkPage(options);
    return this.#host.batchClosed(() => {
      const subject = this.#host.subject();
      const clock = toBase64Url(encodePosition(subject.engine.clock));
      return { clock, ...clockReport(subject, options) };
    });
  }

  /**
   * What this store has seen and a holder of `clock` has not: records, and deletes. Work in proportion to that. Throws
   * `InvalidClock`, `RecordDamaged`.
   */
  async differences(clock: string, options: PageOptions = {}): Promise<Differences> {
    checkPage(options);
    const theirs = decodePosition(fromBase64Url(clock) ?? NO_BYTES);
    const page = await this.#inParts(options, (part, budget) =>
      differences(this.#host.subject(), theirs, part, budget),
    );
    return { ...page, items: joined(page.items) };
  }

  /** Digests of the contents in 256 buckets, by reading all of them: for stores whose clocks are equal. Throws `RecordDamaged`. */
  async digests({ signal }: SlowOptions = {}): Promise<BucketDigests> {
    return this.#slowly(bucketDigests(this.#host.subject()), signal);
  }

  /** A digest of each record in some of those buckets, 0–255. */
  async recordDigests(
    buckets: readonly number[],
    { signal, ...options }: PageOptions & SlowOptions = {},
  ): Promise<RecordDigests> {
    checkPage(options);
    const isFine = buckets.every((bucket) => Number.isInteger(bucket) && bucket >= 0 && bucket < PATH_BUCKETS);
    if (!isFine) throw invalidOption('buckets', `numbers from 0 to ${PATH_BUCKETS - 1}`);
    return this.#slowly(recordDigests(this.#host.subject(), new Set(buckets), options), signal);
  }

  /** Records with conflicts, large ones, or those that expire soon. A page reads a bounded number of records: it may be empty, with a `next`. */
  async find({ signal, ...options }: FindOptions & SlowOptions): Promise<Found> {
    checkPage(options);
    if (!FINDABLE.includes(options.what)) throw invalidOption('what', `one of ${FINDABLE.join(', ')}`);
    return this.#slowly(find(this.#host.subject(), options), signal);
  }

  /**
   * A page of keys, or of the fields of a map, with an item for each type under a name. As what handles read, it is not waited
   * for until it is durable. Throws `PathTooLong`, `InvalidValue`, `RecordDamaged`, and the signal's reason.
   */
  list({ signal, ...options }: ListOptions & SlowOptions = {}): Promise<ThingPage> {
    return inTurns(listThings(this.#host.subject(), options), signal);
  }

  /** A page of the elements of a set; otherwise as `list`. */
  elements(key: string, { signal, ...options }: ElementOptions & SlowOptions): Promise<ElementPage> {
    return inTurns(listElements(this.#host.subject(), key, options), signal);
  }

  /** All that lives under a key, or a field, an item for each type; otherwise as `list`. */
  things(
    key: string,
    { signal, fields = [] }: Pick<WholeOptions, 'fields'> & SlowOptions = {},
  ): Promise<readonly TypedValue[]> {
    return inTurns(thingsOf(this.#host.subject(), key, fields), signal);
  }

  /** All of a set or map as one value, undefined where it is too large for one answer; otherwise as `list`. */
  whole(key: string, { signal, ...options }: WholeOptions & SlowOptions): Promise<Value | undefined> {
    return inTurns(wholeOf(this.#host.subject(), key, options), signal);
  }

  /** How many records are under a key, of every type or of one, and about how many bytes they take; counted up to a limit. */
  contents(key: string, { fields = [], type, limit = CONTENTS_MAX_DEFAULT }: ContentsOptions = {}): Contents {
    const prefix = prefixOf(key, fields);
    const whole = type === undefined ? prefix : typed(prefix, type);
    return contentsOf(this.#host.subject().engine, whole, endOfPrefix(whole), limit);
  }

  /**
   * Reads everything that is on the disk, and holds it against itself: says how far it is, and at the end what is damaged, and
   * what that means. With `repair`, of a store that is damaged: members send it again what it lost, nothing else is changed
   * anywhere, and a second report follows. The work of minutes for millions of records, while the store goes on.
   */
  async *verify({ repair = false, signal }: VerifyOptions = {}): AsyncGenerator<VerifyEvent, void> {
    const found = yield* this.#verifyOnce(signal);
    const report = reportOf(found);
    // Records and sums may be well in themselves, and one value still not the one that was written.
    const isDoubtful = this.#host.isDoubtful();
    if (!repair || (report.isGood && !isDoubtful))
      return yield { event: 'report', data: isDoubtful ? inDoubt(report) : report };
    const notRepaired = 'file-unreadable' in report.counts ? BELOW_RECORDS : await this.#repair(signal);
    if (notRepaired !== null) return yield { event: 'report', data: { ...report, notRepaired } };
    yield { event: 'repaired', data: report };
    const after = reportOf(yield* this.#verifyOnce(signal));
    yield { event: 'report', data: this.#host.isDoubtful() ? inDoubt(after) : after };
  }

  async *#verifyOnce(signal: AbortSignal | undefined): AsyncGenerator<VerifyEvent, Verified> {
    const snapshot = await this.#host.snapshot();
    try {
      const work = verify(snapshot, new Engine(snapshot), this.#host.subject().hash);
      let toldMs = performance.now();
      for (let sliceMs = toldMs; ; ) {
        signal?.throwIfAborted();
        const step = work.next();
        if (step.done === true) return step.value;
        const nowMs = performance.now();
        if (nowMs - sliceMs < SLICE_MS) continue;
        if (nowMs - toldMs >= PROGRESS_MS) {
          yield { event: 'progress', data: step.value };
          toldMs = nowMs;
        }
        await nextTurn();
        sliceMs = performance.now();
      }
    } finally {
      snapshot.close();
    }
  }

  /** Why it could not be; null: what members have is here again, as far as they have brought it in time. */
  async #repair(signal: AbortSignal | undefined): Promise<string | null> {
    try {
      this.#host.repair();
    } catch (error) {
      if (error instanceof HearsayError && !error.code.startsWith('StorageF')) return error.message;
      throw error;
    }
    const endMs = performance.now() + REPAIR_MS;
    await this.#host.synced({ timeoutMs: REPAIR_MS, signal }).catch((error: unknown) => {
      if ((error as HearsayError).code !== 'Timeout') throw error;
    });
    // Members compare contents with their next checks, seconds from now.
    while (this.#host.isDoubtful() && performance.now() < endMs) {
      signal?.throwIfAborted();
      await new Promise((resolve) => setTimeout(resolve, DOUBT_LOOK_MS));
    }
    return null;
  }

  /** One page, read in smaller ones with turns between them, each at a moment when everything is sealed. */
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
      if (answer.next === null || left === 0 || budget.isSpent) return { ...answer, items };
      from = answer.next;
      await nextTurn();
    }
  }

  async #slowly<Result>(work: Generator<void, Result>, signal: AbortSignal | undefined): Promise<Result> {
    const result = await inTurns(work, signal);
    // What was read before is durable no later than this.
    return this.#host.batchClosed(() => result);
  }
}

/** A record whose dots are in several parts is one item. */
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
  if (!isCount) throw invalidOption('limit', `a whole number from 1 to ${LIMIT_MAX}`);
  if (after !== undefined && typeof after !== 'string') throw invalidOption('after', 'the next of a page');
}

const invalidOption = (option: string, expected: string): HearsayError =>
  new HearsayError('InvalidOption', `${option} must be ${expected}`, { option });
