/**
 * `hearsay diff NODE NODE`: lists the records that differ between two nodes, and the events that each one lacks.
 *
 * Each node is asked for its events that are missing from the other's clock, and the two responses are merged by path.
 * The cost is therefore proportional to the difference. If the clocks are equal but the contents are not, one node has
 * lost events, and clocks cannot show which. `--deep` then compares all contents, first by the digests of 256 buckets
 * and then record by record.
 */
import type {
  BucketDigests,
  ClockAnswer,
  Differences,
  RecordDigest,
  RecordDigests,
  RecordPlace,
} from '../../src/api/client/index.ts';
import { stockChangeText, stockOf } from '../../src/api/diagnosis/stock.ts';
import { counted } from '../../src/api/diagnosis/text.ts';
import { isInternalField } from '../../src/api/text/internal-fields.ts';
import { kindOf } from '../formats/documents.ts';
import { EXIT, usageFailure } from '../output/failure.ts';
import { isAddress, urlOfNode } from '../access/members.ts';
import { note, oneLine, print, printJson } from '../output/output.ts';
import { Progress } from '../output/progress.ts';
import {
  itemsOf,
  placeText,
  rowsText,
  timeText,
  valueText,
  writerNamer,
  type WriterNamer,
} from '../formats/records.ts';
import { checkHolder, type Source, sourceOf, type NodeOptions } from '../access/source.ts';
import { withTokenAdvice } from '../access/token-advice.ts';
import { checkFreshness } from '../access/freshness.ts';

export interface DiffOptions extends Omit<NodeOptions, 'dir'> {
  readonly deep?: boolean;
  /** The maximum number of records per node. */
  readonly limit?: number;
  readonly all?: boolean;
}

/** Reading a store with millions of records takes a long time. */
const DEEP_WAIT_MS = 60 * 60_000;
const LIMIT_DEFAULT = 1_000;

interface Side {
  readonly source: Source;
  readonly name: string;
  readonly writerText: WriterNamer;
}

type Differing = Differences['items'][number];

interface Both {
  first: Differing | null;
  second: Differing | null;
}

export async function diff(first: string | undefined, second: string | undefined, options: DiffOptions): Promise<void> {
  try {
    await compare(first, second, options);
  } catch (error) {
    throw withTokenAdvice(error, options);
  }
}

async function compare(
  firstPlace: string | undefined,
  secondPlace: string | undefined,
  { json, deep, at, ...options }: DiffOptions,
): Promise<void> {
  if (at !== undefined) {
    if (secondPlace !== undefined || isDirectory(firstPlace ?? ''))
      throw usageFailure('--at compares one running member with its own backup.', 'Name one member, or none.');
    const url = firstPlace === undefined ? options.url : await urlOfNode(firstPlace, options);
    return (await import('./backups.ts')).diffWithBackup({ ...options, url, at, json: json === true });
  }
  if (firstPlace === undefined || secondPlace === undefined)
    throw usageFailure('diff needs two nodes.', 'To compare one node with its backup, add --at.');
  // A name beside a URL means a member of that node's cluster.
  const url = [firstPlace, secondPlace].find((place) => !isDirectory(place) && isAddress(place)) ?? options.url;
  await using firstSource = await sourceAt(firstPlace, { ...options, url });
  await using secondSource = await sourceAt(secondPlace, { ...options, url });
  for (const source of [firstSource, secondSource]) await checkHolder(source, options.space);
  for (const source of [firstSource, secondSource]) await checkFreshness(source, options);
  const isJson = json === true;
  const [first, second] = await namedSides(firstSource, secondSource);
  process.exitCode = deep
    ? await compareDeeply(first, second, isJson)
    : await compareByClocks(first, second, isJson, options);
}

const isDirectory = (place: string): boolean => /^(?:\.{0,2}|[a-z]:)[/\\]/i.test(place);

const sourceAt = async (place: string, options: DiffOptions): Promise<Source> =>
  sourceOf(isDirectory(place) ? { ...options, dir: place } : { ...options, url: await urlOfNode(place, options) });

