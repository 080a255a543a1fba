/** `hearsay explain KEY`: shows why a key has its value. Also implements its short form, `get --all-versions`. */
import type { Explanation, Member } from '../../src/api/client/index.ts';
import { keySegment } from '../../src/api/client/http.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure } from '../output/failure.ts';
import { namerOf } from '../formats/format.ts';
import { checkFreshness } from '../access/freshness.ts';
import { isConnected } from '../../src/api/diagnosis/contact.ts';
import { note, oneLine, paint, print, printJson } from '../output/output.ts';
import {
  dim,
  dotText,
  itemsOf,
  jsonCell,
  type PageOptions,
  placeText,
  rowsText,
  timeText,
  valueText,
  writerNamer,
  type WriterNamer,
} from '../formats/records.ts';
import { accountLines } from '../formats/stock-text.ts';
import { type Source, sourceOf, type NodeOptions } from '../access/source.ts';

export interface ExplainOptions extends NodeOptions, PageOptions {
  readonly field?: readonly string[];
  readonly type?: string;
  readonly verbose?: boolean;
}

/** What the lines of a record need besides the record. */
interface Context {
  readonly members: readonly Member[];
  readonly writerText: WriterNamer;
  readonly isVerbose: boolean;
}

type Explained = Explanation['items'][number] & { readonly partOf?: 'list' | 'document' | 'stock' };
type Dot = Explained['dots'][number];

export async function explain(key: string, { json, verbose, ...options }: ExplainOptions): Promise<void> {
  await using source = await sourceOf(options);
  await checkFreshness(source, options);
  const members = json ? [] : await source.client.members();
  const context = { members, writerText: writerNamer(members), isVerbose: verbose === true };
  let journal: Explanation['journal'] = null;
  const records = recordsOf(source, key, options, (answer) => (journal = answer.journal));
  let count = 0;
  for await (const record of records) {
    if (json) await printJson(record);
    else for (const line of lines(record, context, count > 0)) await print(line);
    count++;
  }
  if (count > 0) return;
  const before = journal === null ? '' : ', and no earlier value in its journal';
  printNoRecord(`This node has no record of ${jsonText(key)}${before}.`, json);
}

const recordsOf = (
  source: Source,
  key: string,
  { field, type, ...page }: ExplainOptions,
  told: (answer: Explanation) => void = () => {},
): AsyncGenerator<Explained> =>
  itemsOf(async (asked) => {
    const answer = await source.ask<Explanation>('GET', `/v1/explain/${keySegment(key)}`, { field, type, ...asked });
    told(answer);
    return answer;
  }, page);

const SIGNS: Readonly<Record<Dot['outcome'], string>> = {
  wins: '✓',
  counts: '✓',
  loses: '·',
  expired: '·',
  hidden: '·',
  remembered: '×',
};

function* lines(record: Explained, { members, writerText, isVerbose }: Context, isFurther: boolean): Generator<string> {
  const { type, isPresent, value, rule, dots, dotCount, residue, replaced, expiresMs } = record;
  if (isFurther) yield '';
  yield `${paint(placeText(record), 'bold')}  ${typeText(record)}  ${readsText(type, isPresent, value)}`;
  yield dim(`  ${rule}`);
  yield* accountLines(record.accounts ?? []);
  for (const dot of dots) {
    const head = [
      SIGNS[dot.outcome],
      payloadText(type, dot),
      `by ${writerText(dot)}`,
      timeText(dot.timeMs),
      isVerbose ? dim(dotText(dot.dot)) : '',
      whereText(dot, members),
    ];
    yield `  ${head.filter((part) => part !== '').join('  ')}`;
    yield `      ${oneLine(dot.why)}`;
    for (const { added, subtracted, ...writer } of dot.seen ?? [])
      yield dim(`      from ${writerText(writer)}: ${added} added, ${subtracted} subtracted`);
    if (dot.seenCount !== undefined) yield dim(`      and from ${dot.seenCount - (dot.seen?.length ?? 0)} more`);
  }
  if (dotCount !== undefined) yield dim(`  and ${dotCount - dots.length} more events`);
  if (expiresMs !== undefined) yield dim(`  expires ${timeText(expiresMs)}`);
  if (residue > 0 && isVerbose)
    yield dim(
      `  ${residue} more events are in this record's causal context until the next anti-entropy round completes`,
    );
  if (replaced.length > 0) yield dim('  before:');
  for (const was of replaced) {
    const by =
      was.replacedBy === null
        ? ''
        : ` by ${oneLine(was.replacedByDeviceName ?? was.replacedByName ?? dotText(was.replacedBy))}`;
    yield `    ${payloadText(type, { ...was, kind: 'value' })}  by ${writerText({ ...was, actor: was.dot.split(':')[0] ?? '' })}  ${timeText(was.timeMs)}  replaced ${timeText(was.atMs)}${by}`;
  }
}

