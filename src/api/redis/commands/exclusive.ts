/**
 * Says which commands are *exclusive*: a program acts on their reply as if no other client could get the same one. It takes a lock, a
 * job, a number or a one-time token. Connected members take turns at them (permits.ts).
 */
import type { Bytes } from '../replies.ts';
import { keysIn, type Request } from './command.ts';

const EXCLUSIVE: ReadonlySet<string> = new Set([
  ...['setnx', 'msetnx', 'hsetnx', 'getset', 'getdel'],
  ...['lpop', 'rpop', 'lmove', 'rpoplpush', 'spop', 'smove'],
  ...['incr', 'decr', 'incrby', 'decrby', 'hincrby'],
  // The reply 1 means "you were the first".
  ...['sadd', 'srem', 'hdel', 'lrem', 'del', 'unlink'],
  // It writes the whole value, so one of two concurrent ones would be lost.
  'append',
]);

const CONDITION = /^(nx|xx|get)$/i;

const isExclusive = ({ name, args }: Request): boolean =>
  name === 'set' ? args.length > 2 && args.some((word, at) => at >= 2 && CONDITION.test(word)) : EXCLUSIVE.has(name);

/**
 * Returns the keys that need permits, or undefined if none does. A `MULTI` that reads a key and writes one is exclusive too, as
 * `LRANGE` with `LTRIM` is a pop.
 */
export function exclusiveKeysOf(requests: Request | readonly Request[]): Bytes[] | undefined {
  if ('name' in requests) return isExclusive(requests) ? keysIn(requests) : undefined;
  const reads = requests.some(({ command }) => !command.isWrite && command.keys[2] > 0);
  const writes = requests.some(({ command }) => command.isWrite);
  return (reads && writes) || requests.some(isExclusive) ? requests.flatMap(keysIn) : undefined;
}
