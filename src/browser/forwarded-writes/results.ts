/**
 * What has become of one tab's unanswered forwarded writes. A result is stored in the commit of its write, so every
 * later leader gives the same answer, and the tab's mirror has a write's dots as soon as it has its effect.
 *
 * A write that the tab's progress mark (applier.ts) covers has one of three results:
 *
 *     applied    with these dots
 *     rejected   with this error; a write that was skipped as `Overloaded` leaves no result
 *     unknown    a leader applied it and stored no dots: one of an earlier release, or the tab itself
 *
 * Each write names the tab's oldest unanswered one, and the results before that are deleted.
 */
import { Clock, clockOf, dotsOf } from '../../../crdts/causality/clock.ts';
import type { Actor, Dot } from '../../../crdts/causality/dot.ts';
import { keyOfNumber } from '../../../crdts/engine/engine.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../crdts/ordered/stored-map.ts';
import { defaultTime } from '../../../crdts/causality/timestamp.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { DotRanges, Earlier, SerializedError } from '../tabs/tabs.ts';
import { batchNumberOf, editIndexOf } from '../../../crdts/causality/provisional.ts';

/**
 * Followed by the tab's name, a space and the write's number. The value is a `ForwardedWriteResult` as JSON. Tabs of
 * other releases read it, so the key and the names of the fields must not change.
 */
const RESULTS: Key = 'h\0\0b';

/**
 * One addition to a counter. `total` is that of its chain (crdts/types/counter.ts) afterwards: of the chain's
 * additions, or of its subtractions if the amount is negative.
 */
export type Addition = readonly [path: Path, dot: Dot, amount: number, total: number];

/**
 * With neither `runs` nor `error`, the result is unknown, and so is that of each earlier forwarded write that has none.
 */
export interface ForwardedWriteResult {
  readonly number: number;
  /** The dots of the write. The field is stored under this name. */
  readonly runs?: DotRanges;
  readonly earlier?: Earlier | undefined;
  /** The batch's timestamp. */
  readonly time?: number | undefined;
  /** The number of each edit's event, or 0 if it changed nothing. */
  readonly events?: readonly number[];
  readonly additions?: readonly Addition[];
  readonly error?: SerializedError;
  /** The rejected forwarded write has been listed as unsaved. */
  readonly isWithheld?: true;
}

