/**
 * The reference for a counter. Each addition counts once while it, or an undo that restores it, is in force and no undo
 * has taken it back. Example: Ann adds 5. Bob and Cat each reset the counter and undo that. The sum is 5.
 *
 * The ledger (ledger.ts) uses it to compute what a counter must read as. crdts/types/counter.ts explains *chains*, and
 * counter-undo.ts the *spans* by which an undo names additions.
 */
import { chainOf } from '../../../crdts/types/counter.ts';
import { type Span, type Spans, sumOf } from '../../../crdts/types/counter-undo.ts';
import { SEED_ACTOR } from '../../../crdts/rows/seed-marker.ts';
import type { Entry } from '../../../crdts/records/record.ts';

interface Addition {
  readonly entry: Entry;
  readonly amount: bigint;
  readonly undos: readonly Spans[];
}

/** `left` are those of `all` that no reset had seen. */
export function sumOfAdditions(all: readonly Addition[], left: readonly Addition[]): bigint {
  const undos = left.flatMap((write) => write.undos);
  let sum = left.reduce((total, { amount }) => total + amount, 0n);
  for (const addition of all.filter((each) => each.undos.length === 0 && each.entry.kind === 'live')) {
    const cancelling = undos.filter(({ cancelled }) => isIn(cancelled, addition));
    const restoring = undos.filter((undo) => isIn(undo.counted, addition) && !cancelling.includes(undo));
    const addedCount = restoring.length + Number(left.includes(addition));
    const subtractedCount = cancelling.filter(({ counted }) => counted.length === 0).length;
    const dueCount = Number(addedCount > 0 && cancelling.length === 0);
    sum += addition.amount * BigInt(dueCount - addedCount + subtractedCount);
  }
  // All seeds restore one addition that no write has made (src/app/collections/seeds/seed-edits.ts).
  const seeded = undos.flatMap(({ counted }) => counted.filter(([actor]) => actor === SEED_ACTOR));
  for (const span of seeded) sum -= sumOf({ counted: [span], cancelled: [] });
  return sum + sumOf({ counted: seeded, cancelled: [] });
}

function isIn(spans: readonly Span[], { entry, amount }: Addition): boolean {
  const chain = chainOf(entry);
  const [side, end] = amount > 0n ? [0, chain.plus] : [1, chain.minus];
  return spans.some(
    ([actor, begin, total, from, to]) =>
      actor === chain.actor && begin === chain.begin && total === side && from < end && end <= to,
  );
}
