/**
 * Applies the tabs' orders in the leader. Each tab numbers its orders, and the store has a *progress mark* for each tab:
 * the number of its last applied order.
 *
 * Invariant: an order, its progress mark and its result (order-results.ts) become durable together. So an order that
 * arrives again, from its tab or from a copy (rescue.ts), is not applied twice, and gets the same answer from any leader.
 */
import { Clock } from '../../../crdts/causality/clock.ts';
import type { Dot } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { HearsayError } from '../../../crdts/errors/error.ts';
import { isPresent, removalOf, removalsUnder } from '../../../crdts/handles/handles.ts';
import { type Path, SYSTEM, typeOf } from '../../../crdts/encoding/path.ts';
import { NO_BYTES } from '../../../crdts/records/record.ts';
import { SLICE_RECORDS } from '../../core/replica/data/removals.ts';
import { FINAL, putWithheld } from '../../core/replica/outcomes/withholding.ts';
import type { Marks } from '../../platform/storage/indexeddb/rolling-log.ts';
import type { Node } from '../../runtime/node/node.ts';
import type { ReplicatedOptions, Replication, Write } from '../../runtime/node/write.ts';
import type { Observed } from '../../api/store/space/context.ts';
import { batchNumberOf, editIndexOf, isProvisional, provisionalDot } from '../../api/store/space/provisional.ts';
import type { Demand, StoreHost } from '../../api/store/space/store-host.ts';
import { renamed } from '../../api/store/space/undo-lineage.ts';
import { editOf, withDependencies, withReplaced } from './intent.ts';
import {
  type Addition,
  clockOfRuns,
  dotsOfRuns,
  earlierOf,
  type OrderResult,
  OrderResults,
  resultKeysExcept,
  toRuns,
} from './order-results.ts';
import { ShownValues } from './shown.ts';
import { type Done, type Earlier, errorOf, type Order, serializeError } from '../tabs/tabs.ts';
import { chainOf } from '../../../crdts/types/counter.ts';
import { BATCH_OPERATIONS_MAX } from '../../runtime/node/limits.ts';
import { Cancelled } from './cancelled.ts';
import { shortageOf } from './order-shares.ts';

/**
 * Maximum number of tabs whose progress marks are kept. A tab that closes normally removes its mark. Each mark adds
 * about 15 bytes to every frame.
 */
const TABS_MAX = 32;
/** Results per tab, of about 80 bytes each. */
const RESULTS_MAX = 100_000;
/** The same for a tab of an earlier release, which does not say which results it still needs. */
const EARLIER_RESULTS_MAX = 1_000;

/** The order is not at fault, and may succeed later or in another leader. */
const isTemporary = (code: string): boolean => /^(Storage|Overloaded)/.test(code);
const FORBIDDEN: ReadonlySet<string> = new Set([
  'NotPermitted',
  'OutsideInterests',
  'ShareTooSmall',
  'SoldOut',
  'SpaceDeleted',
  'WriteRefused',
]);

interface Applied {
  readonly result: OrderResult;
  /** Missing if the order was rejected, or applied before. */
  readonly writes?: readonly Write[];
  readonly isNoted?: boolean;
}

export class Orders {
  readonly #host: StoreHost;
  readonly #node: Node;
  readonly #marks: Marks;
  readonly #engine: Engine;
  readonly #results = new Map<string, OrderResults>();
  readonly #cancelled: Cancelled;
  /** A tab may have lost its mark and still have results. */
  #isSweepDue = true;

  constructor(host: StoreHost, node: Node, marks: Marks) {
    this.#host = host;
    this.#node = node;
    this.#marks = marks;
    this.#engine = (host.context.observed as Observed).engine;
    this.#cancelled = new Cancelled(this.#engine.store);
  }

  /** Applies the order at once, unless that has happened. Settles like its write. */
  async carryOut(tab: string, order: Order): Promise<Done> {
    const { number, w, timeoutMs } = order;
    const { result, writes, isNoted = false } = this.#apply(tab, order);
    if (result.error !== undefined) throw errorOf(result.error);
    if (writes !== undefined) {
      const acknowledged = (await Promise.all(writes)).at(-1)?.acknowledged ?? [];
      return { number, dots: writes.flatMap(({ dots }) => dots), acknowledged, isNoted, earlier: earlierOf(writes) };
    }
    // The earlier application may not be durable yet.
    await this.#node.flush();
    if (result.runs === undefined) return { number, isRepeated: true };
    const dots = dotsOfRuns(result.runs);
    const { earlier } = result;
    if (w === undefined) return { number, dots, acknowledged: [], earlier };
    const { acknowledged } = await this.replicate(dots, { copies: w, timeoutMs }, earlier);
    return { number, dots, acknowledged, earlier };
  }