/** Labels each side with its node name, plus an id prefix if the names are the same. */
async function namedSides(first: Source, second: Source): Promise<[Side, Side]> {
  const [a, b] = await Promise.all([first.client.status(), second.client.status()]);
  const names =
    a.name === b.name
      ? [`${oneLine(a.name)} ${a.node.slice(0, 8)}`, `${oneLine(b.name)} ${b.node.slice(0, 8)}`]
      : [oneLine(a.name), oneLine(b.name)];
  return [
    { source: first, name: names[0] as string, writerText: writerNamer(a.members) },
    { source: second, name: names[1] as string, writerText: writerNamer(b.members) },
  ];
}

// ---------------------------------------------------------------- by clocks

async function compareByClocks(
  first: Side,
  second: Side,
  isJson: boolean,
  { limit = LIMIT_DEFAULT, all, space }: DiffOptions,
): Promise<number> {
  const [a, b] = await Promise.all([first, second].map(clockOf));
  const page = { limit, all };
  const records = new Map<string, Both>();
  const totals = { first: 0, second: 0, mayMiss: false };
  const internal = new InternalRecords();
  for (const [side, ask, clock] of [
    ['first', first, (b as ClockAnswer).clock],
    ['second', second, (a as ClockAnswer).clock],
  ] as const) {
    const items = itemsOf(async (asked) => {
      const answer = await ask.source.ask<Differences>('POST', '/v1/differences', {}, { clock, ...asked });
      totals[side] = answer.events;
      totals.mayMiss ||= answer.mayMissDeletes;
      return isJson ? answer : { ...answer, items: answer.items.filter((item) => !internal.add(item, ask.name)) };
    }, page);
    for await (const item of items) {
      const both = records.get(item.path) ?? { first: null, second: null };
      const before = both[side];
      both[side] = before === null ? item : { ...item, dots: [...before.dots, ...item.dots] };
      records.set(item.path, both);
    }
  }
  const rows: string[][] = [];
  for (const [path, { first: ofFirst, second: ofSecond }] of [...records].toSorted(([x], [y]) => (x < y ? -1 : 1))) {
    const { key, fields, type, element, about } = (ofFirst ?? ofSecond) as Differing;
    if (isJson) {
      const [one, two] = [ofFirst, ofSecond].map(
        (side) => side && { isDeleted: side.isDeleted, total: side.total, dots: side.dots },
      );
      await printJson({ path, key, fields, type, element, about, first: one, second: two });
    } else {
      rows.push(...rowsOf(first, ofFirst), ...rowsOf(second, ofSecond));
    }
  }
  for (const line of rowsText(HEAD, [...rows, ...internal.rows().map((row) => [...row, '', ''])])) await print(line);
  const contents =
    totals.first + totals.second > 0 ? 'unknown' : await (space ? digestedContentsOf : contentsOf)(first, second);
  return summarize(first, second, totals, records.size + internal.size, contents);
}

/**
 * Counts the records that mean nothing to a person one by one, such as the chunks of a file or document. Each kind gets
 * one line after the user's data, and does not count for `--limit`.
 */
class InternalRecords {
  readonly #paths = new Set<string>();
  /** The paths of each line, by its cells as JSON. */
  readonly #lines = new Map<string, Set<string>>();

  /** Returns false for a user's record, which is not counted. */
  add(record: RecordPlace & { readonly path: string }, side: string): boolean {
    const kind = internalKindOf(record);
    if (kind === undefined) return false;
    const line = JSON.stringify([...kind, side]);
    this.#lines.set(line, (this.#lines.get(line) ?? new Set<string>()).add(record.path));
    this.#paths.add(record.path);
    return true;
  }

  get size(): number {
    return this.#paths.size;
  }

