/**
 * Calculates how members divide a stock, so that any majority of them can sell half of it while the others are off.
 * These functions have no effects. balancer.ts and stopping.ts act on their results.
 *
 * Every majority has at least half if no minority has more than half. Two rules keep that true while machines are
 * switched off and on:
 *
 * - The richest connected member evens out the shares as soon as it belongs to a minority that has more than half. This
 *   does not wait for a clean stop, so it also covers a power cut, members that stop together, and idle spaces.
 * - A member that stops hands its share over only if all other members keep running. Members that stop later keep
 *   theirs.
 *
 * For example, three members have 10 each. The first stops and hands over, which leaves 0, 15 and 15. The other two
 * keep their 15 when they stop. Whichever two members start the next morning, they can sell at least 15 of the 30.
 *
 * It would be worse to hand over for as long as a majority keeps running. Of five members, two would hand over, and the
 * other three would end with a third each. The two empty members and one of the others are also a majority, and could
 * sell only a third.
 *
 * Known limit: the share of an absent member does not shrink when the others sell, and that member gets no part of an
 * addition. docs/lan/STOCK.md has the resulting bounds, and test/quick/core/replica/fair-shares.test.ts checks them.
 */

/** An amount for each member, by its id. */
export type Amounts = ReadonlyMap<string, bigint>;

/** The shares of all members that hold the stock's space, as one of them sees them. */
export interface Division {
  /** The share of this member, which is the richest connected one and therefore decides. */
  readonly own: bigint;
  /** The shares of the other connected members that may be given more. */
  readonly connected: Amounts;
  /** The shares of all remaining members, which cannot be given anything now. */
  readonly absent: readonly bigint[];
}

/** Whether a member that stops gives its share away. `stayingCount` counts the other members that keep running. */
export const mayHandOver = (memberCount: number, stayingCount: number): boolean =>
  stayingCount > 0 && stayingCount === memberCount - 1;

/**
 * Returns the gifts by which the richest connected member evens out the shares. They add up to at most `spare`. The
 * member keeps at least the average of the connected members, and raises nobody above itself. So each gift makes the
 * shares more even, and no gift is ever given back.
 *
 * As long as this member is in no minority that has more than half, it fills up only the members that have less than
 * half of the average. That avoids a gift after every sale. For example, the average of the shares 9, 7 and 2 is 6. The
 * first member gives the 3 that it has above the average to the third.
 */
export function giftsToEvenOut(division: Division, spare: bigint): Amounts {
  const { own, connected } = division;
  const evenShare = (own + sum(connected.values())) / BigInt(connected.size + 1);
  const isUrgent = isInRichMinority(division);
  const needy = isUrgent ? connected : new Map([...connected].filter(([, share]) => 2n * share < evenShare));
  const lacking = sum([...needy.values()].map((share) => (share < evenShare ? evenShare - share : 0n)));
  const surplus = own - evenShare;
  // If the total does not divide evenly, this member keeps one item of the remainder.
  const amount = surplus <= lacking ? surplus : isUrgent ? surplus - 1n : lacking;
  return spread(amount < spare ? amount : spare, needy);
}

/**
 * Whether the deciding member belongs to a minority that has more than half of the stock. It is enough to test the
 * richest of the largest minorities. Of five members, that is this member and the richest other one.
 */
function isInRichMinority({ own, connected, absent }: Division): boolean {
  const others = [...connected.values(), ...absent].sort((a, b) => Number(b - a));
  const minorityCount = Math.floor(others.length / 2);
  return minorityCount > 0 && 2n * (own + sum(others.slice(0, minorityCount - 1))) > own + sum(others);
}

/**
 * Divides `amount` so that the smallest shares rise to a common level, and returns the gifts that are above zero. For
 * example, 6 items raise the shares 1, 3 and 9 to 5, 5 and 9.
 */
export function spread(amount: bigint, shares: Amounts): Amounts {
  if (amount <= 0n) return new Map();
  const poorest = [...shares].sort(([, a], [, b]) => Number(a - b));
  let total = amount + sum(shares.values());
  // A member whose share is already above the common level gets nothing, so the level is computed again without it.
  for (let last = poorest.at(-1); last && last[1] * BigInt(poorest.length) > total; last = poorest.at(-1)) {
    total -= last[1];
    poorest.pop();
  }
  const count = BigInt(poorest.length);
  const levelAt = (at: number): bigint => total / count + (BigInt(at) < total % count ? 1n : 0n);
  const gifts = poorest.map(([member, share], at) => [member, levelAt(at) - share] as const);
  return new Map(gifts.filter(([, gift]) => gift > 0n));
}

const sum = (amounts: Iterable<bigint>): bigint => [...amounts].reduce((a, b) => a + b, 0n);
