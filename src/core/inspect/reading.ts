/** Computes a record's value by the rule of its type. */
import type { ParsedPath } from '../../../crdts/encoding/path.ts';
import type { Entry } from '../../../crdts/records/record.ts';
import { counterValue, isCounterPresent } from '../../../crdts/types/counter.ts';
import { registerValue } from '../../../crdts/types/register.ts';
import { isOn } from '../../../crdts/types/toggle.ts';
import type { Value } from '../../../crdts/encoding/value.ts';
import { unreachable } from '../protocol/unreachable.ts';

/**
 * Returns a register's value, a counter's sum (a bigint beyond ±(2^53 − 1)), or true for a flag or element that is on.
 * Returns undefined if there is no value.
 */
export function valueOf(type: ParsedPath['type'], entries: readonly Entry[], nowMs: number): Value | undefined {
  switch (type) {
    case 'register':
      return registerValue(entries, nowMs);
    case 'counter':
      return isCounterPresent(entries) ? plainNumber(counterValue(entries)) : undefined;
    case 'flag':
    case 'flag-disable-wins':
    case 'set':
    case 'set-remove-wins':
      return isOn(entries, nowMs) ? true : undefined;
    default:
      return unreachable(type);
  }
}

/** Converts to a number if that is exact. */
export const plainNumber = (sum: bigint): number | bigint => (Number.isSafeInteger(Number(sum)) ? Number(sum) : sum);
