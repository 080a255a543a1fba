/** Checks the arguments of keys, leases and queues, so that a mistake is reported by its name and nothing is sent. */
import { overLimit } from '../../../crdts/errors/error.ts';
import { encodeValue } from '../../../crdts/types/register.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { isNameText } from '../../core/protocol/agreement-check.ts';
import { NAME_BYTES_MAX, TTL_MS_MAX, TTL_MS_MIN, VALUE_BYTES_MAX } from '../../core/protocol/agreement.ts';
import { check, checkInteger } from '../../platform/system/checks.ts';

export interface CallOptions {
  /** Maximum wait in milliseconds. Default: 5,000, or 3,000 while no leader can be reached. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export const checkTtl = (name: string, ms: number): void => checkInteger(name, ms, TTL_MS_MIN, TTL_MS_MAX);

export const checkLabel = (name: string, text: string): void =>
  check(
    name,
    text,
    typeof text === 'string' && text !== '' && isNameText(text),
    `a string of 1–${NAME_BYTES_MAX} bytes`,
  );

/** Throws `InvalidValue`, `ValueTooDeep` or `ValueTooLarge`. */
export function encoded(value: unknown): Uint8Array {
  const bytes = encodeValue(value as Value);
  if (bytes.length <= VALUE_BYTES_MAX) return bytes;
  const advice = 'store the data under an ordinary key, and pass the name of that key';
  throw overLimit('ValueTooLarge', 'The size in bytes of an agreed value or job', VALUE_BYTES_MAX, advice);
}
