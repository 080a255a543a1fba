/** The commands that write values to a running node. Except for `incr`, they print results only with `--json`. */
import { fstatSync } from 'node:fs';
import { parseValue, readInput } from '../input/arguments.ts';
import { jsonText } from '../output/controls.ts';
import { EXIT, Failure, usageFailure } from '../output/failure.ts';
import { exactCountText } from '../formats/format.ts';
import { keysFromInput } from '../input/keys.ts';
import { type Json, note, print, printJson, valueText } from '../output/output.ts';
import { shellSession } from '../shell/session.ts';
import { typesAt } from '../access/types-at.ts';
import { asFieldValues } from './described-rows.ts';
import { Misses, noteMissedKeys, type Removal } from './no-effect.ts';
import { refuseMixing } from './other-types.ts';
import { ask, type PlaceOptions, placeQuery, printedAs } from './data.ts';

export interface WriteOptions extends PlaceOptions {
  readonly ttl?: number;
  readonly string?: boolean;
  readonly merge?: boolean;
}

export interface DeleteOptions extends PlaceOptions {
  readonly cascade?: boolean;
}

interface Written extends Removal {
  readonly type?: string;
  /** A counter's sum. It is unknown on a member that does not hold the space. */
  readonly value?: Json;
  readonly isSloppy?: boolean;
  readonly isTrashed?: boolean;
  readonly warnings?: readonly string[];
}

/** The maximum number of concurrent requests. */
const AT_A_TIME = 128;
/** The most keys that a message names. */
const NAMED_MAX = 10;

export async function set(key: string, text: string, options: WriteOptions): Promise<void> {
  const { type = 'register', merge } = options;
  if (merge && type !== 'map') throw usageFailure('--merge needs --type map.');
  const input = text === '-' ? readInput(options) : text;
  if (text === '-' && (await writeBack(key, input, options))) return;
  const [value = null] = await asFieldValues(key, [parseValue(text, options, input)], options);
  const isList =
    type === 'map' && Array.isArray(value) && (await typesAt(key, options.field ?? [], options)).includes('list');
  if (type === 'map' && !isList && kindOf(value) !== 'a JSON object')
    throw usageFailure(`A map needs a JSON object, but the value is ${kindOf(value)}.`, `Example: '{"name":"Ann"}'`);
  await refuseMixing(key, isList ? 'list' : type, options);
  const query = { ...placeQuery(options), merge: merge ? 'true' : undefined };
  const answer = await ask<Written>(options, 'PUT', key, query, { value, ttlMs: options.ttl });
  await printWritten(options, answer);
  // The field of a row takes its type from the schema.
  if (answer.type !== type) return answer.dots.length === 0 ? noteUnchanged(options) : undefined;
  // The user did not see piped input, and cannot tell how it was read.
  if (text === '-' && !options.json && !options.string) note(`Stored ${type === 'map' ? 'a map' : kindOf(value)}.`);
}

/** Handles `hearsay get KEY | hearsay set KEY -`. Returns false if `input` is anything else. */
async function writeBack(key: string, input: string, options: WriteOptions): Promise<boolean> {
  if (options.string || options.ttl !== undefined) return false;
  // If the key is missing or cannot be read, the input is a new value.
  const stored = await printedAs(input, key, options).catch(() => undefined);
  if (stored === undefined) return false;
  const { type, value, ttlMs } = stored;
  // The request is still sent, for its quorum and its session.
  await printWritten(options, await ask(options, 'PUT', key, placeQuery(options, type), { value, ttlMs }));
  noteUnchanged(options);
  return true;
}

function noteUnchanged({ json }: PlaceOptions): void {
  if (!json) note('The value and its type are unchanged: this is what "hearsay get" prints for it.');
}

const TAGGED: Readonly<Record<string, string>> = {
  $bigint: 'a bigint',
  $bytes: 'bytes',
  $date: 'a date',
  $number: 'a number',
};