const typeText = ({ type, partOf }: Explained): string => (partOf === undefined ? type : `${type} in a ${partOf}`);

const isOfSet = (type: string): boolean => type === 'set' || type === 'set-remove-wins';
const isOfFlag = (type: string): boolean => type === 'flag' || type === 'flag-disable-wins';

function readsText(type: string, isPresent: boolean, value: unknown): string {
  if (isOfSet(type)) return paint(isPresent ? 'is in the set' : 'is not in the set', 'bold');
  if (isOfFlag(type)) return `is ${paint(isPresent ? 'on' : 'off', 'bold')}`;
  return isPresent ? `is ${paint(valueText({ value }), 'bold')}` : paint('has no value', 'bold');
}

function payloadText(type: string, dot: Pick<Dot, 'kind' | 'value' | 'valueBytes' | 'added'>): string {
  if (dot.kind === 'mark') return 'reset';
  const isOn = dot.kind === 'value' && dot.value === true;
  if (isOfSet(type)) return isOn ? 'add' : 'removal';
  if (isOfFlag(type)) return isOn ? 'enable' : 'disable';
  if (dot.kind === 'ghost') return 'delete';
  return dot.added === undefined ? valueText(dot) : `counts ${jsonCell(dot.value)}`;
}

/**
 * Says which members have the event. Returns an empty string if that is not known. The node knows each member's clock only as
 * of their last contact, and one that is not connected may have received or replaced the value since.
 */
function whereText({ holders, missing, unknown }: Dot, members: readonly Member[]): string {
  if (holders === null || missing === null || unknown === null) return '';
  const all = holders.length + missing.length + unknown.length;
  const absent = new Set(members.filter((member) => !member.isSelf && !isConnected(member)).map(({ node }) => node));
  const [had, have] = [holders.filter((node) => absent.has(node)), holders.filter((node) => !absent.has(node))];
  if (all === have.length) return all === 1 ? '' : `on all ${all} members`;
  const lacking = missing.filter((node) => !absent.has(node));
  const unsure = [...missing.filter((node) => absent.has(node)), ...unknown];
  const who = (ids: readonly string[]): string => ids.map(namerOf(members)).toSorted().join(', ');
  const parts = [`on ${have.length} of ${all} members`];
  if (had.length > 0) parts.push(paint(`was on ${who(had)} when last heard`, 'yellow'));
  if (lacking.length > 0) parts.push(paint(`not on ${who(lacking)}`, 'yellow'));
  if (unsure.length > 0) parts.push(paint(`not known to be on ${who(unsure)}`, 'yellow'));
  return parts.join(', ');
}

// ---------------------------------------------------------------- every version of a value

/** Prints all concurrent values with their writers, the winner first. */
export async function versions(key: string, { json, ...options }: ExplainOptions): Promise<void> {
  await using source = await sourceOf(options);
  // The token may not allow the request.
  const writerText = writerNamer(json ? [] : await source.client.members().catch(() => []));
  let count = 0;
  for await (const record of recordsOf(source, key, { ...options, all: options.limit === undefined })) {
    if (record.type === 'stock' && record.isPresent) {
      count++;
      const { fields, type, value } = record;
      if (json) await printJson({ key, fields, type, value });
      else await print([jsonCell(value), 'counts', '', '', '', placeText(record), type].join('\t'));
    }
    const live = record.dots.filter(({ kind }) => kind === 'value');
    count += live.length;
    if (record.dotCount !== undefined && live.length === record.dots.length)
      note(`Only the first ${live.length} of the ${record.dotCount} events of ${placeText(record)} are listed.`);
    if (json) {
      const { fields, type, element } = record;
      for (const { dot, node, name, deviceName, timeMs, outcome, value, valueBytes } of live)
        await printJson({
          key,
          fields,
          type,
          element,
          value,
          valueBytes,
          dot,
          node,
          name,
          deviceName,
          timeMs,
          outcome,
        });
    } else {
      const rows = live.map((dot) => [
        payloadText(record.type, dot),
        dot.outcome,
        writerText(dot),
        timeText(dot.timeMs),
        dotText(dot.dot),
        placeText(record),
        typeText(record),
      ]);
      for (const line of rowsText(VERSION_HEAD, rows)) await print(line);
    }
  }
  if (count > 0) return;
  printNoRecord(`There is no value at ${jsonText(key)}.`, json);
}

/** Reports that nothing was found: as a note, or as a `NotFound` error with `--json`. The exit code is 1. */
function printNoRecord(text: string, json: boolean | undefined): void {
  if (json) throw new Failure(EXIT.failed, 'NotFound', text);
  process.exitCode = EXIT.failed;
  note(text);
}

const VERSION_HEAD = ['VALUE', 'OUTCOME', 'BY', 'WRITTEN', 'EVENT', 'WHERE', 'TYPE'];
