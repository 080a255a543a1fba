/**
 * Makes a forwarded write replace only what its tab had shown. The leader applies it later, and may have newer values
 * by then. Those are concurrent with the write, as if the tab were a replica of its own:
 *
 *     the tab shows "a" ─▶ the leader receives "b" ─▶ the tab's set("c") arrives ─▶ conflicts: "c" and "b"
 *
 * The tab had shown the dots that the write lists, and its own earlier writes (results.ts). If the dots of those
 * are unknown, the write replaces all that this device has written, because that includes them.
 *
 * A member that refuses somebody's write writes the old value again, with a new dot
 * (src/core/replica/rules/compensation/values.ts). That is no newer value, so the write replaces it if the tab had
 * shown the original.
 *
 * A counter has one dot for each *chain* of additions, and a reset lists the totals of the chains that it has seen
 * (crdts/types/counter.ts). All tabs add to the leader's chain, so a tab may have shown only a part of it.
 */
import type { Clock } from '../../../crdts/causality/clock.ts';
import { isDotName } from '../../../crdts/records/deleted-names.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import type { Edit, Engine } from '../../../crdts/engine/engine.ts';
import { isPresent } from '../../../crdts/handles/handles.ts';
import { endOfPrefix, type Path, typeOf } from '../../../crdts/encoding/path.ts';
import { type Entry, NO_BYTES, ofKind, TOMBSTONE } from '../../../crdts/records/record.ts';
import type { Decision } from '../../../crdts/records/records.ts';
import { type Chain, chainOf, markOf, readMark, type Totals } from '../../../crdts/types/counter.ts';
import { savedIdentity } from '../../core/cluster/identity.ts';
import { pathOfNode, recordOf } from '../../core/cluster/node-record.ts';
import type { Overwrites } from '../../core/sync/upload/overwrites.ts';
import { type Addition, clockOfRanges, type ForwardedWriteResults, toRanges } from './results.ts';
import type { Shown } from '../tabs/tabs.ts';
import { Cancelled } from './cancelled.ts';
import { SLICE_RECORDS } from '../../../crdts/handles/host.ts';
import { isProvisional } from '../../../crdts/causality/provisional.ts';

/**
 * Up to this many records, a removal is one batch, and the forwarded write lists them. A larger one names its prefix.
 */
export const LISTED_REMOVALS_MAX = SLICE_RECORDS;

/** An addition replaces no value, and an edit with `replaces` names its own. */
const replacesAll = ({ isOwnOnly, replaces }: Edit): boolean => !isOwnOnly && replaces === undefined;

/** Returns what the engine has in the records that these edits replace. */
export function shownAt(engine: Engine, edits: readonly Edit[]): Shown {
  return shownIn(edits.filter(replacesAll).map(({ path }) => [path, engine.read(path)]));
}

/** Like `shownAt`, for the removal of a prefix. Beyond `recordsMax`, the clock stands for the records. */
export function shownUnder(engine: Engine, prefix: Path, recordsMax = Number.POSITIVE_INFINITY): Shown {
  const rows: Records[number][] = [];
  for (const [path, row] of engine.records(prefix, endOfPrefix(prefix)))
    if (isPresent(path, row.entries, 0) && rows.push([path, row]) > recordsMax) break;
  const shown = { ...shownIn(rows), paths: rows.slice(0, LISTED_REMOVALS_MAX + 1).map(([path]) => path) };
  return rows.length > recordsMax ? { ...shown, runs: toRanges(engine.clock) } : shown;
}

type Records = readonly (readonly [Path, { readonly entries: readonly Entry[] }])[];

function shownIn(records: Records): Shown {
  const dots: Dot[] = [];
  const chains: [Path, Chain[]][] = [];
  const times: [Path, number[]][] = [];
  for (const [path, { entries }] of records) {
    for (const entry of entries) dots.push(entry);
    const live = ofKind(entries, 'live');
    if (typeOf(path) === 'counter') chains.push([path, live.map(chainOf)]);
    if (live.length > 0) times.push([path, live.map(({ time }) => time)]);
  }
  return { runs: dots.length > 1 ? toRanges(dots) : dots.map(({ actor, n }) => [actor, n, n]), chains, times };
}

/** The events that the earlier edits of the same forwarded write have made. */
export interface Made {
  readonly dots: Clock;
  readonly additions: readonly Addition[];
  /** What the resets of all forwarded writes so far have cancelled. */
  readonly cancelled: Cancelled;
  /** Which dots the latest overwrites of all tabs have replaced, under this leader. */
  readonly overwrites: Overwrites | undefined;
}