  /** The cells are the place, the type, the side and the count. Documents come first. */
  rows(): string[][] {
    return [...this.#lines]
      .map(([line, { size }]) => [...(JSON.parse(line) as string[]), counted(size, 'record')])
      .toSorted((a, b) => Number(a[1] === 'system') - Number(b[1] === 'system'));
  }
}

function internalKindOf(place: RecordPlace): [where: string, type: string] | undefined {
  const { key, fields = [], about = '' } = place;
  // The last word of `about` is an id.
  if (key === null) return [`(${oneLine(about.replace(/ \S*$/, ''))})`, 'system'];
  if (kindOf(fields.at(-1) ?? '') !== undefined)
    return [placeText({ ...place, fields: fields.slice(0, -1) }), 'document'];
  return fields[0] === EDITED && isInternalField(key, fields) ? ['(edit marks of rows)', 'system'] : undefined;
}

/** The field in which every update of a row leaves its mark. */
const EDITED = '~edited';
/** The field in which the delete of a row leaves its mark. */
const MARK = '~d';

const HEAD = ['WHERE', 'TYPE', 'ONLY ON', 'WHAT', 'BY', 'WRITTEN'];

function rowsOf({ name, writerText }: Side, side: Differing | null): string[][] {
  if (side === null) return [];
  const stock = stockOf(side);
  return side.dots.map((dot) => {
    if (stock !== undefined)
      return [placeText(stock), 'stock', name, stockChangeText(side), writerText(dot), timeText(dot.timeMs)];
    if (side.fields?.length === 1 && side.fields[0] === MARK && dot.value === undefined)
      return [
        placeText({ ...side, fields: [] }),
        'row',
        name,
        dot.kind === 'value' ? 'delete' : 'restore or purge',
        writerText(dot),
        timeText(dot.timeMs),
      ];
    const what = side.type === 'counter' ? counterText(side, dot) : dot.kind === 'value' ? valueText(dot) : 'delete';
    return [placeText(side), side.type, name, what, writerText(dot), timeText(dot.timeMs)];
  });
}

/** A counter's dot holds only the additions of one writer. */
function counterText({ total }: Differing, dot: Differing['dots'][number]): string {
  const part = dot.kind === 'value' ? `this writer added ${valueText(dot)}` : 'reset';
  return `total ${valueText({ value: total })} (${part})`;
}

const clockOf = ({ source }: Side): Promise<ClockAnswer> => source.ask<ClockAnswer>('GET', '/v1/clock', { limit: 1 });

/**
 * The result of comparing fingerprints. It is `unknown` if the clocks differ or replication is in progress. If the
 * clocks are equal and the fingerprints differ, it is `lost`: one node has lost events. But it is `a part` if one node
 * is a leaf, which can have seen all events but store only its own prefixes.
 */
type Contents = 'equal' | 'lost' | 'a part' | 'unknown';

async function contentsOf(first: Side, second: Side): Promise<Contents> {
  const [a, b] = await Promise.all([first.source.client.status(), second.source.client.status()]);
  if (a.clock !== b.clock) return 'unknown';
  const isComparable = (a.fingerprintVersion ?? 1) === (b.fingerprintVersion ?? 1);
  if (isComparable ? a.fingerprint === b.fingerprint : (await digestedContentsOf(first, second)) === 'equal')
    return 'equal';
  // Causal context can explain a difference. It stays for good if it names an event that was lost, as in a restore.
  if (a.hasResidue || b.hasResidue) return 'unknown';
  return a.role === 'leaf' || b.role === 'leaf' ? 'a part' : 'lost';
}

/**
 * The status has the fingerprint of the default space only, so for a named space both nodes digest all its records.
 * `before` and `after` are hashes of a node's clock at the start and at the end of its scan.
 */
async function digestedContentsOf(first: Side, second: Side): Promise<Contents> {
  const [a, b] = await Promise.all([bucketsOf(first), bucketsOf(second)]);
  if (a.buckets.join() === b.buckets.join()) return 'equal';
  return new Set([a.before, a.after, b.before, b.after]).size > 1 ? 'unknown' : 'lost';
}

const bucketsOf = ({ source }: Side): Promise<BucketDigests> =>
  source.ask<BucketDigests>('POST', '/v1/digests', {}, {}, { waitMs: DEEP_WAIT_MS });

const CONTENTS: Readonly<Record<Contents, string>> = {
  equal: 'are equal.',
  unknown:
    'showed no differing events, but their contents were not compared because writes or replication may be in progress. If this persists, use --deep.',
  'a part':
    'have seen the same events but store different data, which is expected if a leaf holds only some prefixes. Use --deep to list the records.',
  lost: 'have seen the same events but store different data, so one of them has lost events. Use --deep to find the records.',
};

function summarize(
  first: Side,
  second: Side,
  totals: { readonly first: number; readonly second: number; readonly mayMiss: boolean },
  recordCount: number,
  contents: Contents,
): number {
  const events = (count: number): string => `${count} ${count === 1 ? 'event' : 'events'}`;
  if (totals.first + totals.second === 0) {
    note(`${first.name} and ${second.name} ${CONTENTS[contents]}`);
    return contents === 'lost' ? EXIT.failed : contents === 'unknown' ? EXIT.undecided : EXIT.ok;
  }
  const lacks = [
    totals.first > 0 ? `${second.name} lacks ${events(totals.first)} that ${first.name} has` : '',
    totals.second > 0 ? `${first.name} lacks ${events(totals.second)} that ${second.name} has` : '',
  ].filter((text) => text !== '');
  note(`${lacks.join('; ')}; ${recordCount} ${recordCount === 1 ? 'record differs.' : 'records differ.'}`);
  if (totals.mayMiss)
    note(
      'One node was offline for long, and may have missed deletes whose tombstones are gone. Use --deep to compare everything.',
    );
  return recordCount > 0 || totals.mayMiss ? EXIT.failed : EXIT.ok;
}

// ---------------------------------------------------------------- by contents

async function compareDeeply(first: Side, second: Side, isJson: boolean): Promise<number> {
  const [a, b] = await Promise.all([bucketsOf(first), bucketsOf(second)]);
  if (new Set([a.before, a.after, b.before, b.after]).size > 1)
    note('The clocks differ or writes are in progress, so writes that have not replicated yet appear as differences.');
  const buckets = a.buckets.flatMap((digest, i) => (digest === b.buckets[i] ? [] : [i]));
  let count = 0;
  if (buckets.length > 0) {
    const rows: string[][] = [];
    const internal = new InternalRecords();
    using progress = new Progress('diff', 'records read');
    let scanned = 0;
    const read = (count: number): void => progress.show((scanned += count));
    for await (const [mine, theirs] of merged(digestsOf(first, buckets, read), digestsOf(second, buckets, read))) {
      count++;
      const { digest: _, dots: __, ...place } = (mine ?? theirs) as RecordDigest;
      const what = mine === null ? `only on ${second.name}` : theirs === null ? `only on ${first.name}` : 'differs';
      const stock = stockOf(place);
      if (isJson) await printJson({ ...place, first: mine?.digest ?? null, second: theirs?.digest ?? null });
      else if (internal.add(place, what)) continue;
      else if (stock === undefined) rows.push([placeText(place), place.type, what]);
      else if (!rows.at(-1)?.every((cell, i) => cell === stockRow(stock)[i])) rows.push(stockRow(stock));
    }
    progress.end();
    for (const [where = '', type = '', what, records] of internal.rows())
      rows.push([where, type, `${what} (${records})`]);
    for (const line of rowsText(['WHERE', 'TYPE', 'WHAT'], rows)) await print(line);
  }
  note(
    count === 0
      ? `${first.name} and ${second.name} have the same contents.`
      : `${count} ${count === 1 ? 'record differs.' : 'records differ.'}`,
  );
  return count > 0 ? EXIT.failed : EXIT.ok;
}

/** A stock has several records. A node that lacks one may still have the stock, so the row never says "only on". */
const stockRow = (stock: RecordPlace): string[] => [placeText(stock), 'stock', 'differs'];

const digestsOf = (
  { source }: Side,
  buckets: readonly number[],
  read: (count: number) => void,
): AsyncGenerator<RecordDigest> =>
  itemsOf(
    async (page) => {
      const body = { buckets, ...page };
      const answer = await source.ask<RecordDigests>('POST', '/v1/digests', {}, body, { waitMs: DEEP_WAIT_MS });
      read(answer.scanned);
      return answer;
    },
    { all: true },
  );

/** Merges two listings that are sorted by path, and yields the pairs that differ. */
async function* merged(
  first: AsyncGenerator<RecordDigest>,
  second: AsyncGenerator<RecordDigest>,
): AsyncGenerator<[RecordDigest | null, RecordDigest | null]> {
  const next = async (side: AsyncGenerator<RecordDigest>): Promise<RecordDigest | null> =>
    (await side.next()).value ?? null;
  let [a, b] = [await next(first), await next(second)];
  while (a !== null || b !== null) {
    if (b === null || (a !== null && a.path < b.path)) {
      yield [a, null];
      a = await next(first);
    } else if (a === null || b.path < a.path) {
      yield [null, b];
      b = await next(second);
    } else {
      if (a.digest !== b.digest) yield [a, b];
      [a, b] = [await next(first), await next(second)];
    }
  }
}
