/** Encodes the values of a request. A body that no node accepts is refused before its JSON can exhaust the memory. */
import type { Value } from '../../../crdts/encoding/value.ts';
import { BODY_BYTES_MAX, type Json, toCountedJson } from '../http/json.ts';
import { ClientError } from './http.ts';

export type Encode = (value: Value) => Json;

/** Returns a `toJson` for all values of one request. That also throws `BodyTooLarge`. */
export function bodyEncoder(): Encode {
  let total = 0;
  const count = (byteCount: number): void => {
    total += byteCount;
    if (total <= BODY_BYTES_MAX) return;
    const text = `The request exceeds ${BODY_BYTES_MAX} bytes, and was not sent. A value can be at most 1 MiB.`;
    throw new ClientError('BodyTooLarge', text, { facts: { limit: BODY_BYTES_MAX } });
  };
  return (value) => toCountedJson(value, count);
}

/** For a request with one value. */
export const sentJson: Encode = (value) => bodyEncoder()(value);
