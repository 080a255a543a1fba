/**
 * A compact encoding of the dots that both replicas have seen and this one has removed. It tells a peer that was
 * offline for a long time which of its values are gone.
 *
 * Encoded as a clock, these dots would need at least two bytes per interval. If 1,000 of 100,000 records were removed,
 * this encoding needs about one byte per removed record. It stores the lengths of the alternating ranges of live and
 * removed dots:
 *
 *     seen      1 2 3 4 5 6 7 8 9 10 …      removed: 4, 5, 9
 *     lengths   3 live, 2 removed, 3 live, 1 removed
 *
 * Each length becomes a series of yes-or-no questions ("over 1? over 3? over 7?"). An adaptive arithmetic coder encodes
 * the answers, using fewer bits for likelier ones. It estimates the probabilities from the answers so far. The decoder
 * sees the same answers and makes the same estimates, so the probabilities need not be sent.
 *
 * The result is transmitted, as the field `gone` of `alive`. The decoder must compute exactly the encoder's
 * probabilities, so the priors, `ANSWERS_MAX`, `CERTAIN` and the rounding are all part of the protocol.
 *
 * Source: Rissanen, Langdon, *Arithmetic coding* (1979). The coder divides its range as in Mahoney's lpaq.
 */
import { malformed, type Reader, Writer } from '../../../../crdts/encoding/bytes.ts';
import { Clock, gapsIn } from '../../../../crdts/causality/clock.ts';

/** Ranges of removed dots per message. Decoding time depends on the ranges, and few bytes can encode many. */
export const GONE_RANGES_MAX = 250_000;

/** Lengths are safe integers. */
const LENGTH_BITS_MAX = 53;
/** After this many answers the counts are halved, so that recent answers weigh more. */
const ANSWERS_MAX = 250;
/** The integer that represents probability 1. */
const CERTAIN = 65_536;

/**
 * Encodes or decodes one answer. `ofYes` is the probability of yes, out of `CERTAIN`. The encoder writes and returns
 * `answer`. The decoder ignores it and returns the decoded answer.
 */
interface Coder {
  code(ofYes: number, answer: boolean): boolean;
}

/** Adaptive probability of yes for one question. The counts start with a small prior for each answer. */
class BitModel {
  #yes = 0.4;
  #all = 0.8;

