/** The rule for limits that users share, against a model that only remembers who holds what. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { type Claim, FairShare, userOf } from '../../../../src/core/cluster/fair-share.ts';
import { OpenSpaces } from '../../../../src/runtime/spaces/open-spaces.ts';
import { runs } from '../../../support/effort.ts';
import { codeThrown } from '../../../support/stores.ts';

interface Held {
  readonly user: string;
  readonly claim: Claim;
  amount: number;
}

const users = fc.constantFrom('ann', 'ann', 'ann', 'bob', 'bob', 'cem', 'dan', 'eve');
const steps = fc.array(
  fc.record({
    type: fc.constantFrom('new', 'new', 'new', 'more', 'less', 'end'),
    user: users,
    amount: fc.integer({ min: 1, max: 5 }),
    index: fc.nat(),
  }),
  { maxLength: 100, size: 'max' },
);

test.each([
  ['can be revoked', true],
  ['cannot be revoked', false],
])('with claims that %s, a user below the fair share is served and loses nothing', (_, isRevocable) => {
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 40 }), steps, (limit, all) => {
      const room = new FairShare(limit);
      const held: Held[] = [];
      const usedBy = (user?: string): number =>
        held.reduce((sum, each) => sum + (user === undefined || each.user === user ? each.amount : 0), 0);
      const countWith = (user: string): number =>
        new Set([user, ...held.filter(({ amount }) => amount > 0).map((each) => each.user)]).size;
      let share = 0;
      const create = (user: string): Held => {
        const revoke = (): void => {
          expect(usedBy(user)).toBeGreaterThan(share);
          made.amount = 0;
        };
        const made: Held = { user, claim: room.claim(user, isRevocable ? revoke : undefined), amount: 0 };
        held.push(made);
        return made;
      };
      for (const { type, user, amount, index } of all) {
        const chosen = (type === 'new' ? undefined : held[index % held.length]) ?? create(user);
        if (type === 'less' || type === 'end') {
          chosen.claim.release(type === 'less' ? amount : undefined);
          chosen.amount = type === 'less' ? Math.max(0, chosen.amount - amount) : 0;
        } else {
          share = limit / countWith(chosen.user);
          const fits = usedBy() + amount <= limit;
          const isFair = usedBy(chosen.user) + amount <= share;
          const before = usedBy();
          expect(chosen.claim.take(amount)).toBe(fits || isFair);
          if (fits || !isFair) expect(usedBy()).toBe(before);
          if (fits || isFair) chosen.amount += amount;
        }
        expect(room.used).toBe(usedBy());
        expect(room.used).toBeLessThanOrEqual(isRevocable ? limit : limit * (2 + Math.log(countWith(user))));
      }
    }),
    { numRuns: runs(300) },
  );
});

test('users who arrive in turn and never release hold at most (2 + ln n) times the limit', () => {
  const room = new FairShare(1_024);
  for (let user = 0; user < 2_000; user++) for (const claim = room.claim(`${user}`); claim.take(); );
  expect(room.used).toBeLessThan(1_024 * (2 + Math.log(1_024)));
  expect(room.admits('late', 1)).toBe(false);
});

test('the tokens of one user count as one, and no user can pose as a token or as the owner', () => {
  expect(userOf({ id: '1', user: 'ann' })).toBe(userOf({ id: '2', user: 'ann' }));
  const others = [null, { id: '1' }, { id: '2' }, { id: '3', user: '1' }, { id: '4', user: userOf(null) }];
  expect(new Set(others.map(userOf)).size).toBe(others.length);
});

test('a space that several users have open counts once, and a user below the fair share keeps every space', () => {
  const uses = fc.array(fc.record({ user: users, name: fc.nat(12), closes: fc.option(fc.nat(), { freq: 2 }) }), {
    maxLength: 80,
    size: 'max',
  });
  fc.assert(
    fc.property(fc.integer({ min: 1, max: 10 }), uses, (limit, all) => {
      const spaces = new OpenSpaces(limit);
      const open = new Set<{ user: string; name: string; leave?: () => void }>();
      const namesOf = (user?: string): Set<string> =>
        new Set([...open].filter((use) => user === undefined || use.user === user).map(({ name }) => name));
      for (const { user, name, closes } of all) {
        const closed = closes === null ? undefined : [...open][closes % open.size];
        closed?.leave?.();
        if (closed !== undefined) open.delete(closed);
        const use: { user: string; name: string; leave?: () => void } = { user, name: `${name}` };
        open.add(use);
        const names = new Set([...open].map((each) => each.user));
        const fair = [...names].filter((each) => namesOf(each).size <= limit / names.size);
        const mustServe = fair.includes(user) || namesOf().size <= limit;
        const kept = [...open].filter((each) => fair.includes(each.user));
        const code = codeThrown(() => (use.leave = spaces.enter(use.name, { user, revoke: () => open.delete(use) })));
        if (use.leave === undefined) {
          expect([code, mustServe]).toEqual(['Overloaded', false]);
          open.delete(use);
        }
        expect(kept.filter((each) => !open.has(each))).toEqual([]);
        expect(new Set(spaces.names())).toEqual(namesOf());
        expect(namesOf().size).toBeLessThanOrEqual(limit);
      }
    }),
    { numRuns: runs(300) },
  );
});