const SKIPPED: SerializedError = {
  code: 'Overloaded',
  message: 'The leader tab could not accept the write. Nothing was written.',
  facts: {},
};

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export class ForwardedWriteResults {
  /** The dots of all results. */
  readonly dots = new Clock();
  readonly #store: OrderedStore;
  readonly #prefix: Key;
  readonly #mark: () => number;
  /** Oldest first. */
  readonly #results = new Map<number, ForwardedWriteResult>();
  /** The results that have added to each counter. */
  readonly #adding = new Map<Path, Set<ForwardedWriteResult>>();
  #lastUnknown = 0;

  /** `mark` returns the tab's progress mark. */
  constructor(store: OrderedStore, tab: string, mark: () => number) {
    this.#store = store;
    this.#prefix = `${RESULTS}${tab} `;
    this.#mark = mark;
    for (const [, bytes] of store.range(this.#prefix, endOfKeys(this.#prefix)))
      this.#index(JSON.parse(decoder.decode(bytes)) as ForwardedWriteResult);
  }

  /** Returns undefined if no leader has got as far as this forwarded write. */
  of(number: number): ForwardedWriteResult | undefined {
    if (number > this.#mark()) return undefined;
    return this.#results.get(number) ?? (this.areKnownSince(number) ? { number, error: SKIPPED } : { number });
  }

  /** Whether no forwarded write from `number` up to the mark has an unknown result. */
  areKnownSince(number: number): boolean {
    const mark = this.#mark();
    return mark < number || (this.#lastUnknown < number && this.#results.has(mark));
  }

  /** Returns the dot that the edit with this provisional dot has got, if any. */
  finalOf(provisional: Dot): Dot | undefined {
    const { runs: ranges, events } = this.#results.get(batchNumberOf(provisional)) ?? {};
    const actor = ranges?.[0]?.[0];
    const n = events?.[editIndexOf(provisional)];
    return actor && n ? { actor, n } : undefined;
  }

  /** Whether one of the forwarded writes has written its values or defaults with this timestamp. */
  hasTime(wanted: number): boolean {
    for (const { time } of this.#results.values())
      if (time && (time === wanted || defaultTime(time) === wanted)) return true;
    return false;
  }

  additionsSince(number: number, path: Path): Addition[] {
    const results = [...(this.#adding.get(path) ?? [])].filter((result) => result.number >= number);
    return results.flatMap(({ additions = [] }) => additions.filter(([at]) => at === path));
  }

  // ---------------------------------------------------------------- in the leader, while a commit is open

  /**
   * Call before the mark moves on. Afterwards, the forwarded writes that it covers without a result would read as
   * skipped.
   */
  closeGap(): void {
    const number = this.#mark();
    if (number > 0 && !this.#results.has(number)) this.put({ number });
  }

  put(result: ForwardedWriteResult): void {
    this.#store.put(this.#prefix + keyOfNumber(result.number), encoder.encode(JSON.stringify(result)));
    this.#index(result);
  }

  /** Deletes the results before `oldest`. Beyond `countMax`, the oldest of the others become unknown. */
  prune(oldest: number, countMax: number): void {
    let isCut = false;
    for (const result of this.#results.values()) {
      const { number } = result;
      const isKept = number >= oldest && this.#results.size <= countMax;
      if (isKept && !isCut) return;
      this.#unindex(result);
      if (isKept) return this.put({ number });
      isCut = number >= oldest;
      this.#results.delete(number);
      this.#store.delete(this.#prefix + keyOfNumber(number));
    }
  }

  #index(result: ForwardedWriteResult): void {
    const { number, runs: ranges, error, additions = [] } = result;
    this.#results.set(number, result);
    if (ranges === undefined && error === undefined) this.#lastUnknown = Math.max(this.#lastUnknown, number);
    for (const range of ranges ?? []) this.dots.add(...range);
    for (const [path] of additions) this.#adding.set(path, (this.#adding.get(path) ?? new Set()).add(result));
  }

  #unindex(result: ForwardedWriteResult): void {
    for (const range of result.runs ?? []) this.dots.remove(...range);
    for (const [path] of result.additions ?? []) {
      const adding = this.#adding.get(path);
      if (adding?.delete(result) && adding.size === 0) this.#adding.delete(path);
    }
  }
}

/** Returns the keys of the results of all other tabs. */
export function resultKeysExcept(store: OrderedStore, tabs: readonly string[]): Key[] {
  const keys = Array.from(store.range(RESULTS, endOfKeys(RESULTS)), ([key]) => key);
  return keys.filter((key) => !tabs.includes(key.slice(RESULTS.length, key.indexOf(' '))));
}

export function toRanges(dots: readonly Dot[] | Clock): DotRanges {
  const ranges: [Actor, number, number][] = [];
  (dots instanceof Clock ? dots : clockOf(dots)).forEach((actor, from, to) => ranges.push([actor, from, to]));
  return ranges;
}

/** Returns the events that these writes rely on (relied-on.ts), or undefined if they have skipped nothing. */
export function earlierOf(writes: readonly Write[]): Earlier | undefined {
  const all = writes.flatMap(({ reliance }) => reliance ?? []);
  if (all.length === 0) return undefined;
  const events = new Clock();
  for (const reliance of all) events.addAll(reliance.events);
  return { runs: toRanges(events), prefixes: [...new Set(all.flatMap(({ prefixes = [] }) => prefixes))] };
}

export function clockOfRanges(ranges: DotRanges): Clock {
  const clock = new Clock();
  for (const range of ranges) clock.add(...range);
  return clock;
}

export const dotsOfRanges = (ranges: DotRanges): Dot[] => [...dotsOf(clockOfRanges(ranges))];