  code(coder: Coder, wanted: boolean): boolean {
    const answer = coder.code(Math.floor((this.#yes / this.#all) * (CERTAIN - 2)) + 1, wanted);
    if (answer) this.#yes++;
    if (++this.#all > ANSWERS_MAX) {
      this.#yes /= 2;
      this.#all /= 2;
    }
    return answer;
  }
}

/** The model for one kind of range length. Lengths are 0 or more. */
class Lengths {
  readonly #isLonger = Array.from({ length: LENGTH_BITS_MAX }, () => new BitModel());
  readonly #isInUpperHalf = Array.from({ length: LENGTH_BITS_MAX }, () => new BitModel());

  /** Encodes and returns `length`, or decodes and returns the next length. */
  code(coder: Coder, length: number): number {
    const wanted = length + 1;
    let bits = 0;
    while ((this.#isLonger[bits] as BitModel).code(coder, wanted >= 2 ** (bits + 1)))
      if (++bits === LENGTH_BITS_MAX) throw malformed('removed dots exceed their scope');
    let coded = 1;
    for (let bit = bits - 1; bit >= 0; bit--) {
      const answer = Math.floor(wanted / 2 ** bit) % 2 === 1;
      // After the first bit, both values are about equally likely.
      const isFirst = bit === bits - 1;
      const isUpper = isFirst
        ? (this.#isInUpperHalf[bits] as BitModel).code(coder, answer)
        : coder.code(CERTAIN / 2, answer);
      coded = 2 * coded + Number(isUpper);
    }
    return coded - 1;
  }
}

/** Returns a copy with the actors in the order of their ids, for two replicas that have built the clock separately. */
export function inActorOrder(clock: Clock): Clock {
  const sorted = new Clock();
  for (const actor of [...clock.actors()].sort())
    for (const { from, to } of clock.intervalsOf(actor)) sorted.add(actor, from, to);
  return sorted;
}

/** Encodes the dots of `seen` that are not in `held`. Returns null if they do not fit one message. */
export function packGone(seen: Clock, held: Clock): Uint8Array | null {
  const ranges: number[] = [];
  let position = 0;
  let end = 0;
  seen.forEach((actor, from, to) => {
    for (const gap of gapsIn(held, actor, from, to)) {
      const start = position + gap.from - from;
      ranges.push(start - end, gap.to - gap.from);
      end = start + gap.to - gap.from + 1;
    }
    position += to - from + 1;
  });
  if (ranges.length / 2 > GONE_RANGES_MAX) return null;
  const packer = new Packer(ranges.length / 2);
  const kinds = [new Lengths(), new Lengths()] as const;
  ranges.forEach((length, i) => kinds[(i % 2) as 0 | 1].code(packer, length));
  return packer.finish();
}

/** Decodes the output of `packGone` and returns the removed dots. Throws `Malformed`. */
export function readGone(seen: Clock, reader: Reader): Clock {
  const gone = new Clock();
  const count = reader.varint();
  if (count > GONE_RANGES_MAX) throw malformed('too many removed dots');
  const unpacker = new Unpacker(reader);
  const kinds = [new Lengths(), new Lengths()] as const;
  // For the current range: the live dots still to skip before it, and the removed dots left in it.
  let before = 0;
  let left = 0;
  let ranges = 0;
  seen.forEach((actor, from, to) => {
    for (let next = from; next <= to && (left > 0 || ranges < count); ) {
      if (left === 0) {
        before = kinds[0].code(unpacker, 0);
        left = kinds[1].code(unpacker, 0) + 1;
        ranges++;
      }
      const skipped = Math.min(before, to - next + 1);
      before -= skipped;
      next += skipped;
      const taken = Math.min(left, to - next + 1);
      if (taken > 0) gone.add(actor, next, next + taken - 1);
      left -= taken;
      next += taken;
    }
  });
  if (left > 0 || ranges < count) throw malformed('removed dots exceed their scope');
  return gone;
}

/**
 * The arithmetic encoder. Each answer narrows the range from low to high. A leading byte is written once it is fixed.
 */
class Packer implements Coder {
  readonly #writer = new Writer();
  #low = 0;
  #high = 2 ** 32 - 1;

  constructor(count: number) {
    this.#writer.varint(count);
  }

  code(ofYes: number, answer: boolean): boolean {
    const middle = middleOf(this.#low, this.#high, ofYes);
    if (answer) this.#high = middle;
    else this.#low = middle + 1;
    while ((this.#low ^ this.#high) >>> 24 === 0) {
      this.#writer.byte(this.#low >>> 24);
      this.#low = (this.#low << 8) >>> 0;
      this.#high = ((this.#high << 8) | 0xff) >>> 0;
    }
    return answer;
  }

  /** The decoder reads zeros past the end, so at most one more byte is needed. */
  finish(): Uint8Array {
    if (this.#low > 0) this.#writer.byte((this.#low >>> 24) + 1);
    return this.#writer.finish();
  }
}

class Unpacker implements Coder {
  readonly #reader: Reader;
  #low = 0;
  #high = 2 ** 32 - 1;
  #at = 0;

  constructor(reader: Reader) {
    this.#reader = reader;
    for (let i = 0; i < 4; i++) this.#shift();
  }

  #shift(): void {
    const byte = this.#reader.done ? 0 : this.#reader.byte();
    this.#at = ((this.#at << 8) | byte) >>> 0;
  }

  code(ofYes: number): boolean {
    const middle = middleOf(this.#low, this.#high, ofYes);
    const answer = this.#at <= middle;
    if (answer) this.#high = middle;
    else this.#low = middle + 1;
    while ((this.#low ^ this.#high) >>> 24 === 0) {
      this.#low = (this.#low << 8) >>> 0;
      this.#high = ((this.#high << 8) | 0xff) >>> 0;
      this.#shift();
    }
    return answer;
  }
}

const middleOf = (low: number, high: number, ofYes: number): number =>
  low + Math.floor(((high - low) * ofYes) / CERTAIN);
