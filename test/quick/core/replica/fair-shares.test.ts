/**
 * A model of one stock on members that go off and on. It visits every state that stops, starts, sales and additions can
 * reach, over any number of days, and checks the bounds of docs/lan/STOCK.md at each step. Gifts arrive at once.
 */
import { expect, test } from 'vitest';
import { type Amounts, giftsToEvenOut, mayHandOver, spread } from '../../../../src/core/replica/stock/fair-shares.ts';

interface Member {
  share: number;
  isOn: boolean;
}

const sumOf = (members: readonly Member[]): number => members.reduce((sum, { share }) => sum + share, 0);
const richestFirst = (members: readonly Member[]): Member[] => members.toSorted((a, b) => b.share - a.share);
const running = (members: readonly Member[]): Member[] => richestFirst(members.filter(({ isOn }) => isOn));
const amountsOf = (members: readonly Member[]): Amounts =>
  new Map(members.map(({ share }, at) => [String(at), BigInt(share)]));
/** Members differ only in their state, so their order does not matter. */
const keyOf = (members: readonly Member[]): string =>
  String(members.map(({ share, isOn }) => `${share} ${isOn ? 'on' : 'off'}`).sort());

const minorityCountOf = ({ length }: readonly Member[]): number => Math.floor((length - 1) / 2);
/** What the least lucky majority cannot sell. */
const blockedOf = (members: readonly Member[]): number =>
  sumOf(richestFirst(members).slice(0, minorityCountOf(members)));

function give(giver: Member, receivers: readonly Member[], gifts: Amounts): void {
  for (const [at, gift] of gifts) {
    giver.share -= Number(gift);
    (receivers[Number(at)] as Member).share += Number(gift);
  }
}

/** Lets the richest member review the stock until it gives nothing more. */
function review(members: readonly Member[]): void {
  const absent = members.filter(({ isOn }) => !isOn).map(({ share }) => BigInt(share));
  for (let count = 0; count < 3 * members.length; count++) {
    const [richest, ...others] = running(members);
    if (richest === undefined) return;
    const own = BigInt(richest.share);
    const gifts = giftsToEvenOut({ own, connected: amountsOf(others), absent }, own);
    if (gifts.size === 0) return;
    give(richest, others, gifts);
  }
  throw new Error(`The shares do not come to rest: ${keyOf(members)}`);
}

function stop(members: readonly Member[], member: Member): void {
  member.isOn = false;
  const others = running(members);
  if (mayHandOver(members.length, others.length)) give(member, others, spread(BigInt(member.share), amountsOf(others)));
}

/** A take that is refused has still fetched all shares within reach. */
function take(members: readonly Member[], seller: Member, amount: number): void {
  for (const other of running(members).filter((each) => each !== seller)) {
    const gift = Math.min(other.share, Math.max(0, amount - seller.share));
    other.share -= gift;
    seller.share += gift;
  }
  if (seller.share >= amount) seller.share -= amount;
  review(members);
}

type Step = readonly [name: string, apply: (members: Member[]) => unknown];

function* stepsOf(before: readonly Member[], amountMax: number): Generator<Step> {
  for (const [at, { share, isOn }] of before.entries()) {
    if (!isOn || before.findIndex((each) => each.isOn && each.share === share) < at) continue;
    const self = (members: Member[]): Member => members[at] as Member;
    yield ['stop', (members) => stop(members, self(members))];
    // Members that stop together keep their shares, as they do in a power cut.
    yield ['crash', (members) => (self(members).isOn = false)];
    for (let amount = 1; amount <= sumOf(running(before)) + 1; amount++)
      yield ['take', (members) => take(members, self(members), amount)];
    for (let amount = 1; amount <= amountMax - sumOf(before); amount++)
      yield ['add', (members) => [(self(members).share += amount), review(members)]];
  }
  for (let subset = 1; subset < 2 ** (before.length - running(before).length); subset++)
    yield ['start', (members) => start(members, subset)];
}

/** Each bit of `subset` stands for one member that is off. */
function start(members: readonly Member[], subset: number): void {
  for (const [at, member] of members.filter(({ isOn }) => !isOn).entries()) member.isOn = (subset & (1 << at)) !== 0;
  review(members);
}

/** Returns the promise that a step has broken, if any. */
function faultOf(name: string, before: readonly Member[], after: readonly Member[]): string | undefined {
  const [left, blocked, minorityCount] = [sumOf(after), blockedOf(after), minorityCountOf(after)];
  const added = name === 'add' ? left - sumOf(before) : 0;
  const onCount = running(after).length;
  const isAllWithinReach = sumOf(running(after)) === left;
  if (after.some(({ share }) => share < 0)) return 'a share is negative';
  if (name !== 'take' && left !== sumOf(before) + added) return 'the amount has changed';
  if (name === 'stop' && onCount === after.length - 1 && !isAllWithinReach) return 'the first to stop blocks a share';
  // Whole items cannot always be halved.
  if (2 * blocked <= left + minorityCount) return undefined;
  if (onCount >= after.length - 1 && isAllWithinReach) return 'a majority has less than half';
  const blockedOfAdded = Math.min(added, minorityCount * Math.ceil(added / Math.max(1, onCount)));
  return blocked > blockedOf(before) + blockedOfAdded ? 'a minority has gained' : undefined;
}

test.each([
  [2, 6],
  [3, 12],
  [4, 9],
  [5, 10],
  [6, 7],
  [7, 7],
])('no minority of %i members gets more than half of up to %i items', (count, amountMax) => {
  const first = Array.from({ length: count }, () => ({ share: 0, isOn: true }));
  const reached = new Map([[keyOf(first), first]]);
  for (const before of reached.values())
    for (const [name, apply] of stepsOf(before, amountMax)) {
      const after = before.map((member) => ({ ...member }));
      apply(after);
      const fault = faultOf(name, before, after);
      if (fault !== undefined) expect.fail(`${keyOf(before)} → ${name} → ${keyOf(after)}: ${fault}`);
      if (!reached.has(keyOf(after))) reached.set(keyOf(after), after);
    }
  expect(reached.size).toBeGreaterThan(count * amountMax);
});

test.each([
  [2, [0, 60]],
  [3, [0, 30, 30]],
  [4, [0, 20, 20, 20]],
  [5, [0, 15, 15, 15, 15]],
])('%i members that stop one after another leave the shares %j', (count, shares) => {
  const members = Array.from({ length: count }, () => ({ share: 60 / count, isOn: true }));
  for (const member of members) stop(members, member);
  expect(members.map(({ share }) => share)).toEqual(shares);
});

test('uneven shares stay as they are while no minority has more than half', () => {
  const connected = new Map(Object.entries({ b: 7n, c: 4n }));
  expect(giftsToEvenOut({ own: 10n, connected, absent: [] }, 10n).size).toBe(0);
  expect([...giftsToEvenOut({ own: 13n, connected, absent: [] }, 13n).values()]).toEqual([4n, 1n]);
  expect([...giftsToEvenOut({ own: 13n, connected, absent: [] }, 2n)]).toEqual([['c', 2n]]);
});
