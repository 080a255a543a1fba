/** The commands for lists that do not block. */
import type { List } from '../../../../crdts/handles/handles.ts';
import { bytesOf, valueOf } from '../data/values.ts';
import { COUNTED_LISTS_MAX, WORK_MAX } from '../limits.ts';
import { type Bytes, OK, RedisError, type Reply } from '../replies.ts';
import {
  arityError,
  type Call,
  type Command,
  type Commands,
  countOf,
  KEYS,
  numberOf,
  reading,
  syntaxError,
  writing,
} from './command.ts';

type End = 'left' | 'right';

interface Counted {
  readonly list: List<void>;
  /** When the command began. */
  readonly length: number;
}

/** Counting may take several attempts for a long list. After that, any index is found quickly (crdts/lists/list-counts.ts). */
function listAt(call: Call, name: Bytes): Counted {
  const key = call.key(name);
  key.expect('list');
  const list = key.list();
  // This charge limits a `MULTI` to as many lists as the cache of counts holds. With more, the cache would lose counts
  // between two attempts (transaction.ts), and the counting would never finish.
  call.transaction.spend(WORK_MAX / COUNTED_LISTS_MAX);
  return { list, length: call.transaction.keeping(() => list.length) };
}

function endOf(word: Bytes): End {
  const end = word.toLowerCase();
  if (end !== 'left' && end !== 'right') throw syntaxError();
  return end;
}

/** Converts two inclusive indexes, of which a negative one counts from the end, to the arguments of `slice`. */
function rangeOf(first: number, last: number, length: number): [start: number, end: number] {
  const start = first < 0 ? Math.max(0, length + first) : first;
  const end = Math.min(length, (last < 0 ? length + last : last) + 1);
  return start < end ? [start, end] : [0, 0];
}

const push = (end: End, mustExist: boolean): Command =>
  writing(-3, (call, [name, ...values]) => {
    const { list, length } = listAt(call, name);
    if (mustExist && length === 0) return 0;
    // Positions stay short if each item follows the previous one.
    const ordered = end === 'left' ? values.toReversed() : values;
    for (const [index, bytes] of ordered.entries()) {
      if (end === 'left') list.insert(index, valueOf(bytes));
      else list.push(valueOf(bytes));
    }
    return length + values.length;
  });

const pop = (end: End): Command =>
  writing(-2, (call, [name, ...rest]) => {
    if (rest.length > 1) throw arityError(call.name);
    const wanted = rest.length > 0 ? countOf(rest[0]) : undefined;
    const { list, length } = listAt(call, name);
    if (length === 0) return wanted === undefined ? null : { type: 'no array' };
    const count = Math.min(wanted ?? 1, length);
    const start = end === 'left' ? 0 : length - count;
    const values = list.slice(start, start + count).map(bytesOf);
    list.delete(start, count);
    if (wanted === undefined) return values[0] ?? null;
    return end === 'left' ? values : values.toReversed();
  });

function move(call: Call, from: Bytes, to: Bytes, fromEnd: End, toEnd: End): Reply {
  const source = listAt(call, from).list;
  const item = source.at(fromEnd === 'left' ? 0 : -1);
  if (item === undefined) return null;
  const value = item.value ?? null;
  const target = listAt(call, to);
  // In the other order, a list of one item would be empty in between, and lose its deadline.
  target.list.insert(toEnd === 'left' ? 0 : target.length, value);
  source.remove(item.id);
  return bytesOf(value);
}

export const LIST_COMMANDS: Commands = {
  llen: reading(2, (call, [name]) => listAt(call, name).length),
  lindex: reading(3, (call, [name, index]) => {
    const { list, length } = listAt(call, name);
    const value = length === 0 ? undefined : list.get(numberOf(index));
    return value === undefined ? null : bytesOf(value);
  }),
  lrange: reading(4, (call, [name, from, to]) => {
    const [first, last] = [numberOf(from), numberOf(to)];
    const { list, length } = listAt(call, name);
    return list.slice(...rangeOf(first, last, length)).map(bytesOf);
  }),

  lpush: push('left', false),
  rpush: push('right', false),
  lpushx: push('left', true),
  rpushx: push('right', true),
  lpop: pop('left'),
  rpop: pop('right'),
  lmove: writing(5, (call, [from, to, fromEnd, toEnd]) => move(call, from, to, endOf(fromEnd), endOf(toEnd)), KEYS.two),
  rpoplpush: writing(3, (call, [from, to]) => move(call, from, to, 'right', 'left'), KEYS.two),
  lset: writing(4, (call, [name, at, bytes]) => {
    const { list, length } = listAt(call, name);
    if (length === 0) throw new RedisError('ERR no such key');
    const index = numberOf(at);
    if (index >= length || index < -length) throw new RedisError('ERR index out of range');
    list.set(index, valueOf(bytes));
    return OK;
  }),
  ltrim: writing(4, (call, [name, from, to]) => {
    const [first, last] = [numberOf(from), numberOf(to)];
    const { list, length } = listAt(call, name);
    const [start, end] = rangeOf(first, last, length);
    if (end < length) list.delete(end, length - end);
    if (start > 0) list.delete(0, start);
    return OK;
  }),
  lrem: writing(4, (call, [name, times, bytes]) => {
    const count = numberOf(times);
    const { list } = listAt(call, name);
    const ids: string[] = [];
    for (const { id, value = null } of list.items({ reverse: count < 0 })) {
      if (bytesOf(value) === bytes) ids.push(id);
      if (count !== 0 && ids.length === Math.abs(count)) break;
    }
    // Each removal looks for the first item that is left, so the front goes last.
    for (const id of count < 0 ? ids : ids.toReversed()) list.remove(id);
    return ids.length;
  }),
  linsert: writing(5, (call, [name, side, pivot, bytes]) => {
    if (!/^(before|after)$/i.test(side)) throw syntaxError();
    const { list, length } = listAt(call, name);
    if (length === 0) return 0;
    let index = 0;
    for (const value of list) {
      if (bytesOf(value) === pivot) break;
      index++;
    }
    if (index === length) return -1;
    list.insert(side.toLowerCase() === 'after' ? index + 1 : index, valueOf(bytes));
    return length + 1;
  }),
};