function actorsOfDevice(engine: Engine): Set<Actor> {
  const node = savedIdentity(engine.store)?.node ?? '';
  return new Set(recordOf(node, engine.read(pathOfNode(node)))?.runs.map(({ actor }) => actor));
}

/** What one forwarded write may replace. */
export class ShownValues {
  readonly #dots: Clock;
  readonly #chains: ReadonlyMap<Path, readonly Chain[]>;
  readonly #times: ReadonlyMap<Path, readonly number[]>;
  readonly #engine: Engine;
  readonly #since: number;
  readonly #results: ForwardedWriteResults;
  readonly #made: Made | undefined;
  /** The actors whose values all count as shown. */
  readonly #actors: ReadonlySet<Actor> | undefined;
  /** This device's actors, read on first use. */
  #device: ReadonlySet<Actor> | undefined;

  constructor(
    { runs: ranges, chains, times }: Shown,
    since: number,
    results: ForwardedWriteResults,
    engine: Engine,
    made?: Made,
  ) {
    this.#actors = results.areKnownSince(since) ? undefined : actorsOfDevice(engine);
    this.#dots = clockOfRanges(ranges);
    this.#chains = new Map(chains);
    this.#times = new Map(times);
    this.#engine = engine;
    this.#since = since;
    this.#results = results;
    this.#made = made;
  }

  has(path: Path, entry: Entry): boolean {
    const { actor, n } = entry;
    if (this.#dots.has(actor, n) || isProvisional(entry) || this.#actors?.has(actor)) return true;
    // The dot of this tab's addition also holds those of the other tabs.
    if (entry.kind === 'live' && typeOf(path) === 'counter') {
      const chain = chainOf(entry);
      const { plus, minus } = this.#totalsOf(path, entry);
      return plus >= chain.plus && minus >= chain.minus;
    }
    return (
      this.#results.dots.has(actor, n) ||
      this.#made?.dots.has(actor, n) === true ||
      this.#isCompensatingValue(path, entry)
    );
  }

  /**
   * A compensating value has the timestamp of its original. So may a concurrent value, but then the record still has the original, or
   * the later write that has replaced it.
   */
  #isCompensatingValue(path: Path, entry: Entry): boolean {
    const hasShownTime = ({ kind, time, actor, n }: Entry): boolean =>
      kind === 'live' && this.#times.get(path)?.includes(time) === true && !this.#dots.has(actor, n);
    return (
      hasShownTime(entry) &&
      this.#engine.read(path).entries.every((each) => each.time < entry.time || hasShownTime(each))
    );
  }

  /** Returns an edit that replaces only the entries that the tab had shown, and keeps the others. */
  confine(edit: Edit): Edit {
    if (!replacesAll(edit)) return edit;
    const { path } = edit;
    const decide: Edit['decide'] = (entries, dot) => {
      const unseen = entries.filter((entry) => !this.has(path, entry));
      if (unseen.length === 0) return edit.decide(entries, dot);
      return (
        this.#beside(unseen, edit, entries, dot) ??
        this.#repeatedRemoval(path, entries, unseen) ??
        this.#overtakenRemoval(path, entries, unseen)
      );
    };
    return { ...edit, decide };
  }

