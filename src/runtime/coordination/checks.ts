/** Checks the arguments of keys, leases and queues, so that a mistake is reported by its name and nothing is sent. */
import { HearsayError, overLimit } from '../../../crdts/error.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/value.ts';
import { isNameText } from '../../core/protocol/agreement-check.ts';
import { NAME_BYTES_MAX, TTL_MS_MAX, TTL_MS_MIN, VALUE_BYTES_MAX } from '../../core/protocol/agreement.ts';

export interface CallOptions {
  /** Maximum wait in milliseconds. Default: 5,000, or 3,000 while no leader can be reached. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export function check(name: string, isValid: boolean, expected: string): void {
  if (!isValid) throw new HearsayError('InvalidOption', `\`${name}\` must be ${expected}.`, { option: name });
}

export function checkInteger(name: string, value: number, min: number, max = Number.MAX_SAFE_INTEGER): void {
  check(name, Number.isInteger(value) && value >= min && value <= max, `an integer from ${min} to ${max}`);
}

export const checkTtl = (name: string, ms: number): void => checkInteger(name, ms, TTL_MS_MIN, TTL_MS_MAX);

export const checkFunction = (name: string, value: unknown): void =>
  check(name, typeof value === 'function', 'a function');

export function checkCall({ timeoutMs, signal }: CallOptions): void {
  if (timeoutMs !== undefined) checkInteger('timeoutMs', timeoutMs, 1, 2 ** 31 - 1);
  check('signal', signal === undefined || signal instanceof AbortSignal, 'an AbortSignal');
}

export const checkLabel = (name: string, text: string): void =>
  check(name, typeof text === 'string' && text !== '' && isNameText(text), `a string of 1–${NAME_BYTES_MAX} bytes`);

/** Throws `InvalidValue`, `ValueTooDeep` or `ValueTooLarge`. */
export function encoded(value: unknown): Uint8Array {
  const bytes = encodeValue(value as Value);
  if (bytes.length <= VALUE_BYTES_MAX) return bytes;
  const advice = 'store the data under an ordinary key, and pass the name of that key';
  throw overLimit('ValueTooLarge', 'The size in bytes of an agreed value or job', VALUE_BYTES_MAX, advice);
}
