/**
 * List positions: strings that sort in list order, with room for a new one between any two.
 *
 * A position consists of one or more *segments*. Each segment has a *number*, the id of its *writer*, and a *step*, and
 * segments sort by those three in turn. Numbers and steps are integers, written so that they sort as text (a0 is 0, a1
 * is 1).
 *
 *     a1K3x9f2Qca1                 one segment: number a1, writer K3x9f2Qc, step a1
 *     a1K3x9f2Qca1a0Zp81mMbda0     a second segment by another writer: sorts between steps a1 and a2 above
 *     a1K3x9f2Qca1a0!a0            a second segment by the same writer, written as "!"
 *
 * A writer that inserts after its own last item keeps the number and takes the next step. Such items form a *sequence*.
 * After another writer's item, it takes the next number. So if two writers each insert several items at the same point,
 * forwards or backwards, their items do not interleave. Writers that take turns appending to the list add no segments.
 * A segment is added only for an insert between two items with no free number between them.
 *
 * Inserting repeatedly into one gap, sometimes before and sometimes after the previous insert, would add a segment at
 * every change of direction. Two rules keep those positions short:
 *
 * - A writer that inserts between its two latest items starts a *sparse* sequence, whose steps are far apart. Its
 *   further inserts there take unused steps in between. To choose one, the writer predicts that each insert goes in the
 *   same direction as the insert two before it. The longer the prediction holds, the more room it leaves on the
 *   predicted side. So n inserts forwards, backwards or alternating use about log n bits, and n inserts on random sides
 *   about n bits. Only one writer uses the steps of a sequence, so its items still stay together.
 * - From the third segment on, numbers are far apart too, so that several writers can insert into one gap without
 *   adding segments.
 *
 * A writer must remember every sequence that it has begun under its id, or it could repeat a position. To bound that
 * memory, it takes a new id after `SEQUENCES_MAX` sequences. It still continues its earlier sequences, but forgets
 * those that it has not used by the next change of id, as a restart would.
 *
 * Invariant: no position is generated twice, by the same writer or by different ones.
 *
 * Positions are stored in the names of fields, and apps see them as the ids of items. Their syntax and their order
 * therefore cannot change.
 *
 * Related: Weidner, Kleppmann, *The Art of the Fugue* (2023), which has the proof for trees of this kind. Unlike this
 * scheme, the package position-strings adds a segment whenever the writer changes, even at the end of the list.
 */

const DIGITS = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';
const WRITER_CHARS = 8;
/** Stands for the writer of the previous segment. */
const SAME = '!';
/** Maximum number of digits in a number. */
const LENGTH_MAX = 8;
/** Bounds the steps of a sparse sequence, and numbers that are spaced out. It fits in `LENGTH_MAX` digits. */
const SPARSE_MAX = 2 ** 47;
/** Distance between spaced-out numbers: it can be halved 32 times, and takes 7 characters. */
const STRIDE = 2 ** 32;
/** Positions are dense up to this many segments, so that ordinary lists have the shortest ones. */
const DENSE_SEGMENTS = 2;
/** Twice as many are kept at most, which is about 10 MB. */
const SEQUENCES_MAX = 25_000;
/** Added to a writer's id to get its next one. It has no factor in common with the number of ids, so none comes twice. */
const WRITER_STRIDE = 134_941_606_358_707;

interface Segment {
  readonly number: number;
  readonly writer: string;
  readonly step: number;
  /** The position up to and including this segment. */
  readonly name: string;
}

/** The consecutive steps that one writer has taken under one number. */
interface Sequence {
  first: number;
  last: number;
  /** The step taken most recently. */
  latest: number;
  sparse?: Sparse | undefined;
}

/** The steps between `low` and `high` are unused, except for the sequence's latest. */
interface Sparse {
  low: number;
  high: number;
  /** Whether each of the last two inserts came after the one before it, the older first. */
  directions: readonly [boolean, boolean];
  /** Number of consecutive inserts whose direction was predicted. */
  streak: number;
}

export class Positions {
  #writer: string;
  /** By `keyOf`: the sequences used since the last change of id, and those used between the last two. */
  #sequences = new Map<string, Sequence>();
  #earlierSequences: Map<string, Sequence> | undefined;

  /** `randomness` is 8 bytes that are unique to this writer and this run of its process. */
  constructor(randomness: Uint8Array) {
    this.#writer = Array.from(randomness.subarray(0, WRITER_CHARS), (byte) => DIGITS[byte % DIGITS.length]).join('');
  }

