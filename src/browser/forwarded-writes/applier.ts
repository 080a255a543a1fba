/**
 * Applies, in the leader, the writes that the tabs have forwarded to it. Each tab numbers its writes, and the store has
 * a *progress mark* for each tab: the number of its last write that a leader has applied or rejected.
 *
 * A write comes from its tab (`carryOut`), or from the copy that a closed tab has left (`recover`, rescue.ts). Then:
 *
 *     the mark covers its number ──▶ repeated   nothing is written, and the earlier result stands
 *     the store accepts it ────────▶ written    its dots are recorded as its result
 *     the write is at fault ───────▶ rejected   its error is recorded as its result
 *     the store cannot write now ──▶ the call throws, and nothing is recorded
 *
 * Invariant: a write, its progress mark and its result (results.ts) become durable together. So a write that arrives
 * again, from its tab or from a copy, is not applied twice, and gets the same answer from any leader. That holds while
 * the tab has a mark: see `TABS_MAX`.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { isPresent, removalOf, removalsUnder } from '../../../crdts/handles/handles.ts';
import { type Path, SYSTEM, typeOf } from '../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, TOMBSTONE } from '../../../crdts/records/record.ts';
import { FINAL, putWithheld } from '../../core/replica/outcomes/withholding.ts';
import type { Marks } from '../../platform/storage/indexeddb/rolling-log.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { ReplicatedOptions, Replication, Write } from '../../runtime/node/write.ts';
import type { Observed } from '../../api/store/space/context.ts';
import type { ResolvedWriteOptions } from '../../api/types/hosts.ts';
import type { StoreHost } from '../../api/store/space/store-host.ts';
import { adoptLineage, renamed } from '../../platform/storage/migrations/undo-lineage.ts';
import { editOf, type Intent, withDependencies, withReplaced } from './intent.ts';
import {
  type Addition,
  clockOfRanges,
  dotsOfRanges,
  earlierOf,
  type ForwardedWriteResult,
  ForwardedWriteResults,
  resultKeysExcept,
  toRanges,
} from './results.ts';
import { type Made, ShownValues } from './shown.ts';
import { type Done, type Earlier, errorOf, type ForwardedWrite, serializeError } from '../tabs/tabs.ts';
import { chainOf } from '../../../crdts/types/counter.ts';
import { BATCH_OPERATIONS_MAX } from '../../runtime/node/limits.ts';
import { Cancelled } from './cancelled.ts';
import { shortageOf } from './shares.ts';
import { SLICE_RECORDS } from '../../../crdts/handles/host.ts';
import { batchNumberOf, editIndexOf, isProvisional, provisionalDot } from '../../../crdts/causality/provisional.ts';
import { digestOfDelete, digestOfEdits } from '../../api/writes/write-digest.ts';
import type { RequestDigest } from '../../core/quorum/attempt-notes.ts';

/**
 * Maximum number of tabs whose progress marks are kept. A tab that closes normally removes its mark. Each mark adds
 * about 15 bytes to every frame.
 */
const TABS_MAX = 32;
/** Results per tab, of about 80 bytes each. */
const RESULTS_MAX = 100_000;

/** Returns true if the forwarded write is not at fault, and may succeed later or in another leader. */
const isTemporary = (code: string): boolean => /^(Storage|Overloaded)/.test(code);
/** The errors of a forwarded write that is well formed, but that the device may not write any more. */
const FORBIDDEN: ReadonlySet<string> = new Set([
  'NotPermitted',
  'OutsideInterests',
  'ShareTooSmall',
  'SoldOut',
  'SpaceDeleted',
  'WriteRefused',
]);

/** A forwarded write that the store has just accepted. */
interface Written {
  readonly result: ForwardedWriteResult;
  /** The writes may not be durable yet. Only the removal of a prefix can have more than one. */
  readonly writes: readonly Write[];
}

/** What has become of a forwarded write in `#apply`. The file's header explains the three types. */
type Outcome =
  | ({ readonly type: 'written' } & Written)
  /**
   * The result of a rejected forwarded write has an `error`. So has that of a repeated one, if it was rejected or the
   * mark has passed over it.
   */
  | { readonly type: 'rejected' | 'repeated'; readonly result: ForwardedWriteResult };

