/**
 * A sum without rounding errors, which is rounded once when it is read. With floating-point additions, a live sum would drift as rows
 * come and go, and two devices would show different sums for the same rows.
 */

/** Every finite number is a whole multiple of 2 to the power of minus this. */
const FRACTION_BITS = 1_088;
const STEP_BITS = 64;

export class ExactSum {
  #scaled = 0n;
  readonly #infinities = { positive: 0, negative: 0 };

  /** Ignores anything but a number or a bigint, and NaN. A `count` of -1 takes the value out again. */
  add(value: unknown, count: 1 | -1 = 1): void {
    if (value === Number.POSITIVE_INFINITY) this.#infinities.positive += count;
    else if (value === Number.NEGATIVE_INFINITY) this.#infinities.negative += count;
    else if (typeof value === 'bigint' || Number.isFinite(value))
      this.#scaled += BigInt(count) * scaled(value as number | bigint);
  }

  get(): number {
    const { positive, negative } = this.#infinities;
    if (positive + negative > 0) return (positive && Number.POSITIVE_INFINITY) + (negative && Number.NEGATIVE_INFINITY);
    const size = this.#scaled < 0n ? -this.#scaled : this.#scaled;
    const dropped = Math.max(0, 4 * size.toString(16).length - STEP_BITS);
    const kept = size >> BigInt(dropped);
    // The lowest bit stands for all dropped ones, so that a tie is rounded as one only if it is exact.
    const rounded = Number(kept << BigInt(dropped) === size ? kept : kept | 1n);
    // The whole power may be too small for a number.
    const half = Math.floor((dropped - FRACTION_BITS) / 2);
    return (this.#scaled < 0n ? -rounded : rounded) * 2 ** half * 2 ** (dropped - FRACTION_BITS - half);
  }
}

function scaled(value: number | bigint): bigint {
  let bits = FRACTION_BITS;
  for (; typeof value === 'number' && !Number.isInteger(value); bits -= STEP_BITS) value *= 2 ** STEP_BITS;
  return BigInt(value) << BigInt(bits);
}