  /** Decides as if the edit were concurrent with the `unseen` entries. */
  #beside(unseen: readonly Entry[], { path, decide }: Edit, entries: readonly Entry[], dot: Dot): Decision | null {
    if (typeOf(path) === 'counter')
      return ofKind(unseen, 'live').length === 0 ? decide(entries, dot) : this.#reset(path, entries, unseen);
    const shown = entries.filter((entry) => !unseen.includes(entry));
    const decision = decide(shown, dot);
    return decision && { ...decision, keep: [...decision.keep, ...unseen] };
  }

  /**
   * Returns a tombstone if another tab has removed the value first. A member may refuse that removal and accept this one.
   * It would then remove all that the other has, so that must be nothing but what this tab had shown.
   */
  #repeatedRemoval(path: Path, entries: readonly Entry[], unseen: readonly Entry[]): Decision | null {
    const removals = ofKind(unseen, TOMBSTONE)
      .filter(({ expires }) => expires !== 0 && !isDotName(expires))
      .filter((removal) => this.#isOfDevice(removal));
    const isRepeated = (removal: Entry): boolean =>
      this.#removesShown(path, removal) || this.#resetsShown(path, removal);
    if (removals.length === 0 || !removals.every(isRepeated)) return null;
    return { keep: entries, kind: TOMBSTONE, body: markOf(this.#chains.get(path) ?? []), expires: 0 };
  }

  /**
   * Returns a tombstone if another tab has overwritten the value first. That tab's value stays. But a member may refuse
   * it and put back what it had replaced. The tombstone then removes all of that, so this tab must have shown it all.
   */
  #overtakenRemoval(path: Path, entries: readonly Entry[], unseen: readonly Entry[]): Decision | null {
    if (typeOf(path) === 'counter' || !this.#times.has(path)) return null;
    if (ofKind(entries, 'live').some((entry) => !unseen.includes(entry))) return null;
    const ofOtherTabs = unseen.filter((entry) => this.#isOfDevice(entry));
    if (ofKind(ofOtherTabs, 'live').length === 0 || !ofOtherTabs.every((entry) => this.#replacesShown(entry)))
      return null;
    return { keep: entries, kind: TOMBSTONE, body: NO_BYTES, expires: 0 };
  }

  #replacesShown(overwrite: Entry): boolean {
    const replaced = this.#made?.overwrites?.replacedBy(overwrite);
    return replaced?.every(({ actor, n }) => this.#dots.has(actor, n) || this.#results.dots.has(actor, n)) ?? false;
  }

  #isOfDevice({ actor }: Entry): boolean {
    this.#device ??= actorsOfDevice(this.#engine);
    return this.#device.has(actor);
  }

  /**
   * Whether this tab had shown all that the tombstone has removed. Its `expires` is the timestamp of the removed
   * value (crdts/records/deleted-names.ts). A reset also lists the chains of other actors.
   */
  #removesShown(path: Path, { expires, body }: Entry): boolean {
    const isShown = ({ actor, begin, plus, minus }: Chain): boolean =>
      (this.#chains.get(path) ?? []).some(
        (shown) => shown.actor === actor && shown.begin === begin && shown.plus >= plus && shown.minus >= minus,
      );
    const isKnown = this.#times.get(path)?.includes(expires) || this.#results.hasTime(expires);
    return isKnown && (typeOf(path) !== 'counter' || readMark(body).every(isShown));
  }

  /**
   * Whether this tab had shown each dot that the reset has replaced. The reset's chains cannot always tell, because
   * they include those of older tombstones. The dots of this tab's own forwarded writes do not count: they may hold the
   * additions of other tabs.
   */
  #resetsShown(path: Path, reset: Entry): boolean {
    if (typeOf(path) !== 'counter') return false;
    return this.#made?.overwrites?.replacedBy(reset)?.every(({ actor, n }) => this.#dots.has(actor, n)) ?? false;
  }

  /** Leaves the record as the join of the reset and the unseen additions would. */
  #reset(path: Path, entries: readonly Entry[], unseen: readonly Entry[]): Decision | null {
    const keep = new Set(entries.filter((entry) => entry.kind === TOMBSTONE || unseen.includes(entry)));
    const chains = ofKind(entries, 'live').flatMap((entry) => {
      const chain = chainOf(entry);
      if (!unseen.includes(entry)) return chain;
      const { plus, minus } = this.#totalsOf(path, entry, this.#made?.cancelled);
      if (plus === chain.plus && minus === chain.minus) keep.delete(entry);
      return plus + minus === 0 ? [] : { ...chain, plus, minus };
    });
    // A member may have made a compensating value of a chain that the tab had shown. It cancels that if a reset names the original.
    const held = new Set(ofKind(entries, 'live').map((entry) => entry.actor + chainOf(entry).begin));
    for (const chain of this.#chains.get(path) ?? []) if (!held.has(chain.actor + chain.begin)) chains.push(chain);
    return chains.length === 0 ? null : { keep: [...keep], kind: TOMBSTONE, body: markOf(chains), expires: 0 };
  }

  /** Adds what the tab had shown of this entry's chain to `cancelled`, and returns the totals there. */
  #totalsOf(path: Path, entry: Entry, cancelled = new Cancelled()): Totals {
    const chain = chainOf(entry);
    const { actor, begin } = chain;
    const listed = this.#chains.get(path)?.find((each) => each.actor === actor && each.begin === begin);
    const additions = [...this.#results.additionsSince(this.#since, path), ...(this.#made?.additions ?? [])].filter(
      ([at, dot]) => at === path && dot.actor === actor && dot.n >= begin && dot.n <= entry.n,
    );
    const { plus, minus } = cancelled.add(chain, listed ?? { plus: 0, minus: 0 }, additions);
    return { plus: Math.min(plus, chain.plus), minus: Math.min(minus, chain.minus) };
  }
}