/**
 * What the edits of one forwarded write have made so far. It grows while the store decides them, one after the other.
 */
interface Progress extends Made {
  readonly additions: Addition[];
  /** The dot of each edit, by its index in the forwarded write. An edit has none until it has changed its record. */
  readonly dotsByEdit: Dot[];
}

export class ForwardedWriteApplier {
  /** Forwarded writes go through the host, which checks them like the leader's own writes. */
  readonly #host: StoreHost;
  readonly #node: Node;
  /** The progress marks, by tab. They are stored with each frame. A name that starts with `' '` belongs to no tab. */
  readonly #marks: Marks;
  readonly #engine: Engine;
  /** The stored results of each tab. They are loaded when the tab's first forwarded write reaches this leader. */
  readonly #resultsByTab = new Map<string, ForwardedWriteResults>();
  /** What the resets of all tabs have cancelled of each counter. */
  readonly #cancelled: Cancelled;
  /** True if a tab may have lost its mark and still have stored results. An earlier leader may have left such results. */
  #isSweepDue = true;

  constructor(host: StoreHost, node: Node, marks: Marks) {
    this.#host = host;
    this.#node = node;
    this.#marks = marks;
    this.#engine = (host.context.observed as Observed).engine;
    this.#cancelled = new Cancelled(this.#engine.store);
  }

  // ---------------------------------------------------------------- writes of open tabs

  /**
   * Applies the forwarded write at once, unless a leader has done so before. Settles like the store's `Write` for it.
   */
  async carryOut(tab: string, forwarded: ForwardedWrite): Promise<Done> {
    const { number, w, timeoutMs } = forwarded;
    const outcome = this.#apply(tab, forwarded);
    const { result } = outcome;
    if (result.error !== undefined) throw errorOf(result.error);
    if (outcome.type === 'written') {
      const { writes } = outcome;
      const receipts = await Promise.all(writes);
      const acknowledged = receipts.at(-1)?.acknowledged ?? [];
      return { number, dots: writes.flatMap(({ dots }) => dots), acknowledged, earlier: earlierOf(writes) };
    }
    // The forwarded write is a repeat. If this leader applied it the first time too, that commit may not be durable
    // yet.
    await this.#node.flush();
    if (result.runs === undefined) return { number, isRepeated: true };
    const dots = dotsOfRanges(result.runs);
    const { earlier } = result;
    if (w === undefined) return { number, dots, acknowledged: [], earlier };
    const { acknowledged } = await this.replicate(dots, { copies: w, timeoutMs }, earlier);
    return { number, dots, acknowledged, earlier };
  }

  /**
   * Waits until members have a forwarded write that this or an earlier leader has applied, and the `earlier` events
   * that it relies on.
   */
  async replicate(dots: readonly Dot[] | Clock, options: ReplicatedOptions, earlier?: Earlier): Promise<Replication> {
    const { quorum } = this.#node;
    if (earlier === undefined) return quorum.replicate(dots, options);
    const { copies: w = 'quorum', timeoutMs } = options;
    // The forwarded write may rely on large removals whose events were not known yet. An empty write that relies on
    // their prefixes waits for those. The write may throw, so it comes before the promise that would be left unhandled.
    const reliesOn = earlier.prefixes;
    const removals = reliesOn.length > 0 ? this.#host.write([], { w, timeoutMs, reliesOn }) : undefined;
    const replicating = quorum.replicateWith(dots, clockOfRanges(earlier.runs), options);
    const [, replication] = await Promise.all([removals, replicating]);
    return replication;
  }

  // ---------------------------------------------------------------- writes of closed tabs

