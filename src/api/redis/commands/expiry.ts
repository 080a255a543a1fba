/** The `EXPIRE` and `TTL` families. They use the key's deadline (crdts/deadlines/deadline.ts). */
import { isInt64 } from '../data/values.ts';
import { type Bytes, quoted, RedisError } from '../replies.ts';
import { type Call, type Command, type Commands, integerOf, reading, writing } from './command.ts';

/** How a time is given: in seconds or milliseconds, from now or since 1970. These are the options of `SET`. */
export type TimeUnit = 'ex' | 'px' | 'exat' | 'pxat';

export const isTimeUnit = (word: string): word is TimeUnit => /^[ep]x(at)?$/.test(word);

/** The end of the year 9999. Every reader can show it as a date. */
const DEADLINE_MS_MAX = 253_402_300_799_999n;

export const invalidTime = ({ name }: Call): RedisError =>
  new RedisError(`ERR invalid expire time in '${name}' command`);

/** Returns the milliseconds from now, which are 0 or less for a time that has passed. */
export function ttlMsOf(call: Call, unit: TimeUnit, amount: bigint): number {
  const nowMs = BigInt(call.transaction.nowMs());
  const givenMs = unit.startsWith('e') ? 1_000n * amount : amount;
  const atMs = unit.endsWith('at') ? givenMs : nowMs + givenMs;
  if (!isInt64(givenMs) || !isInt64(atMs)) throw invalidTime(call);
  if (atMs > DEADLINE_MS_MAX)
    throw new RedisError(`UNSUPPORTED invalid expire time in '${call.name}' command: it must be by the year 9999`);
  return Number(atMs - nowMs);
}

/** Returns whether the options allow a change from one time to live to another. A key without one has an infinite one. */
function conditionOf(words: readonly Bytes[]): (currentMs: number, wantedMs: number) => boolean {
  const unknown = words.find((word) => !/^(nx|xx|gt|lt)$/i.test(word));
  if (unknown !== undefined) throw new RedisError(`ERR Unsupported option ${quoted(unknown).slice(1, -1)}`);
  const options = new Set(words.map((word) => word.toLowerCase()));
  if (options.has('nx') && options.size > 1)
    throw new RedisError('ERR NX and XX, GT or LT options at the same time are not compatible');
  if (options.has('gt') && options.has('lt'))
    throw new RedisError('ERR GT and LT options at the same time are not compatible');
  return (currentMs, wantedMs) => {
    if (options.has(currentMs === Infinity ? 'xx' : 'nx')) return false;
    if (options.has('gt')) return wantedMs > currentMs;
    return !options.has('lt') || wantedMs < currentMs;
  };
}

const expire = (unit: TimeUnit): Command =>
  writing(-3, (call, [name, amount, ...options]) => {
    const isAllowed = conditionOf(options);
    const ttlMs = ttlMsOf(call, unit, integerOf(amount));
    const key = call.key(name);
    if (!key.has() || (options.length > 0 && !isAllowed(key.ttlMs() ?? Infinity, ttlMs))) return 0;
    if (ttlMs > 0) key.expire(ttlMs);
    else key.remove(call.isAlone && !call.keyspace.space.isValidated);
    return 1;
  });

const ttl = (unit: TimeUnit): Command =>
  reading(2, (call, [name]) => {
    const key = call.key(name);
    const ttlMs = key.ttlMs();
    if (ttlMs === undefined) return key.has() ? -1 : -2;
    const ms = unit.endsWith('at') ? call.transaction.nowMs() + ttlMs : ttlMs;
    return unit.startsWith('e') ? Math.round(ms / 1_000) : ms;
  });

export const EXPIRY_COMMANDS: Commands = {
  expire: expire('ex'),
  pexpire: expire('px'),
  expireat: expire('exat'),
  pexpireat: expire('pxat'),
  ttl: ttl('ex'),
  pttl: ttl('px'),
  expiretime: ttl('exat'),
  pexpiretime: ttl('pxat'),
  persist: writing(2, (call, [name]) => {
    const key = call.key(name);
    if (key.ttlMs() === undefined) return 0;
    key.persist();
    return 1;
  }),
};
