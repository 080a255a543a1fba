/**
 * Explains a key's value. For each record under the key, it lists every dot with its writer and time, why the dot wins
 * or loses, and which members have it. With a journal, it also lists earlier values.
 *
 *     explain('color')    register "color" = "red"     among concurrent writes, the latest timestamp wins, …
 *                           ✓ "red"   kitchen   concurrent with 1 other write, and its timestamp is the latest, by 3.2 s
 *                           · "blue"  cellar    concurrent with the winner, and its timestamp is 3.2 s earlier
 *
 * It also lists the marks of a row's deletes, and the values that they hide (deleted-rows.ts).
 *
 * Results are paged, because a set of a million elements has a million records. Each page is limited in records and in
 * bytes. Of a record with very many dots, only the first are listed.
 */
import { isDeadlinePath } from '../../../crdts/deadlines/deadline-path.ts';
import { isMarkPath } from '../../../crdts/deletes/mark-path.ts';
import { dotCountOf } from '../../../crdts/causality/clock.ts';
import { endOf } from '../../../crdts/deadlines/deadline.ts';
import { type Dot, formatActor, formatDot } from '../../../crdts/causality/dot.ts';
import { endOfPrefix, type ParsedPath, type Path, parsePath, typed } from '../../../crdts/encoding/path.ts';
import { EMPTY_RECORD, type Entry, expiryOf, isExpired, type StoredRecord } from '../../../crdts/records/record.ts';
import { isLedgerPath, stockPrefix, stockRecordAt } from '../../../crdts/stocks/stock-path.ts';
import { chainOf } from '../../../crdts/types/counter.ts';
import { decodeValue } from '../../../crdts/types/register.ts';
import { isOff } from '../../../crdts/types/toggle.ts';
import { wallMsOf } from '../../../crdts/causality/timestamp.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { isMark } from '../sync/tombstones/reset-tombstones.ts';
import type { ExplainOptions, ExplainedDot, ExplainedRecord, Explanation } from './reports.ts';
import { hiddenOutcomes, MARK_RULE, markOutcomes, uncovered } from './deleted-rows.ts';
import { type DotOutcome, outcomesOf, marksOf, RULES } from './outcome.ts';
import {
  DOT_BYTES,
  DOTS_MAX,
  LIMIT_DEFAULT,
  pathOfToken,
  pathToken,
  placeOf,
  stockPlaceOf,
  prefixOf,
  ValueBudget,
  VALUES_BYTES,
} from './place.ts';
import { plainNumber, valueOf } from './reading.ts';
import { stockStory } from './stock/stock-story.ts';
import { validatedRows } from './validated-rows.ts';
import { duration, isAhead, namedDot, namesOfNode, type Subject, writerOf } from './subject.ts';

const DEADLINE_RULE =
  "This flag is the key's deadline. Once it has expired, the whole key has, and waits for a member to delete it.";

/** The maximum number of replaced values per record. */
const REPLACED_MAX = 100;
/** Each dot lists every member, by an id of this size. */
const MEMBER_BYTES = 35;

/** Throws `InvalidCursor`, `PathTooLong`, `InvalidValue`, `RecordDamaged`. */
export function explain(
  subject: Subject,
  key: string,
  options: ExplainOptions = {},
  budget = new ValueBudget(VALUES_BYTES),
): Explanation {
  const { fields = [], type, after, limit = LIMIT_DEFAULT } = options;
  const prefix = prefixOf(key, fields);
  const whole = type === undefined ? prefix : typed(prefix, type);
  const start = after === undefined ? whole : endOfPrefix(pathOfToken(after));
  const items: ExplainedRecord[] = [];
  let last: Path | null = null;
  let next: string | null = null;
  for (const [path, row] of rowsToExplain(subject, start < whole ? whole : start, endOfPrefix(whole))) {
    // A stock is one item, unless `fields` names one of its records.
    const map = stockRecordAt(path)?.map;
    const stock = map?.startsWith(whole) === true ? map : undefined;
    if (stock !== undefined && last === stockPrefix(stock)) continue;
    if (last !== null && (items.length === limit || budget.isPageFull)) {
      next = pathToken(last);
      break;
    }
    if (stock === undefined) items.push(explainRecord(subject, path, row, budget));
    else items.push(explainStock(subject, stock, budget));
    last = stock === undefined ? path : stockPrefix(stock);
  }
  const { sinceMs = null, entryCount = 0 } = subject.journal ?? {};
  return {
    key,
    items,
    next,
    journal: sinceMs === null ? null : { sinceMs, entries: entryCount },
  };
}