  /** Waits for an order that this or an earlier leader has applied. */
  async replicate(dots: readonly Dot[] | Clock, options: ReplicatedOptions, earlier?: Earlier): Promise<Replication> {
    const { quorum } = this.#node;
    if (earlier === undefined) return quorum.replicate(dots, options);
    const { copies: w = 'quorum', timeoutMs } = options;
    // The write may throw, so it comes before the promise that would be left unhandled.
    const [, replication] = await Promise.all([
      earlier.prefixes.length > 0 && this.#host.write([], { w, timeoutMs, reliesOn: earlier.prefixes }),
      quorum.replicateWith(dots, clockOfRuns(earlier.runs), options),
    ]);
    return replication;
  }

  /**
   * Applies an order that a closed tab has left. Nobody can be told that it is forbidden by now, so it is withheld then.
   * Throws if it must be tried again.
   */
  recover(tab: string, order: Order): void {
    const { result } = this.#apply(tab, order);
    const { error, isWithheld } = result;
    if (error === undefined || isWithheld || isTemporary(error.code)) return;
    if (!FORBIDDEN.has(error.code)) return console.warn('A write from a closed tab was rejected:', errorOf(error));
    this.#node.keepAll(() => {
      this.#withhold(tab, order);
      this.#resultsOf(tab).put({ ...result, isWithheld: true });
    });
  }

  #withhold(tab: string, { number, what, shown }: Order): void {
    const removals = (prefix: Path): Edit[] => shown?.paths?.map(removalOf) ?? removalsUnder(this.#host, prefix);
    const edits = 'removeUnder' in what ? removals(what.removeUnder) : what.map(editOf);
    for (const [index, { path, decide, origin }] of edits.entries()) {
      const dot = provisionalDot(tab, number, index);
      const { kind = 'ghost', body = NO_BYTES, expires = 0 } = decide([], dot) ?? {};
      if (!path.startsWith(SYSTEM) && origin !== 'default')
        putWithheld(this.#engine.store, path, { ...dot, time: 0, kind, body, expires }, FINAL);
    }
  }

  #apply(tab: string, order: Order): Applied {
    const { number, oldest, note } = order;
    const results = this.#resultsOf(tab);
    const earlier = results.of(number);
    if (earlier !== undefined) return { result: earlier };
    const record = (result: OrderResult): void => {
      results.closeGap();
      results.put(result);
      this.#cancelled.save();
      this.mark(tab, number);
      results.prune(oldest ?? 0, oldest === undefined ? EARLIER_RESULTS_MAX : RESULTS_MAX);
      if (this.#isSweepDue) this.#sweep();
    };
    this.#node.keepCommitOpen();
    let applied: Applied;
    try {
      applied = this.#write(order, results);
    } catch (error) {
      const result = { number, error: serializeError(error) };
      if (isTemporary(result.error.code)) throw error;
      this.#node.keepAll(() => record(result));
      return { result };
    }
    record({ ...applied.result, earlier: earlierOf(applied.writes ?? []) });
    return note === undefined ? applied : { ...applied, isNoted: this.#note(note, results) };
  }

  #write(order: Order, results: OrderResults): Applied {
    const { number, what, shown, since = 0, w, timeoutMs, operationId, reliesOn } = order;
    const demand = { w, timeoutMs, operationId, reliesOn };
    const overwrites = this.#host.context.observed?.history?.overwrites;
    const made = { dots: new Clock(), additions: [] as Addition[], cancelled: this.#cancelled, overwrites };
    const values = shown && new ShownValues(shown, since, results, this.#engine, made);
    if ('removeUnder' in what) return this.#remove(order, what.removeUnder, values, demand);
    const shortage = shortageOf(what, this.#host.stocks.keeper);
    if (shortage !== undefined && operationId === undefined) throw shortage.why;
    const dots: Dot[] = [];
    const finalOf = (dot: Dot): Dot | undefined => {
      if (!isProvisional(dot)) return undefined;
      return batchNumberOf(dot) === number ? dots[editIndexOf(dot)] : results.finalOf(dot);
    };
    const edits = what.map((intent, index): Edit => {
      const edit = editOf(
        withDependencies(withReplaced(intent, finalOf), (dot) => this.#dependency(dot, order, results)),
      );
      const confined = values?.confine(edit) ?? edit;
      const decide: Edit['decide'] = (entries, dot) => {
        // It may replace an earlier edit of this order, which has had no dot until now.
        const decision = ('replaces' in intent ? editOf(withReplaced(intent, finalOf)) : confined).decide(entries, dot);
        if (decision === null || dots[index] !== undefined) return decision;
        dots[index] = dot;
        made.dots.add(dot.actor, dot.n);
        if ('amount' in intent) {
          const { plus, minus } = chainOf({ actor: dot.actor, body: decision.body });
          made.additions.push([intent.path, dot, intent.amount, intent.amount < 0 ? minus : plus]);
        }
        return decision;
      };
      return { ...edit, decide };
    });
    const write = this.#host.write(shortage === undefined ? edits : [shortage], demand);
    const events = what.map((_, index) => dots[index]?.n ?? 0);
    const time = this.#timeOf(edits, made.dots);
    return { writes: [write], result: { number, runs: toRuns(write.dots), time, events, additions: made.additions } };
  }

  #timeOf(edits: readonly Edit[], dots: Clock): number | undefined {
    let latest: number | undefined;
    for (const { path, isOwnOnly } of edits)
      for (const { actor, n, time } of isOwnOnly ? [] : this.#engine.read(path).entries)
        if (dots.has(actor, n)) latest = Math.max(latest ?? 0, time);
    return latest;
  }

  #remove({ number, shown }: Order, prefix: Path, values: ShownValues | undefined, demand: Demand): Applied {
    const host = this.#host;
    const removals = removalsUnder(host, prefix);
    const size = demand.operationId === undefined ? SLICE_RECORDS : Number.POSITIVE_INFINITY;
    const isShown = ({ path }: Edit): boolean =>
      this.#engine.read(path).entries.every((entry) => values?.has(path, entry) !== false);
    // The store removes so many records over several commits, so this one cannot hold their dots.
    if (removals.length > Math.max(size, BATCH_OPERATIONS_MAX) && removals.every(isShown))
      return { writes: [host.removeUnder(prefix, demand)], result: { number } };
    // Where "off" wins, a removal would also beat an element that the tab has never shown.
    const isKnown = ({ path }: Edit): boolean =>
      !typeOf(path).endsWith('wins') ||
      isPresent(
        path,
        this.#engine.read(path).entries.filter((entry) => values?.has(path, entry) !== false),
        0,
      );
    const edits = removals.filter(isKnown).map((edit) => values?.confine(edit) ?? edit);
    // The records may have been evicted after a lost right. This edit is then rejected.
    const path = shown?.paths?.[0];
    if (edits.length === 0 && path !== undefined) edits.push({ path, decide: () => null });
    const writes: Write[] = [];
    do writes.push(host.write(edits.splice(0, size), demand));
    while (edits.length > 0);
    return { writes, result: { number, runs: toRuns(writes.flatMap(({ dots }) => dots)) } };
  }

  /** Returns the events that a dot in `dependsOn` stands for. Throws `WriteRefused` if their order was rejected. */
  #dependency(dot: Dot, { number, oldest = 0 }: Order, results: OrderResults): readonly Dot[] {
    // A former leader may have given out the dot in a commit that failed.
    if (!isProvisional(dot)) return this.#engine.clock.has(dot.actor, dot.n) ? [dot] : [];
    const earlier = batchNumberOf(dot);
    if (earlier < oldest || earlier >= number) return [];
    const result = results.of(earlier);
    if (result === undefined || result.error !== undefined)
      throw new HearsayError('WriteRefused', 'The write depends on an earlier one that was rejected.');
    const final = results.finalOf(dot);
    const own = final === undefined ? (result.runs ?? []).map(([actor, n]) => ({ actor, n })) : [final];
    // If the order has skipped what another tab had done already, it is refused with that tab's write.
    const hasSkipped = final === undefined || result.events?.includes(0) === true;
    return hasSkipped ? [...own, ...dotsOfRuns(result.earlier?.runs ?? [])] : own;
  }

  /** Stores the note before its write can be uploaded. Returns false if it names an order whose dots are unknown. */
  #note(note: NonNullable<Order['note']>, results: OrderResults): boolean {
    let isKnown = true;
    const named = renamed(note, (write) => {
      const runs = typeof write === 'number' ? results.of(write)?.runs : write;
      isKnown &&= runs !== undefined;
      return runs ?? [];
    });
    // It fails only if the store does, and then so does the write.
    if (isKnown) this.#host.context.notes.noteUndos([named]).catch(() => {});
    return isKnown;
  }

  #resultsOf(tab: string): OrderResults {
    const results =
      this.#results.get(tab) ?? new OrderResults(this.#engine.store, tab, () => this.#marks.get(tab) ?? 0);
    this.#results.set(tab, results);
    return results;
  }

  /** Records the number of a tab's last applied order. */
  mark(tab: string, number: number): void {
    const marks = this.#marks;
    // Move the mark to the end, so that the least recently active tabs come first.
    marks.set(tab, undefined);
    marks.set(tab, number);
    const tabs = marks.names.filter((name) => !name.startsWith(' '));
    for (const oldest of tabs.slice(0, -TABS_MAX)) this.forget(oldest);
  }

  /** Removes a tab's mark. Its results go with the next order. */
  forget(tab: string): void {
    if (this.#marks.get(tab) !== undefined) this.#marks.set(tab, undefined);
    this.#results.delete(tab);
    this.#isSweepDue = true;
  }

  #sweep(): void {
    const { store } = this.#engine;
    this.#isSweepDue = false;
    for (const key of resultKeysExcept(store, this.#marks.names)) store.delete(key);
  }
}