function kindOf(value: Json): string {
  if (value === null) return 'null';
  if (value === '') return 'an empty string';
  if (typeof value !== 'object') return `a ${typeof value}`;
  if (Array.isArray(value)) return 'a JSON array';
  return Object.entries(TAGGED).find(([tag]) => tag in value)?.[1] ?? 'a JSON object';
}

export async function incr(key: string, amount: number, options: PlaceOptions): Promise<void> {
  await refuseMixing(key, 'counter', options);
  const query = placeQuery(options, 'counter');
  const answer = await ask<Written>(options, 'POST', key, query, { op: 'add', amount });
  if (!options.json && answer.value !== undefined) await print(valueText(answer.value));
  await printWritten(options, answer);
}

/** `add` and `remove`: sends one request per element. If one fails, others may still have been written. */
export async function changeSet(
  op: 'add' | 'remove',
  key: string,
  texts: readonly string[],
  options: WriteOptions,
): Promise<void> {
  const query = placeQuery(options, 'set');
  const parsed = texts.map((text) => parseValue(text, options));
  const values = await asFieldValues(key, parsed, options);
  if (op === 'add') await refuseMixing(key, options.type ?? 'set', options);
  const misses = new Misses<Json>();
  await forEach(values, options, async (value) =>
    misses.count(value, await ask(options, 'POST', key, query, { op, value, ttlMs: options.ttl })),
  );
  if (misses.first !== undefined && !options.json) note(`Nothing to remove: the set lacks ${misses.text}.`);
}

/** `hearsay list`: sends the changes one after another, because their order matters. */
export async function changeList(key: string, changes: readonly object[], options: WriteOptions): Promise<void> {
  // A list is stored as a map. The request says `map` and not `list`, because scripts read that in the answer.
  const query = placeQuery(options, 'map');
  await refuseMixing(key, 'list', options);
  for (const [at, change] of changes.entries()) {
    const answer = await ask<Written>(options, 'POST', key, query, change).catch((error: unknown) => {
      throw at + 1 < changes.length ? asPartial(error) : error;
    });
    await printWritten(options, answer);
    if (answer.dots.length === 0 && !options.json) note('Nothing to remove: the list has no item at that index.');
  }
}

export function insertions(texts: readonly string[], index: number | undefined, options: WriteOptions): object[] {
  return texts.map((text, i) => ({
    op: 'insert',
    value: parseValue(text, options),
    index: index === undefined || index < 0 ? index : index + i,
    ttlMs: options.ttl,
  }));
}

export async function setFlags(value: boolean, keys: readonly string[], options: WriteOptions): Promise<void> {
  const isPiped = await arePiped(keys, options);
  const misses = new Misses<string>();
  for await (const some of isPiped ? pipedKeys(options) : [keys]) {
    await forEach(
      some,
      options,
      async (each) => {
        if (value) await refuseMixing(each, options.type ?? 'flag', options);
        return misses.count(
          each,
          await ask(options, 'PUT', each, placeQuery(options, 'flag'), { value, ttlMs: options.ttl }),
        );
      },
      isPiped,
    );
  }
  await noteMissedKeys('disable', misses, options);
}

export async function del(keys: readonly string[], options: DeleteOptions): Promise<void> {
  const { cascade, field, type = 'map' } = options;
  const isOfRows = field === undefined && type === 'map';
  if (cascade && !isOfRows) throw usageFailure('--cascade deletes whole rows. Omit --field and --type.');
  const misses = new Misses<string>();
  const trashed: string[] = [];
  const deleted = { named: new Array<string>(), count: 0 };
  const deleteKey = async (key: string): Promise<object> => {
    const answer = await ask<Written>(options, 'DELETE', key, { ...placeQuery(options), cascade });
    if (answer.dots.length > 0 && deleted.count++ < NAMED_MAX) deleted.named.push(key);
    if (answer.isTrashed !== true) return misses.count(key, answer);
    trashed.push(key);
    return answer;
  };
  try {
    const isPiped = await arePiped(keys, options);
    for await (const some of isPiped ? pipedKeys(options) : [keys]) await forEach(some, options, deleteKey, isPiped);
  } catch (error) {
    if (!options.json) noteDeleted(deleted.named, deleted.count);
    throw error;
  } finally {
    if (!options.json) noteTrashed(trashed);
  }
  await noteMissedKeys('del', misses, options);
}

