/** Helpers for validating options. An invalid option throws `InvalidOption`, with its name in `facts.option`. */
import { HearsayError } from '../../../crdts/errors/error.ts';
import type { BiasOption, TtlOption } from '../../../crdts/handles/handles.ts';
import { PATH_BYTES_MAX } from '../../../crdts/encoding/path.ts';
import { PRESENCE_BYTES_MAX } from '../../core/protocol/messages.ts';
import type { PresenceUpdate } from '../../core/protocol/terms.ts';

/**
 * The maximum number of join URLs, or of a leaf's *interests*, which are the key prefixes that it asks to hold. Each
 * URL costs a connection, and each interest is checked for every record.
 */
export const LIST_MAX = 100;

/** Throws `InvalidOption` unless `holds`. `expected` completes the sentence "Option x must be …". */
export function check(option: string, value: unknown, holds: boolean, expected: string): void {
  if (!holds) throw invalid(option, value, expected);
}

/** Throws `InvalidOption` for any option that is not in `names`. */
export function checkNames(options: object, names: readonly string[]): void {
  for (const name of Object.keys(options)) {
    if (!names.includes(name)) throw unknownOption(name, names);
  }
}

export function unknownOption(option: string, names: readonly string[]): HearsayError {
  return new HearsayError('InvalidOption', `Unknown option ${option}. Valid options: ${names.join(', ')}.`, { option });
}

/** Like `checkNames`, but also rejects `options` that are not an object. */
export function checkOptions(options: object, names: readonly string[]): void {
  check('options', options, typeof options === 'object' && options !== null, 'an object');
  checkNames(options, names);
}

export function checkInteger(option: string, value: unknown, min: number, max = Number.MAX_SAFE_INTEGER): void {
  if (isCount(value, min, max)) return;
  throw invalid(option, value, `an integer from ${min.toLocaleString('en-US')} to ${max.toLocaleString('en-US')}`);
}

export const checkFunction = (option: string, value: unknown): void =>
  check(option, value, typeof value === 'function', 'a function');

export const checkSignal = (signal: unknown): void =>
  check('signal', signal, signal === undefined || signal instanceof AbortSignal, 'an AbortSignal');

/** Checks the two options of a call that waits. A timer supports at most 2^31 − 1 ms. */
export function checkWait({ timeoutMs, signal }: { readonly timeoutMs?: unknown; readonly signal?: unknown }): void {
  if (timeoutMs !== undefined) checkInteger('timeoutMs', timeoutMs, 1, 2 ** 31 - 1);
  checkSignal(signal);
}

/** Validates the single option that a handle method accepts. Throws `InvalidOption`. */
export function checkHandleOptions(options: TtlOption & BiasOption, name: 'ttlMs' | 'wins'): void {
  check(name, options, typeof options === 'object', `passed as { ${name}: … }`);
  checkNames(options, [name]);
  const { wins } = options;
  check('wins', wins, wins === undefined || wins === 'on' || wins === 'off', "'on' or 'off'");
}

/** Applies the limits that peers enforce on a presence update. Throws `InvalidOption`. */
export function checkPresence(word: PresenceUpdate): void {
  const { path, author, number, body } = word ?? {};
  const isWord = isBytes(path, PATH_BYTES_MAX) && isBytes(author, 8) && isBytes(body, PRESENCE_BYTES_MAX);
  check('word', word, isWord && isCount(number, 0, Number.MAX_SAFE_INTEGER), 'a presence update');
}

const isBytes = (value: unknown, most: number): boolean => value instanceof Uint8Array && value.length <= most;

export function invalid(option: string, value: unknown, expected: string): HearsayError {
  return new HearsayError('InvalidOption', `Option ${option} must be ${expected}. Got ${shown(value)}.`, { option });
}

/** `others` names what else the caller accepts. Code that a framework also runs on a server often has no store there. */
export function notAStore(given: unknown, others: string): HearsayError {
  const advice = given ? '' : " A page's store is not open on a server, or before open() resolves. Wait until it is.";
  return new HearsayError('InvalidOption', `Expected a store from open(), or ${others}.${advice}`);
}

function shown(value: unknown): string {
  // `String` throws for an object without a prototype.
  if (typeof value === 'object' && value !== null && !('toString' in value)) return 'an object';
  const text = typeof value === 'string' ? JSON.stringify(value) : String(value);
  return text.length > 60 ? `${text.slice(0, 60)}…` : text;
}

export function isCount(value: unknown, least: number, most: number): boolean {
  return Number.isInteger(value) && (value as number) >= least && (value as number) <= most;
}

/** Rejects lone surrogates, which UTF-8 cannot encode. */
export const isText = (value: unknown): value is string => typeof value === 'string' && !/\p{Surrogate}/u.test(value);

export const isList = (value: unknown): value is readonly unknown[] =>
  Array.isArray(value) && value.length > 0 && value.length <= LIST_MAX;

export const hasMethods = (value: unknown, names: readonly string[]): boolean =>
  typeof value === 'object' &&
  value !== null &&
  names.every((name) => typeof (value as Record<string, unknown>)[name] === 'function');