/** Yields the stored rows, and an empty row for each path that exists only in the journal. */
function* rowsToExplain(
  { engine, journal }: Subject,
  start: Path,
  end: Path,
): Generator<readonly [Path, StoredRecord]> {
  const firstPath = (from: Path): Path | null => journal?.firstPath(from, end) ?? null;
  let gone = firstPath(start);
  for (const [path, row] of validatedRows(engine, start, end)) {
    for (; gone !== null && gone <= path; gone = firstPath(endOfPrefix(gone)))
      if (gone < path) yield [gone, EMPTY_RECORD];
    yield [path, row];
  }
  for (; gone !== null; gone = firstPath(endOfPrefix(gone))) yield [gone, EMPTY_RECORD];
}

function explainStock(subject: Subject, map: Path, budget: ValueBudget): ExplainedRecord {
  const story = stockStory(subject, map);
  budget.spend(DOT_BYTES * (story.accounts?.length ?? 0));
  return { ...stockPlaceOf(map), ...story, dots: [], residue: 0, replaced: [] };
}

export function explainRecord(subject: Subject, path: Path, row: StoredRecord, budget: ValueBudget): ExplainedRecord {
  const { engine, journal, nowMs } = subject;
  const { type } = parsePath(path);
  const shown = uncovered(engine, path, row.entries);
  const expires = isLedgerPath(path) ? 0 : endOf(subject.deadlineAt(path), shown);
  // A value that ends with its key is explained like one with a time to live of its own.
  const entries =
    expires === expiryOf(shown) ? shown : shown.map((entry) => (entry.kind === 'live' ? { ...entry, expires } : entry));
  const value = isExpired(entries, nowMs) ? undefined : valueOf(type, entries, nowMs);
  const causalContext = engine.causalContextOf(row, path);
  budget.read(row);
  const lostDeletes = subject.lostDeletes?.of(path, entries) ?? [];
  const all = isMarkPath(path)
    ? markOutcomes(subject, path, row.entries)
    : [
        ...outcomesOf(type, [...entries, ...lostDeletes], nowMs, (actor) => writerOf(subject, actor)),
        ...hiddenOutcomes(subject, path, row.entries),
      ];
  const listed = budget.first(all, DOT_BYTES + MEMBER_BYTES * subject.members.length);
  // The reset tombstones of a record share one limit on the chains that they list.
  const chainsMax = Math.ceil(DOTS_MAX / listed.filter(({ entry }) => isMark(entry)).length);
  return {
    ...placeOf(path),
    isPresent: value !== undefined,
    ...(value !== undefined && { value }),
    rule: isDeadlinePath(path) ? DEADLINE_RULE : isMarkPath(path) ? MARK_RULE : RULES[type],
    ...(expires !== 0 && { expiresMs: expires }),
    dots: listed.map((explained) => explainDot(subject, type, explained, budget, chainsMax)),
    ...(listed.length < all.length && { dotCount: all.length }),
    residue: causalContext === null ? 0 : dotCountOf(causalContext.minus(engine.clock)),
    replaced: (journal?.of(path, REPLACED_MAX) ?? []).map(({ entry, replacedBy, atMs }) => {
      const { dot, node, timeMs } = namedDot(subject, entry);
      const replacer = namesOfNode(subject, replacedBy && subject.identity.nodeOf(replacedBy.actor));
      const by = replacedBy === null ? null : formatDot(replacedBy.actor, replacedBy.n);
      return {
        dot,
        node,
        ...namesOfNode(subject, node),
        timeMs,
        ...reportedPayloadOf(type, entry, budget),
        replacedBy: by,
        replacedByName: replacer.name,
        ...(replacer.deviceName !== undefined && { replacedByDeviceName: replacer.deviceName }),
        atMs,
      };
    }),
  };
}

