/**
 * Reads the entries that a query's fit selects (fit.ts). They describe the stored rows, and may be out of date
 * (finder.ts).
 *
 * fit.ts defines *fit*, *combination* and *group*. keys.ts defines the *parts* and *kinds* of an entry.
 */
import { meetsAll } from '../queries/conditions.ts';
import type { QueryPlan } from '../queries/query-plan.ts';
import { rowOfValues, type ValidRow } from '../queries/row-list.ts';
import { type Fit, isCollated, rangeOf, type Combination } from './fit.ts';
import { PartReader } from './keys.ts';
import type { StoredSet } from './stored-set.ts';

/** Entries are read in pages, which double in size. Most queries need only the first. */
const PAGE_MIN = 64;
const PAGE_MAX = 2_048;

/** An entry that meets the conditions which it can decide. */
export interface Candidate {
  /** A stand-in with the values of the entry. */
  readonly values: ValidRow;
  readonly parts: string;
  readonly kinds: string;
  /** See fit.ts. */
  readonly group: string;
}

/** Yields one candidate per row, in any order. Throws `CorruptIndex`, `Malformed`. */
export function allCandidates(stored: StoredSet, fit: Fit, plan: QueryPlan): Generator<Candidate> {
  return onePerRow(
    fit,
    chained(fit.combinations.map((combination) => candidatesIn(stored, fit, combination, plan, undefined))),
  );
}

/** Like `allCandidates`, but only those after `after`, in the order of the query. The fit must cover that order. */
export function sortedCandidates(
  stored: StoredSet,
  fit: Fit,
  plan: QueryPlan,
  after: ValidRow | undefined,
): Generator<Candidate> {
  const streams = fit.combinations.map((combination) =>
    inOrder(candidatesIn(stored, fit, combination, plan, after), plan, after),
  );
  return onePerRow(fit, merged(streams, plan));
}

/** Yields the entries of a combination in the order of their groups. The caller may read rows meanwhile. */
function* candidatesIn(
  stored: StoredSet,
  fit: Fit,
  combination: Combination,
  plan: QueryPlan,
  after: ValidRow | undefined,
): Generator<Candidate> {
  const prefix = stored.prefixOf(fit.number);
  let { start, end } = rangeOf(fit, combination, prefix, plan, after);
  for (let limit = PAGE_MIN; start < end; limit = Math.min(2 * limit, PAGE_MAX)) {
    const page = stored.entries(start, end, { reverse: fit.isReversed, limit });
    for (const [key, kinds] of page) {
      const candidate = candidateOf(fit, key.slice(prefix.length), kinds, plan.locale);
      if (meetsAll(fit.conditions, candidate.values.row)) yield candidate;
    }
    if (page.length < limit) return;
    if (fit.isReversed) end = page.at(-1)![0];
    else start = `${page.at(-1)![0]}\0`;
  }
}

function candidateOf(
  { fields, set, fixedCount, sortedCount }: Fit,
  parts: string,
  kinds: string,
  locale: string,
): Candidate {
  const reader = new PartReader(parts, 0);
  let groupEnd: number | undefined;
  const values = fields.map(([name, direction], i) => {
    const { at } = reader;
    const value = reader.value(direction, kinds.charAt(i));
    if (i === fixedCount + sortedCount) groupEnd ??= at;
    else if (i >= fixedCount && isCollated(name, value, locale)) groupEnd ??= at + 1;
    if (name !== set) return value;
    return value === undefined ? [] : [value];
  });
  return { values: rowOfValues(fields, values), parts, kinds, group: parts.slice(0, groupEnd) };
}

/** Sorts each group, and leaves out the entries up to `after`. */
function* inOrder(
  candidates: Iterable<Candidate>,
  { compare }: QueryPlan,
  after: ValidRow | undefined,
): Generator<Candidate> {
  const group: Candidate[] = [];
  const take = (): Candidate[] => group.splice(0).sort((a, b) => compare(a.values, b.values));
  for (const candidate of candidates) {
    if (group.length > 0 && group[0]!.group !== candidate.group) yield* take();
    if (after === undefined || compare(candidate.values, after) > 0) group.push(candidate);
  }
  yield* take();
}

/** Merges streams that are each in the order of the query. */
function* merged(streams: readonly Generator<Candidate>[], plan: QueryPlan): Generator<Candidate> {
  if (streams.length < 2) return yield* chained(streams);
  const middle = streams.length >> 1;
  const [left, right] = [merged(streams.slice(0, middle), plan), merged(streams.slice(middle), plan)];
  let next = right.next();
  for (const candidate of left) {
    for (; next.done !== true && plan.compare(next.value.values, candidate.values) < 0; next = right.next())
      yield next.value;
    yield candidate;
  }
  for (; next.done !== true; next = right.next()) yield next.value;
}

function* chained(streams: readonly Generator<Candidate>[]): Generator<Candidate> {
  for (const stream of streams) yield* stream;
}

/** A row is in several streams if its set has several of the wanted elements. */
function* onePerRow({ set }: Fit, candidates: Generator<Candidate>): Generator<Candidate> {
  if (set === undefined) return yield* candidates;
  const seen = new Set<string>();
  for (const candidate of candidates) if (seen.size < seen.add(candidate.values.id).size) yield candidate;
}
