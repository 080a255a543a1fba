/**
 * The edits of an undo. Each names what it restores or takes back, so it neither beats a concurrent edit nor counts
 * twice. origin.ts turns them into events. See docs/internals/decisions/0031.
 *
 * crdts/types/counter.ts defines *chains*, and counter-undo.ts the *spans* of their totals.
 */
import type { Path } from '../encoding/path.ts';
import type { Entry } from './record.ts';
import type { Edit } from './records.ts';
import { addToCounter, chainOf, isCounterPresent } from '../types/counter.ts';
import { type Span, type Spans, spansOf, sumOf } from '../types/counter-undo.ts';
import { addValue, overwrite } from '../types/register.ts';

/** Writes a live dot of a register, flag or set element again, in place of all dots seen. */
export const restoreValue = (path: Path, { body, expires, time }: Entry): Edit => ({
  ...overwrite(path, body, expires),
  origin: { time },
});

/** Like `restoreValue`, for a further value of a conflict. It keeps the dots seen. */
export const restoreRival = (path: Path, { body, expires, time }: Entry): Edit => ({
  ...addValue(path, body, expires),
  origin: { time },
});

/** Every read parses an undo tombstone. A restore of more spans is a plain addition. */
const SPANS_MAX = 1_024;

const AMOUNT_MAX = BigInt(Number.MAX_SAFE_INTEGER);

/** Adds what a reset has removed. `removed` is the whole record before the reset, with its tombstones. */
export function restoreCounter(path: Path, removed: readonly Entry[]): Edit[] {
  if (!isCounterPresent(removed)) return [];
  const origin = spansOf(removed);
  const edits: Edit[] = [];
  let left = sumOf(origin);
  do {
    const amount = left > AMOUNT_MAX ? AMOUNT_MAX : left < -AMOUNT_MAX ? -AMOUNT_MAX : left;
    edits.push(addToCounter(path, Number(amount)));
    left -= amount;
  } while (left !== 0n);
  // An undo tombstone describes one dot.
  return edits.length === 1 && origin.counted.length > 0 && origin.counted.length + origin.cancelled.length <= SPANS_MAX
    ? [{ ...edits[0]!, origin }]
    : edits;
}

/** Adds the counted spans, in as many undo tombstones as they need. Those that the counter has already do not count again. */
export function restoreSpans(path: Path, origin: Spans): Edit[] {
  const { counted, cancelled } = origin;
  if (counted.length === 0) return [];
  const amount = Number(sumOf(origin));
  if (counted.length === 1 || (counted.length <= SPANS_MAX && Number.isSafeInteger(amount)))
    return [{ ...addToCounter(path, amount), origin }];
  const half = counted.length >> 1;
  return [counted.slice(0, half), counted.slice(half)].flatMap((part) =>
    restoreSpans(path, { counted: part, cancelled }),
  );
}

/** The dot that an addition has left. */
type Added = Pick<Entry, 'actor' | 'body'>;

/** Returns the part of its chain's totals that an addition of `amount` makes up. */
export function spanOfAddition(amount: number, added: Added): Span {
  const { actor, begin, plus, minus } = chainOf(added);
  const to = amount > 0 ? plus : minus;
  return [actor, begin, amount > 0 ? 0 : 1, to - Math.abs(amount), to];
}

/** Subtracts an addition of `amount`, unless a concurrent reset removes it. */
export function takeBack(path: Path, amount: number, added: Added): Edit {
  const span = spanOfAddition(amount, added);
  const edit = addToCounter(path, -amount);
  return amount === 0 || span[3] < 0 ? edit : { ...edit, origin: { counted: [], cancelled: [span] } };
}