function explainDot(
  subject: Subject,
  type: ParsedPath['type'],
  { entry, outcome, why, sum }: DotOutcome,
  budget: ValueBudget,
  chainsMax: number,
): ExplainedDot {
  const { kind, body } = entry;
  const expires = expiryOf([entry]);
  return {
    ...namedDot(subject, entry),
    kind: kind === 'live' && outcome !== 'remembered' ? 'value' : isMark(entry) ? 'mark' : 'ghost',
    ...(kind === 'live' &&
      outcome !== 'remembered' &&
      budget.value(body.length, () => (sum === undefined ? payloadOf(type, entry) : plainNumber(sum)))),
    ...(kind === 'live' && type === 'counter' && totalsOf(entry)),
    ...(isMark(entry) && seenBy(subject, entry, budget, chainsMax)),
    ...(expires !== 0 && { expiresMs: expires }),
    outcome,
    why: isAhead(entry.time, subject.nowMs) ? `${why}; ${aheadText(subject, entry)}` : why,
    ...holdersOfDot(subject, entry),
  };
}

/** Returns the value of one live dot, ignoring the record's other dots. */
export function payloadOf(type: ParsedPath['type'], entry: Entry): Value {
  if (type === 'register') return decodeValue(entry.body);
  if (type !== 'counter') return !isOff(entry);
  const { plus, minus } = chainOf(entry);
  return plainNumber(BigInt(plus) - BigInt(minus));
}

/** Like `payloadOf`, but returns only the size if the budget is spent or the payload is corrupt. */
export function reportedPayloadOf(
  type: ParsedPath['type'],
  entry: Entry,
  budget: ValueBudget,
): ReturnType<ValueBudget['value']> {
  const bytes = entry.body.length;
  try {
    return budget.value(bytes, () => payloadOf(type, entry));
  } catch {
    return { valueBytes: bytes };
  }
}

function totalsOf(entry: Entry): { added: number; subtracted: number } {
  const { plus, minus } = chainOf(entry);
  return { added: plus, subtracted: minus };
}

function aheadText(subject: Subject, { actor, time }: Entry): string {
  const ms = wallMsOf(time) - subject.nowMs;
  return `the clock of ${writerOf(subject, actor)} was ${duration(ms)} ahead of this node's`;
}

function seenBy(
  subject: Subject,
  entry: Entry,
  budget: ValueBudget,
  chainsMax: number,
): Pick<ExplainedDot, 'seen' | 'seenCount'> {
  const chains = marksOf(entry);
  const seen = budget.first(chains.slice(0, chainsMax)).map(({ actor, plus, minus }) => ({
    actor: formatActor(actor),
    node: subject.identity.nodeOf(actor),
    ...namesOfNode(subject, subject.identity.nodeOf(actor)),
    added: plus,
    subtracted: minus,
  }));
  return { seen, ...(seen.length < chains.length && { seenCount: chains.length }) };
}

/** Reports which members have a dot. */
export function holdersOfDot(
  { engine, identity, members, advertised }: Subject,
  { actor, n }: Dot,
): Pick<ExplainedDot, 'holders' | 'missing' | 'unknown'> {
  if (advertised === null) return { holders: null, missing: null, unknown: null };
  const [holders, missing, unknown]: [string[], string[], string[]] = [[], [], []];
  for (const node of members) {
    const clock = node === identity.node ? engine.clock : advertised.clockOf(node);
    if (clock === undefined) unknown.push(node);
    else if (clock.has(actor, n)) holders.push(node);
    else missing.push(node);
  }
  return { holders, missing, unknown };
}
