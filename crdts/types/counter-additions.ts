/** Changes a counter by an amount that may exceed a safe integer. */
import { HearsayError } from '../errors/error.ts';

/**
 * The maximum number of additions per imported counter. Each addition rewrites the record, so this many take a few
 * milliseconds. The limit matters because any client with write access can import many counters at once.
 */
const ADDITIONS_MAX = 33;
const AMOUNT_MAX = BigInt(Number.MAX_SAFE_INTEGER);

/** Splits `sum` into amounts that a counter can add. Throws `InvalidAmount` if that takes too many. */
export function additionsOf(sum: bigint): number[] {
  const count = (sum < 0n ? -sum : sum) / AMOUNT_MAX;
  if (count >= ADDITIONS_MAX)
    throw new HearsayError(
      'InvalidAmount',
      'One write can change a counter by at most 2^58. The given value is too far from the current one.',
    );
  const whole = sum < 0n ? -Number.MAX_SAFE_INTEGER : Number.MAX_SAFE_INTEGER;
  const rest = Number(sum % AMOUNT_MAX);
  // Add 0 if necessary, so that a counter with the value 0 is still created.
  return [...Array.from({ length: Number(count) }, () => whole), ...(rest === 0 && count > 0n ? [] : [rest])];
}
