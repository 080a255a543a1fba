/** The commands for strings and integers. data/cell.ts explains how they merge. */
import { Place } from '../../../../crdts/handles/handles.ts';
import { appDataError, isRow } from '../data/app-data.ts';
import type { Key } from '../data/key.ts';
import { isInt64 } from '../data/values.ts';
import { type Bytes, OK, RedisError, type Reply } from '../replies.ts';
import {
  type Call,
  type Commands,
  integerOf,
  KEYS,
  numberOf,
  pairsOf,
  reading,
  syntaxError,
  writing,
} from './command.ts';
import { invalidTime, isTimeUnit, type TimeUnit, ttlMsOf } from './expiry.ts';

interface Options {
  readonly flags: ReadonlySet<string>;
  readonly time?: readonly [TimeUnit, Bytes] | undefined;
}

/** Parses the options of `SET` or `GETEX`. `known` are those without a value. */
function optionsOf(words: readonly Bytes[], known: readonly string[]): Options {
  const flags = new Set<string>();
  let time: Options['time'];
  for (let at = 0; at < words.length; at++) {
    const word = words[at]!.toLowerCase();
    if (known.includes(word)) {
      flags.add(word);
      continue;
    }
    at++;
    if (!isTimeUnit(word) || at === words.length || (time?.[0] ?? word) !== word) throw syntaxError();
    time = [word, words[at]!];
  }
  if (flags.has('nx') && flags.has('xx')) throw syntaxError();
  if (time !== undefined && (flags.has('keepttl') || flags.has('persist'))) throw syntaxError();
  return { flags, time };
}

function ttlMsIn(call: Call, { time }: Options): number | undefined {
  if (time === undefined) return undefined;
  const amount = integerOf(time[1]);
  if (amount <= 0n) throw invalidTime(call);
  return ttlMsOf(call, time[0], amount);
}

/** Replaces all types of the key. Without `ttlMs`, it no longer expires. */
function replace({ transaction }: Call, key: Key, bytes: Bytes, ttlMs?: number | 'keep'): void {
  const prefix = Place.prefixOf(key);
  // The member may not know the row's collection.
  if (isRow(transaction, prefix))
    throw appDataError(prefix, 'A string would erase it. Use another key, or delete this one with "hearsay del".');
  if (typeof ttlMs === 'number' && ttlMs <= 0) return key.remove();
  if (ttlMs === 'keep') key.keepTtl();
  const mayExpire = ttlMs === undefined && key.hasDeadline;
  key.write(key.cell.replacement(bytes));
  if (typeof ttlMs === 'number') key.expire(ttlMs);
  else if (mayExpire) key.persist();
}

function set(call: Call, name: Bytes, bytes: Bytes, words: readonly Bytes[]): Reply {
  const options = optionsOf(words, ['nx', 'xx', 'get', 'keepttl']);
  const { flags } = options;
  const ttlMs = ttlMsIn(call, options);
  const key = call.key(name);
  const before = flags.has('get') ? key.string() : null;
  if ((flags.has('nx') && key.has()) || (flags.has('xx') && !key.has())) return before;
  replace(call, key, bytes, flags.has('keepttl') ? 'keep' : ttlMs);
  return flags.has('get') ? before : OK;
}

/** Returns false, and writes nothing, if `mustBeNew` and a key exists. */
function setAll(call: Call, words: readonly Bytes[], mustBeNew: boolean): boolean {
  const pairs = Array.from(pairsOf(call, words), ([name, bytes]) => [call.key(name), bytes] as const);
  if (mustBeNew && pairs.some(([key]) => key.has())) return false;
  for (const [key, bytes] of pairs) replace(call, key, bytes);
  return true;
}

function add(key: Key, amount: bigint): Reply {
  if (!isInt64(amount)) throw new RedisError('ERR decrement would overflow');
  const sum = key.cell.add(integerOf(key.string() ?? '0'), amount);
  key.keepTtl();
  return sum;
}

export const STRING_COMMANDS: Commands = {
  get: reading(2, (call, [name]) => call.key(name).string()),
  mget: reading(-2, (call, names) => names.map((name) => call.key(name).cell.get()), KEYS.all),
  strlen: reading(2, (call, [name]) => call.key(name).string()?.length ?? 0),
  getrange: reading(4, (call, [name, from, to]) => {
    const [first, last] = [numberOf(from), numberOf(to)];
    const bytes = call.key(name).string() ?? '';
    const offsetOf = (index: number): number => (index < 0 ? Math.max(0, bytes.length + index) : index);
    return first < 0 && first > last ? '' : bytes.slice(offsetOf(first), offsetOf(last) + 1);
  }),

  set: writing(-3, (call, [name, bytes, ...options]) => set(call, name, bytes, options)),
  setex: writing(4, (call, [name, seconds, bytes]) => set(call, name, bytes, ['ex', seconds])),
  psetex: writing(4, (call, [name, ms, bytes]) => set(call, name, bytes, ['px', ms])),
  getset: writing(3, (call, [name, bytes]) => set(call, name, bytes, ['get'])),
  setnx: writing(3, (call, words) => Number(setAll(call, words, true))),
  msetnx: writing(-3, (call, words) => Number(setAll(call, words, true)), KEYS.pairs),
  mset: writing(
    -3,
    (call, words) => {
      setAll(call, words, false);
      return OK;
    },
    KEYS.pairs,
  ),
  append: writing(3, (call, [name, more]) => {
    const key = call.key(name);
    const bytes = (key.string() ?? '') + more;
    replace(call, key, bytes, 'keep');
    return bytes.length;
  }),
  getdel: writing(2, (call, [name]) => {
    const key = call.key(name);
    const bytes = key.string();
    if (bytes !== null) key.remove();
    return bytes;
  }),
  getex: writing(-2, (call, [name, ...words]) => {
    const options = optionsOf(words, ['persist']);
    const key = call.key(name);
    const bytes = key.string();
    if (bytes === null) return null;
    const ttlMs = ttlMsIn(call, options);
    if (options.flags.has('persist')) key.persist();
    if (ttlMs === undefined) return bytes;
    if (ttlMs > 0) key.expire(ttlMs);
    else key.remove();
    return bytes;
  }),

  incr: writing(2, (call, [name]) => add(call.key(name), 1n)),
  decr: writing(2, (call, [name]) => add(call.key(name), -1n)),
  incrby: writing(3, (call, [name, amount]) => add(call.key(name), integerOf(amount))),
  decrby: writing(3, (call, [name, amount]) => add(call.key(name), -integerOf(amount))),
};