  /** Returns a new position between the neighbours `left` and `right`. Null stands for that end of the list. */
  between(left: string | null, right: string | null): string {
    if (this.#sequences.size >= SEQUENCES_MAX) {
      this.#writer = writerAfter(this.#writer);
      this.#earlierSequences = this.#sequences;
      this.#sequences = new Map();
    }
    const before = left === null ? [] : (segmentsOf(left) ?? []);
    const behind = right === null ? [] : (segmentsOf(right) ?? []);
    const sparse = this.#divide(before, left, right) ?? this.#divide(behind, left, right);
    if (sparse !== undefined) return sparse;
    let shared = 0;
    while (shared < before.length && shared < behind.length && isSame(before[shared], behind[shared])) shared++;
    const [a, b] = [before[shared], behind[shared]];
    const stem = before.slice(0, shared);
    const isWithinSequence = a !== undefined && b !== undefined && isOneSequence(a, b);
    // Inserting backwards: go before this writer's whole sequence, even if other items precede it or some of it was
    // deleted.
    if (b !== undefined && behind.length === shared + 1 && !isWithinSequence) {
      const sequence = this.#sequenceOf(stem, b);
      if (sequence !== undefined) return positionOf(stem, b, this.#extend(sequence, -1));
    }
    // `right` is a descendant of `left`, or `left` is the start of the list.
    if (a === undefined) return this.#begin(stem, b === undefined ? 0 : b.number - stride(stem, b.number + SPARSE_MAX));
    const last = before.at(-1) as Segment;
    const stemOfLast = before.slice(0, -1);
    const sequence = this.#sequenceOf(stemOfLast, last);
    if (sequence !== undefined && !(isWithinSequence && last === a))
      return positionOf(stemOfLast, last, this.#extend(sequence, 1));
    if (b === undefined || a.number + 1 < b.number)
      return this.#begin(stem, a.number + stride(stem, (b?.number ?? SPARSE_MAX) - a.number));
    const below = before[shared + 1];
    const parent = [...stem, a];
    if (below !== undefined) return this.#begin(parent, below.number + stride(parent, SPARSE_MAX - below.number));
    const isTurn = sequence?.latest === a.step || sequence?.latest === b.step;
    return this.#begin(parent, 0, isTurn && parent.length >= DENSE_SEGMENTS);
  }

  /**
   * Returns a position between `left` and `right` in the sequence of `neighbour`, if that is a sparse sequence of this
   * writer with unused steps there.
   */
  #divide(neighbour: readonly Segment[], left: string | null, right: string | null): string | undefined {
    const stem = neighbour.slice(0, -1);
    const last = neighbour.at(-1);
    const sequence = last && this.#sequenceOf(stem, last);
    if (last === undefined || sequence?.sparse === undefined) return undefined;
    const { sparse, latest } = sequence;
    const [predicted, next] = sparse.directions;
    for (const isAfter of [true, false]) {
      const [low, high] = isAfter ? [latest, sparse.high] : [sparse.low, latest];
      if (high - low < 2) continue;
      const streak = isAfter === predicted ? sparse.streak + 1 : 0;
      // A short streak is likely to be chance, so the step stays in the middle.
      const margin = Math.ceil((high - low) / Math.max(2, streak - 1));
      const step = next ? low + margin : high - margin;
      const name = positionOf(stem, last, step);
      if ((left !== null && name <= left) || (right !== null && name >= right)) continue;
      sequence.latest = step;
      sequence.sparse = { low, high, directions: [next, isAfter], streak };
      return name;
    }
    return undefined;
  }

  #sequenceOf(stem: readonly Segment[], id: SequenceId): Sequence | undefined {
    const key = keyOf(stem, id);
    const sequence = this.#sequences.get(key) ?? this.#earlierSequences?.get(key);
    if (sequence !== undefined) this.#sequences.set(key, sequence);
    return sequence;
  }

  #begin(stem: readonly Segment[], number: number, isSparse = false): string {
    const id = { number, writer: this.#writer };
    const key = keyOf(stem, id);
    const sequence = this.#sequences.get(key);
    // This writer has used the number before, and those items are no longer in the gap.
    if (sequence !== undefined) return positionOf(stem, id, this.#extend(sequence, 1));
    const [low, high] = [-SPARSE_MAX, SPARSE_MAX];
    this.#sequences.set(
      key,
      isSparse
        ? { first: low, last: high, latest: 0, sparse: { low, high, directions: [true, true], streak: 0 } }
        : { first: 0, last: 0, latest: 0 },
    );
    return positionOf(stem, id, 0);
  }

  /** Takes the step after the last of the sequence, or before the first. */
  #extend(sequence: Sequence, direction: 1 | -1): number {
    sequence.sparse = undefined;
    return (sequence.latest = direction > 0 ? ++sequence.last : --sequence.first);
  }
}

