/** Quorum arithmetic, and the circuit breaker in front of requests. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  admit,
  type Breaker,
  BREAKER_FAILURES,
  BREAKER_PAUSE_MAX_MS,
  BREAKER_PAUSE_MIN_MS,
  BREAKER_TRIAL_MS,
  CLOSED,
  failed,
  succeeded,
} from '../../../../src/core/quorum/breaker.ts';
import { type Level, majorityOf, meets, requiredCount } from '../../../../src/core/quorum/levels.ts';

const sizes = fc.integer({ min: 1, max: 60 });

describe('levels', () => {
  test.each([
    [1, { one: 1, two: null, three: null, quorum: 1, all: 1 }],
    [2, { one: 1, two: 2, three: null, quorum: 2, all: 2 }],
    [3, { one: 1, two: 2, three: 3, quorum: 2, all: 3 }],
    [4, { one: 1, two: 2, three: 3, quorum: 3, all: 4 }],
    [5, { one: 1, two: 2, three: 3, quorum: 3, all: 5 }],
    [7, { one: 1, two: 2, three: 3, quorum: 4, all: 7 }],
  ])('[quorum] among %i members resolve to %o', (members, counts) => {
    for (const [level, required] of Object.entries(counts)) {
      if (required === null) {
        expect(() => requiredCount(level as Level, members, 'w')).toThrow(
          expect.objectContaining({ code: 'QuorumImpossible' }),
        );
      } else {
        expect(requiredCount(level as Level, members, 'w')).toBe(required);
      }
    }
  });

  test('[quorum] a number means that many copies, and is impossible above the member count', () => {
    fc.assert(
      fc.property(sizes, sizes, (members, copies) => {
        if (copies <= members) {
          expect(requiredCount(copies, members, 'r')).toBe(copies);
          return;
        }
        expect(() => requiredCount(copies, members, 'r')).toThrow(
          expect.objectContaining({ code: 'QuorumImpossible', facts: { option: 'r', required: copies, members } }),
        );
      }),
    );
  });

  test.each([0, -1, 1.5, Number.NaN, Infinity, 2 ** 60, '2', '', 'QUORUM', 'toString', null, undefined, {}, [2]])(
    '[quorum] %j is not a valid level',
    (level) => {
      expect(() => requiredCount(level as Level, 3, 'w')).toThrow(
        expect.objectContaining({ code: 'InvalidOption', facts: { option: 'w' } }),
      );
    },
  );

  test('[quorum] R + W > N: every choice of R members and of W members shares one', () => {
    const subsets = (members: number, count: number): number[] =>
      Array.from({ length: 2 ** members }, (_, set) => set).filter(
        (set) => set.toString(2).replaceAll('0', '').length === count,
      );
    for (let members = 1; members <= 6; members++) {
      for (let w = 1; w <= members; w++) {
        for (let r = 1; r <= members; r++) {
          const alwaysShare = subsets(members, w).every((a) => subsets(members, r).every((b) => (a & b) !== 0));
          expect(meets(w, r, members)).toBe(alwaysShare);
        }
      }
    }
  });

  test('[quorum] two quorums overlap, two smaller sets need not, and `all` overlaps `one`', () => {
    fc.assert(
      fc.property(sizes, (members) => {
        const quorum = requiredCount('quorum', members, 'w');
        expect(quorum).toBe(majorityOf(members));
        expect(meets(quorum, quorum, members)).toBe(true);
        expect(meets(quorum - 1, quorum - 1, members)).toBe(false);
        expect(meets(requiredCount('all', members, 'w'), requiredCount('one', members, 'r'), members)).toBe(true);
      }),
    );
  });
});

describe('a circuit breaker', () => {
  const open = (luck = 0): Breaker => {
    let breaker: Breaker = CLOSED;
    for (let i = 0; i < BREAKER_FAILURES; i++) breaker = failed(breaker, 0, luck);
    return breaker;
  };

  test('[breaker] opens after the configured number of consecutive failures, and a success resets the count', () => {
    let breaker: Breaker = CLOSED;
    for (let i = 1; i < BREAKER_FAILURES; i++) breaker = failed(breaker, 0, 0);
    expect(admit(breaker, 0).isAdmitted).toBe(true);
    expect(admit(failed(breaker, 0, 0), 0).isAdmitted).toBe(false);
    expect(admit(failed(succeeded(breaker), 0, 0), 0).isAdmitted).toBe(true);
  });

  test('[breaker] allows one trial at a time after the pause, and its result decides', () => {
    const first = admit(open(), BREAKER_PAUSE_MIN_MS / 2);
    expect(first).toMatchObject({ isAdmitted: true, breaker: { state: 'half-open' } });
    expect(admit(first.breaker, BREAKER_PAUSE_MIN_MS).isAdmitted).toBe(false);
    expect(succeeded(first.breaker)).toEqual(CLOSED);
    expect(failed(first.breaker, 1_000, 0)).toEqual({
      state: 'open',
      untilMs: 1_000 + BREAKER_PAUSE_MIN_MS,
      openings: 2,
    });
  });

  test('[breaker] a trial whose result is lost makes room for the next', () => {
    const { breaker } = admit(open(), 1_000);
    expect(admit(breaker, 1_000 + BREAKER_TRIAL_MS - 1).isAdmitted).toBe(false);
    expect(admit(breaker, 1_000 + BREAKER_TRIAL_MS)).toMatchObject({ isAdmitted: true, breaker: { openings: 2 } });
  });

  test('[breaker] late failures do not prolong the pause', () => {
    expect(failed(open(), 400, 0.9)).toEqual(open());
  });

  /** A caller under any luck, in any order: what is always true of the breaker. */
  test('[breaker] never blocks for longer than its longest pause, and lets few requests through while open', () => {
    const steps = fc.record({
      type: fc.constantFrom('ask', 'ask', 'fail', 'fail', 'succeed'),
      afterMs: fc.nat(40_000),
      luck: fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }),
    });
    fc.assert(
      fc.property(fc.array(steps, { maxLength: 100 }), (history) => {
        let breaker: Breaker = CLOSED;
        let nowMs = 0;
        let failures = 0;
        for (const { type, afterMs, luck } of history) {
          nowMs += afterMs;
          if (type === 'fail') {
            const before = breaker;
            breaker = failed(breaker, nowMs, luck);
            failures++;
            if (breaker.state === 'open' && before.state !== 'open') {
              const pauseMs = breaker.untilMs - nowMs;
              expect(pauseMs).toBeGreaterThanOrEqual(BREAKER_PAUSE_MIN_MS / 2);
              expect(pauseMs).toBeLessThanOrEqual(BREAKER_PAUSE_MAX_MS);
            }
          } else if (type === 'succeed') {
            breaker = succeeded(breaker);
            failures = 0;
          } else {
            const asked = admit(breaker, nowMs);
            if (asked.isAdmitted) expect(admit(asked.breaker, nowMs).isAdmitted).toBe(breaker.state === 'closed');
            breaker = asked.breaker;
          }
          // It is closed exactly while failures in a row are few.
          expect(breaker.state === 'closed').toBe(failures < BREAKER_FAILURES);
          expect(admit(breaker, nowMs + BREAKER_PAUSE_MAX_MS).isAdmitted).toBe(true);
        }
      }),
    );
  });
});
