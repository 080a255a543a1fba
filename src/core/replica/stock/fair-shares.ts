/**
 * Decides how members divide a stock, so that any majority of them can sell half of it. These functions only calculate.
 * balancer.ts and stopping.ts act on the results.
 *
 * A majority has half if no minority has more than half. Two rules keep that true while machines go off and on:
 *
 * - The richest connected member evens out the shares as soon as it belongs to a minority with more than half. This does
 *   not wait for a clean stop, so it also covers a power cut, members that stop together, and idle spaces.
 * - A member that stops hands its share over only if all others stay. Later ones keep theirs.
 *
 * Three members have 10 each. The first stops, which leaves 0, 15 and 15. The other two keep their 15 when they stop.
 * Handing over for as long as a majority stays would be worse: three of five members would end with a third each, and
 * the other two, with one of those, are a majority too.
 *
 * Known limit: an absent member's share does not shrink with the sales of the others, and it gets no part of an addition.
 * docs/lan/STOCK.md has the resulting bounds, and test/quick/core/replica/fair-shares.test.ts checks them.
 */

/** An amount for each member, by its id. */
export type Amounts = ReadonlyMap<string, bigint>;

/** The shares of all members that hold the stock's space, as one of them sees them. */
export interface Division {
  /** The share of the richest connected member, which decides. */
  readonly own: bigint;
  /** The other connected members that may be given a share. */
  readonly connected: Amounts;
  /** The shares of all remaining members. */
  readonly absent: readonly bigint[];
}

/** Whether a member that stops gives its share away. `stayingCount` is the number of other members that keep running. */
export const mayHandOver = (memberCount: number, stayingCount: number): boolean =>
  stayingCount > 0 && stayingCount === memberCount - 1;

/**
 * Returns the gifts of the richest connected member, which add up to at most `spare`. It keeps an even share, and raises
 * nobody above itself. So each gift makes the shares more even, and no gift comes back.
 *
 * While no minority has too much, it only fills up members that have less than half of an even share. With the shares 9, 7
 * and 2, an even share is 6. The first member gives 3 to the third.
 */
export function giftsToEvenOut(division: Division, spare: bigint): Amounts {
  const { own, connected } = division;
  const evenShare = (own + sum(connected.values())) / BigInt(connected.size + 1);
  const isUrgent = isInRichMinority(division);
  const needy = isUrgent ? connected : new Map([...connected].filter(([, share]) => 2n * share < evenShare));
  const lacking = sum([...needy.values()].map((share) => (share < evenShare ? evenShare - share : 0n)));
  const surplus = own - evenShare;
  // If the division has a remainder, this member keeps one item of it.
  const amount = surplus <= lacking ? surplus : isUrgent ? surplus - 1n : lacking;
  return spread(amount < spare ? amount : spare, needy);
}

/** Whether the deciding member and the richest others, as many as a majority can do without, have more than half. */
function isInRichMinority({ own, connected, absent }: Division): boolean {
  const others = [...connected.values(), ...absent].sort((a, b) => Number(b - a));
  const minorityCount = Math.floor(others.length / 2);
  return minorityCount > 0 && 2n * (own + sum(others.slice(0, minorityCount - 1))) > own + sum(others);
}

/** Divides `amount` so that it raises the smallest shares to one level. Returns only the gifts above zero. */
export function spread(amount: bigint, shares: Amounts): Amounts {
  if (amount <= 0n) return new Map();
  const poorest = [...shares].sort(([, a], [, b]) => Number(a - b));
  let total = amount + sum(shares.values());
  // A member that is above the level already gets nothing.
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