/** Each key has its own request, so an error does not mean that nothing was deleted. */
function noteDeleted(named: readonly string[], count: number): void {
  if (count === 0) return;
  const more = count > named.length ? ` and ${exactCountText(count - named.length)} more` : '';
  note(`Deleted in spite of the error: ${named.toSorted().map(jsonText).join(', ')}${more}.`);
}

function noteTrashed([first, ...others]: readonly string[]): void {
  if (first === undefined) return;
  const subject = others.length === 0 ? 'is' : `and ${exactCountText(others.length)} more are`;
  note(`${jsonText(first)} ${subject} in the trash. "hearsay trash restore" brings a row back.`);
}

async function* pipedKeys({ json, encoding }: PlaceOptions): AsyncGenerator<readonly string[], void> {
  let count = 0;
  for await (const keys of keysFromInput(encoding)) {
    count += keys.length;
    yield keys;
  }
  if (count === 0 && !json) note('Nothing to do: standard input has no keys.');
}

/**
 * Whether to read the keys from standard input. `-` alone means yes, but after `--` it is a key. It is also a key if
 * nothing is piped (on a terminal or in a service) and a key of that name exists.
 */
async function arePiped(keys: readonly string[], options: PlaceOptions): Promise<boolean> {
  if (keys.length !== 1 || keys[0] !== '-' || (shellSession()?.words ?? process.argv).at(-2) === '--') return false;
  return !fstatSync(0).isCharacterDevice() || (await typesAt('-', [], options)).length === 0;
}

/**
 * Writes the items concurrently in batches, and prints the results in order. In a session it writes one at a time,
 * because each request needs the token from the previous one. If a write fails, it finishes that batch, and then
 * throws the first error, unless that is only a missed quorum and another is worse.
 */
async function forEach<Item>(
  items: readonly Item[],
  options: PlaceOptions,
  write: (item: Item) => Promise<object>,
  isPiped = false,
): Promise<void> {
  const size = options.session === undefined ? AT_A_TIME : 1;
  for (let at = 0; at < items.length; at += size) {
    const results = await Promise.allSettled(items.slice(at, at + size).map(write));
    for (const result of results) if (result.status === 'fulfilled') await printWritten(options, result.value);
    const errors = results.flatMap((result): unknown[] => (result.status === 'rejected' ? [result.reason] : []));
    if (errors.length === 0) continue;
    const mayBeMore = isPiped || at + size < items.length;
    throw errors.find((error) => !isKept(error)) ?? (mayBeMore ? asPartial(errors[0]) : errors[0]);
  }
}

const isKept = (error: unknown): error is Failure => error instanceof Failure && error.exitCode === EXIT.kept;

/** A command that stops at a missed quorum has kept only its writes up to there. */
function asPartial(error: unknown): unknown {
  if (!isKept(error)) return error;
  const { code, message, hint = '' } = error;
  return new Failure(EXIT.outcomeUnknown, code, `${message} Any later writes of this command were not made.`, { hint });
}

/** The commands that have reported a sloppy write, by their options. One command may write thousands of keys. */
const warned = new WeakSet<PlaceOptions>();

function printWritten(options: PlaceOptions, answer: Partial<Written>): Promise<void> | undefined {
  if (options.json) return printJson(answer);
  const heading = answer.isTrashed ? 'Deleted, but not all' : 'Stored, but not shown';
  for (const warning of answer.warnings ?? []) note(`${heading}: ${warning}.`);
  if (answer.isSloppy !== true || warned.has(options)) return undefined;
  warned.add(options);
  note('The write relies on members that do not hold the space. Reads may miss it until its holders are back.');
  return undefined;
}