  /**
   * Applies a forwarded write that a closed tab has left. If the write is forbidden by now, no caller is left to get
   * the error. So it is listed among the withheld writes, where the app finds it. Throws if the write must be tried
   * again.
   */
  recover(tab: string, forwarded: ForwardedWrite): void {
    const { result } = this.#apply(tab, forwarded);
    const { error, isWithheld } = result;
    if (error === undefined || isWithheld || isTemporary(error.code)) return;
    if (!FORBIDDEN.has(error.code)) return console.warn('A write from a closed tab was rejected:', errorOf(error));
    this.#node.keepAll(() => {
      this.#withhold(tab, forwarded);
      // The copy may be found again, and must not list the forwarded write a second time.
      this.#loadResults(tab).put({ ...result, isWithheld: true });
    });
  }

  /** Stores what each edit would have written as a withheld write. The edits never got dots, so they keep provisional ones. */
  #withhold(tab: string, { number, what, shown }: ForwardedWrite): void {
    const removals = (prefix: Path): Edit[] => shown?.paths?.map(removalOf) ?? removalsUnder(this.#host, prefix);
    const edits = 'removeUnder' in what ? removals(what.removeUnder) : what.map(editOf);
    for (const [index, { path, decide, origin }] of edits.entries()) {
      const dot = provisionalDot(tab, number, index);
      // A removal decides nothing for an empty record, so it is listed as a tombstone.
      const { kind = TOMBSTONE, body = NO_BYTES, expires = 0 } = decide([], dot) ?? {};
      const isUsersWork = !path.startsWith(SYSTEM) && origin !== 'default';
      if (isUsersWork) putWithheld(this.#engine.store, path, { ...dot, time: 0, kind, body, expires }, FINAL);
    }
  }

  // ---------------------------------------------------------------- applying a forwarded write once

  /** Throws, and records nothing, if the store cannot write now. */
  #apply(tab: string, forwarded: ForwardedWrite): Outcome {
    const { number, note: lineage } = forwarded;
    const results = this.#loadResults(tab);
    const earlierResult = results.of(number);
    if (earlierResult !== undefined) return { type: 'repeated', result: earlierResult };
    // The write must not be committed before its result and the mark have joined it.
    this.#node.keepCommitOpen();
    let written: Written;
    try {
      written = this.#write(forwarded, results);
    } catch (error) {
      const result = { number, error: serializeError(error) };
      if (isTemporary(result.error.code)) throw error;
      // The rejected forwarded write has written nothing, so `keepAll` must begin a commit for its result.
      this.#node.keepAll(() => this.#record(tab, forwarded, results, result));
      return { type: 'rejected', result };
    }
    this.#record(tab, forwarded, results, { ...written.result, earlier: earlierOf(written.writes) });
    if (lineage !== undefined) this.#adoptLineage(lineage, results);
    return { type: 'written', ...written };
  }

  /**
   * Adds the forwarded write's result and the tab's new mark to the open commit, and deletes the results that no tab
   * needs.
   */
  #record(
    tab: string,
    { number, oldest = 0 }: ForwardedWrite,
    results: ForwardedWriteResults,
    result: ForwardedWriteResult,
  ): void {
    results.closeGap();
    results.put(result);
    this.#cancelled.save();
    this.mark(tab, number);
    results.prune(oldest, RESULTS_MAX);
    if (this.#isSweepDue) this.#sweep();
  }

  /**
   * A closed tab of 0.2.0 may have left an undo with a lineage, which names the tab's unanswered writes by their numbers.
   * A write whose dots are unknown is left out.
   */
  #adoptLineage(lineage: NonNullable<ForwardedWrite['note']>, results: ForwardedWriteResults): void {
    const withDots = renamed(lineage, (write) => (typeof write === 'number' ? (results.of(write)?.runs ?? []) : write));
    adoptLineage(this.#node, withDots);
  }

  // ---------------------------------------------------------------- writing to the store

  /**
   * Applies the forwarded write so that it replaces only what its tab had shown (shown.ts). Throws like a write of the
   * leader.
   */
  #write(forwarded: ForwardedWrite, results: ForwardedWriteResults): Written {
    const { number, what, shown, since = 0, w, timeoutMs, operationId, reliesOn } = forwarded;
    const scope = operationId === undefined ? undefined : { request: this.#digestOf(forwarded) };
    const writeOptions: ResolvedWriteOptions = { w, timeoutMs, operationId, reliesOn, scope };
    const made: Progress = {
      dots: new Clock(),
      dotsByEdit: [],
      additions: [],
      cancelled: this.#cancelled,
      overwrites: this.#host.context.observed?.history?.overwrites,
    };
    // A forwarded write without `shown`, as from an earlier release, replaces all that its records hold.
    const values = shown && new ShownValues(shown, since, results, this.#engine, made);
    if ('removeUnder' in what) return this.#removeUnder(forwarded, what.removeUnder, values, writeOptions);
    const shortage = shortageOf(what, this.#host.stocks.manager);
    // A forwarded write with an operation id may be the retry of the take that used up the share. So the store gets the
    // shortage in place of the edits, and throws it only if the id is new.
    if (shortage !== undefined && operationId === undefined) throw shortage.why;
    const edits = what.map((intent, index) => this.#editFor(intent, index, forwarded, results, values, made));
    const write = this.#host.write(shortage === undefined ? edits : [shortage], writeOptions);
    const events = what.map((_, index) => made.dotsByEdit[index]?.n ?? 0);
    const time = this.#timeOf(edits, made.dots);
    return { writes: [write], result: { number, runs: toRanges(write.dots), time, events, additions: made.additions } };
  }

  /** The store cannot hash the edits of `#editFor`, because those note each decision. */
  #digestOf({ what, request }: ForwardedWrite): RequestDigest {
    return (
      request ??
      ('removeUnder' in what ? digestOfDelete(what.removeUnder) : digestOfEdits(what.map(editOf), this.#engine))
    );
  }

  /**
   * Returns the edit for the forwarded write's intent at `index`, with real dots for the provisional ones that the
   * intent names. When the store decides the edit, the edit adds its own dot to `made`.
   */
  #editFor(
    intent: Intent,
    index: number,
    forwarded: ForwardedWrite,
    results: ForwardedWriteResults,
    values: ShownValues | undefined,
    made: Progress,
  ): Edit {
    const finalOf = (dot: Dot): Dot | undefined => {
      if (!isProvisional(dot)) return undefined;
      return batchNumberOf(dot) === forwarded.number ? made.dotsByEdit[editIndexOf(dot)] : results.finalOf(dot);
    };
    const eventsFor = (dot: Dot): readonly Dot[] => this.#eventsOfDependency(dot, forwarded, results);
    const edit = editOf(withDependencies(withReplaced(intent, finalOf), eventsFor));
    const confined = values?.confine(edit) ?? edit;
    const decide: Edit['decide'] = (entries, dot) => {
      // A chunk of a document may replace an earlier edit of this forwarded write, which had no dot yet when `edit` was
      // built.
      const current = 'replaces' in intent ? editOf(withReplaced(intent, finalOf)) : confined;
      const decision = current.decide(entries, dot);
      // Only the first decision that changes the record is noted.
      if (decision === null || made.dotsByEdit[index] !== undefined) return decision;
      made.dotsByEdit[index] = dot;
      made.dots.add(dot.actor, dot.n);
      if ('amount' in intent) {
        const { plus, minus } = chainOf({ actor: dot.actor, body: decision.body });
        made.additions.push([intent.path, dot, intent.amount, intent.amount < 0 ? minus : plus]);
      }
      return decision;
    };
    return { ...edit, decide };
  }

  /**
   * Returns the events that a dot in `dependsOn` stands for. Throws `WriteRefused` if their forwarded write was
   * rejected.
   */
  #eventsOfDependency(
    dot: Dot,
    { number, oldest = 0 }: ForwardedWrite,
    results: ForwardedWriteResults,
  ): readonly Dot[] {
    // A former leader may have given out a real dot in a commit that failed. Nothing can depend on that event.
    if (!isProvisional(dot)) return this.#engine.clock.has(dot.actor, dot.n) ? [dot] : [];
    const earlierNumber = batchNumberOf(dot);
    // Only the forwarded writes from `oldest` up to the one before this write are sure to have a result.
    if (earlierNumber < oldest || earlierNumber >= number) return [];
    const result = results.of(earlierNumber);
    if (result === undefined || result.error !== undefined)
      throw new HearsayError('WriteRefused', 'The write depends on an earlier one that was rejected.');
    const final = results.finalOf(dot);
    // If the edit has got no dot, the first event of each range stands for the earlier forwarded write.
    const own = final === undefined ? (result.runs ?? []).map(([actor, n]) => ({ actor, n })) : [final];
    // The earlier forwarded write may have skipped what another tab had done already. This write then depends on that
    // tab's write too.
    const hasSkipped = final === undefined || result.events?.includes(0) === true;
    return hasSkipped ? [...own, ...dotsOfRanges(result.earlier?.runs ?? [])] : own;
  }

  /** Returns the latest timestamp among the entries that these edits have written under `dots`. Additions do not count. */
  #timeOf(edits: readonly Edit[], dots: Clock): number | undefined {
    let latest: number | undefined;
    for (const { path, isOwnOnly } of edits) {
      if (isOwnOnly) continue;
      for (const { actor, n, time } of this.#engine.read(path).entries)
        if (dots.has(actor, n)) latest = Math.max(latest ?? 0, time);
    }
    return latest;
  }

  /**
   * Applies a forwarded write that removes a prefix. Values that have arrived there since the tab made the write stay.
   */
  #removeUnder(
    { number, shown }: ForwardedWrite,
    prefix: Path,
    values: ShownValues | undefined,
    writeOptions: ResolvedWriteOptions,
  ): Written {
    const host = this.#host;
    const removals = removalsUnder(host, prefix);
    // An operation id covers one batch, so a forwarded write that has one is not split.
    const batchSize = writeOptions.operationId === undefined ? SLICE_RECORDS : Number.POSITIVE_INFINITY;
    const entriesAt = (path: Path): readonly Entry[] => this.#engine.read(path).entries;
    const wasShown = (path: Path, entry: Entry): boolean => values === undefined || values.has(path, entry);
    const wasShownWhole = ({ path }: Edit): boolean => entriesAt(path).every((entry) => wasShown(path, entry));
    // The store removes so many records over several commits, so the result in this commit cannot hold their dots.
    if (removals.length > Math.max(batchSize, BATCH_OPERATIONS_MAX) && removals.every(wasShownWhole))
      return { writes: [host.removeUnder(prefix, writeOptions)], result: { number } };
    // Where "off" wins, a removal would also beat an element that the tab has never shown. So that removal is left out.
    const mayRemove = ({ path }: Edit): boolean => {
      if (!typeOf(path).endsWith('wins')) return true;
      const shownEntries = entriesAt(path).filter((entry) => wasShown(path, entry));
      return isPresent(path, shownEntries, 0);
    };
    const edits = removals.filter(mayRemove).map((edit) => values?.confine(edit) ?? edit);
    // The records may have been evicted after a lost right, and an empty write would succeed. An edit that changes nothing
    // makes the store check the right to one of those records.
    const firstShownPath = shown?.paths?.[0];
    if (edits.length === 0 && firstShownPath !== undefined) edits.push({ path: firstShownPath, decide: () => null });
    const writes: Write[] = [];
    // Even a forwarded write without edits makes one write to the store, which waits for the requested quorum.
    do {
      const batch = edits.splice(0, batchSize);
      const write = host.write(batch, writeOptions);
      writes.push(write);
    } while (edits.length > 0);
    return { writes, result: { number, runs: toRanges(writes.flatMap(({ dots }) => dots)) } };
  }

  // ---------------------------------------------------------------- marks and results

  /** Returns a tab's results, which it reads from the store on first use. */
  #loadResults(tab: string): ForwardedWriteResults {
    const loaded = this.#resultsByTab.get(tab);
    if (loaded !== undefined) return loaded;
    const results = new ForwardedWriteResults(this.#engine.store, tab, () => this.#marks.get(tab) ?? 0);
    this.#resultsByTab.set(tab, results);
    return results;
  }

  /** Sets a tab's progress mark. Beyond `TABS_MAX` tabs, it forgets those that have not written for the longest time. */
  mark(tab: string, number: number): void {
    const marks = this.#marks;
    // Removing the mark first moves it to the end, so that the least recently active tabs come first.
    marks.set(tab, undefined);
    marks.set(tab, number);
    const tabs = marks.names.filter((name) => !name.startsWith(' '));
    for (const idleTab of tabs.slice(0, -TABS_MAX)) this.forget(idleTab);
  }

  /**
   * Removes a tab's mark. The tab's stored results are deleted when the next forwarded write of any tab is recorded.
   */
  forget(tab: string): void {
    if (this.#marks.get(tab) !== undefined) this.#marks.set(tab, undefined);
    this.#resultsByTab.delete(tab);
    this.#isSweepDue = true;
  }

  /** Deletes the stored results of all tabs that have no mark. */
  #sweep(): void {
    const { store } = this.#engine;
    this.#isSweepDue = false;
    for (const key of resultKeysExcept(store, this.#marks.names)) store.delete(key);
  }
}
