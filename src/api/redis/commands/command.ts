/**
 * What a data command is, and the parsers for its arguments. Errors have the texts of Redis 7.0, because libraries match them.
 *
 * A command runs synchronously, and may be run again from its start (data/transaction.ts). It must throw any `RedisError` before
 * its first write, because the other commands of a `MULTI` are still applied.
 */
import type { Key } from '../data/key.ts';
import type { Keyspace } from '../data/keyspace.ts';
import type { Transaction } from '../data/transaction.ts';
import { integerIn } from '../data/values.ts';
import { type Bytes, RedisError, type Reply } from '../replies.ts';
import type { Cursors } from './cursors.ts';

export interface Call {
  /** In lower case. */
  readonly name: string;
  readonly keyspace: Keyspace;
  readonly transaction: Transaction;
  readonly cursors: Cursors;
  /** False inside `MULTI`. */
  readonly isAlone: boolean;
  /** Checks the client's right to read the key, or for a writing command to write it. */
  key(name: Bytes): Key;
}

/** A read or a delete of any size. Outside `MULTI`, other work runs between its pages, and each page of a delete is a batch. */
export interface Paged {
  readonly type: 'paged';
  /** Does a page, and returns the reply after the last one. It changes nothing if it throws. */
  step(call: Call): Reply | undefined;
  /** The size of the reply so far. */
  heldBytes(): number;
}

/** What `COMMAND` reports. */
export interface Signature {
  /** The number of words, with the name. A negative number is a minimum. */
  readonly arity: number;
  readonly isWrite: boolean;
  /** The indexes of the first and the last word that are keys, and the step between them. */
  readonly keys: readonly [number, number, number];
}

/** The arity is checked first, so a command may rely on its fixed arguments. */
export type Arguments = readonly [Bytes, Bytes, Bytes, Bytes, ...Bytes[]];

export interface Command extends Signature {
  readonly run: (call: Call, args: Arguments) => Reply | Paged;
  /** Outside `MULTI`, this takes over if `run` exceeds the limits of one batch. */
  readonly runInSlices?: (call: Call, args: Arguments) => Paged;
}

export interface Request {
  /** In lower case. */
  readonly name: string;
  readonly command: Command;
  readonly args: Arguments;
}

export function keysIn({ command, args }: Request): Bytes[] {
  const [first, last, step] = command.keys;
  const keys: Bytes[] = [];
  for (let at = first; step > 0 && at <= (last < 0 ? args.length + 1 + last : last); at += step)
    keys.push(args[at - 1]!);
  return keys;
}

export type Commands = Readonly<Record<string, Command>>;

export const KEYS = { none: [0, 0, 0], one: [1, 1, 1], two: [1, 2, 1], all: [1, -1, 1], pairs: [1, -1, 2] } as const;

export const reading = (arity: number, run: Command['run'], keys: Signature['keys'] = KEYS.one): Command => ({
  arity,
  isWrite: false,
  keys,
  run,
});

export const writing = (arity: number, run: Command['run'], keys: Signature['keys'] = KEYS.one): Command => ({
  arity,
  isWrite: true,
  keys,
  run,
});

export const syntaxError = (): RedisError => new RedisError('ERR syntax error');

export const arityError = (name: string): RedisError =>
  new RedisError(`ERR wrong number of arguments for '${name}' command`);

export function integerOf(bytes: Bytes): bigint {
  const integer = integerIn(bytes);
  if (integer === undefined) throw new RedisError('ERR value is not an integer or out of range');
  return integer;
}

/** For an index or a count, which may be rounded if it is huge. */
export const numberOf = (bytes: Bytes): number => Number(integerOf(bytes));

export function countOf(bytes: Bytes): number {
  const count = integerIn(bytes) ?? -1n;
  if (count < 0n) throw new RedisError('ERR value is out of range, must be positive');
  return Number(count);
}

/** Of pairs with the same name, the last counts. */
export function pairsOf({ name }: Call, words: readonly Bytes[]): Map<Bytes, Bytes> {
  if (words.length % 2 !== 0) throw arityError(name);
  const pairs = new Map<Bytes, Bytes>();
  for (let at = 0; at < words.length; at += 2) pairs.set(words[at]!, words[at + 1]!);
  return pairs;
}