/** Identifies a sequence under a stem. */
type SequenceId = Pick<Segment, 'number' | 'writer'>;

/** The start of all positions of a sequence. */
const keyOf = (stem: readonly Segment[], { number, writer }: SequenceId): string =>
  nameOf(stem) + textOf(number) + (stem.at(-1)?.writer === writer ? SAME : writer);

const positionOf = (stem: readonly Segment[], id: SequenceId, step: number): string => keyOf(stem, id) + textOf(step);

function writerAfter(writer: string): string {
  let next = '';
  for (let at = 0, rest = WRITER_STRIDE; at < WRITER_CHARS; at++, rest = Math.floor(rest / DIGITS.length)) {
    rest += DIGITS.indexOf(writer[at] as string);
    next += DIGITS[rest % DIGITS.length] as string;
  }
  return next;
}

/** How far from its neighbour a new number under `stem` goes, when the next number in use is `distance` away. */
const stride = (stem: readonly Segment[], distance: number): number =>
  stem.length < DENSE_SEGMENTS ? 1 : Math.max(1, Math.min(STRIDE, Math.floor(distance / 2)));

const nameOf = (stem: readonly Segment[]): string => stem.at(-1)?.name ?? '';

const isOneSequence = (a: Segment, b: Segment): boolean => a.number === b.number && a.writer === b.writer;
const isSame = (a: Segment | undefined, b: Segment | undefined): boolean =>
  a !== undefined && b !== undefined && isOneSequence(a, b) && a.step === b.step;

/** Returns true if `name` is a well-formed position. This runs for every item scanned, so it allocates nothing. */
export function isPosition(name: string): boolean {
  let at = 0;
  while (at < name.length) {
    const writer = at + 1 + digitsAt(name, at);
    const step = writer + (at > 0 && name[writer] === SAME ? SAME.length : WRITER_CHARS);
    const end = step + 1 + digitsAt(name, step);
    // The negated comparison also catches NaN from an invalid number.
    if (!(end <= name.length)) return false;
    at = end;
  }
  return at > 0;
}

/** Returns the digit count of the number at `at`, or NaN if no number starts there. */
function digitsAt(text: string, at: number): number {
  const code = text.charCodeAt(at);
  const length = code < 91 ? 91 - code : code - 96;
  return length >= 1 && length <= LENGTH_MAX ? length : Number.NaN;
}

/** Returns null if `name` is not a position. */
function segmentsOf(name: string): Segment[] | null {
  const segments: Segment[] = [];
  for (let at = 0; at < name.length; ) {
    const number = readNumber(name, at);
    if (number === null) return null;
    const above = name[number.end] === SAME ? segments.at(-1) : undefined;
    const writerEnd = number.end + (above === undefined ? WRITER_CHARS : SAME.length);
    const writer = above?.writer ?? name.slice(number.end, writerEnd);
    const step = readNumber(name, writerEnd);
    if (step === null) return null;
    at = step.end;
    segments.push({ number: number.value, writer, step: step.value, name: name.slice(0, at) });
  }
  return segments.length === 0 ? null : segments;
}

/**
 * Encodes an integer as text that sorts like it. The first letter gives the sign and the digit count. 0 is a0. Counting
 * up gives a1 … az, b00 …, and counting down gives Zz, Zy … Z0, Yzz ….
 */
function textOf(value: number): string {
  let rest = value < 0 ? -value - 1 : value;
  let length = 1;
  for (; rest >= DIGITS.length ** length; length++) rest -= DIGITS.length ** length;
  if (value < 0) rest = DIGITS.length ** length - 1 - rest;
  let digits = '';
  for (let i = 0; i < length; i++) {
    digits = (DIGITS[rest % DIGITS.length] as string) + digits;
    rest = Math.floor(rest / DIGITS.length);
  }
  return String.fromCharCode(value < 0 ? 91 - length : 96 + length) + digits;
}

function readNumber(text: string, at: number): { value: number; end: number } | null {
  const isNegative = text.charCodeAt(at) < 91;
  const length = digitsAt(text, at);
  const end = at + 1 + length;
  if (!(end <= text.length)) return null;
  let digits = 0;
  for (let i = at + 1; i < end; i++) {
    const digit = DIGITS.indexOf(text[i] as string);
    if (digit < 0) return null;
    digits = digits * DIGITS.length + digit;
  }
  if (isNegative) digits = DIGITS.length ** length - 1 - digits;
  for (let shorter = 1; shorter < length; shorter++) digits += DIGITS.length ** shorter;
  return { value: isNegative ? -digits - 1 : digits, end };
}
