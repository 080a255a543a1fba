import { expect, test } from 'vitest';
import { findViolation, type KeyCall, type KeyValue } from '../../../src/testing/agreement/linearizability.ts';
import { Random } from '../../../src/testing/kit/random.ts';
import { SEED } from '../../support/effort.ts';

type Outcome = KeyCall['outcome'];
const get = (start: number, end: number, saw: KeyValue): KeyCall => ({ start, end, saw, outcome: 'done' });
const set = (start: number, end: number, wrote: KeyValue, outcome: Outcome = 'done'): KeyCall => ({
  start,
  end,
  wrote,
  outcome,
});
const swap = (start: number, end: number, saw: KeyValue, wrote: KeyValue, outcome: Outcome = 'done'): KeyCall => ({
  start,
  end,
  saw,
  wrote,
  outcome,
});

test.each<[string, KeyCall[]]>([
  ['no calls', []],
  ['a read during a write sees either value', [set(1, 9, 'a'), get(2, 3, null), get(4, 5, 'a')]],
  ['concurrent writes take effect in either order', [set(1, 4, 'a'), set(2, 5, 'b'), get(6, 7, 'a')]],
  ['an unknown write never takes effect', [set(1, 2, 'a', 'unknown'), get(3, 4, null)]],
  ['an unknown write takes effect long after its end', [set(1, 2, 'a', 'unknown'), get(3, 4, null), get(8, 9, 'a')]],
  ['unknown writes build on each other', [set(1, 2, 'a', 'unknown'), swap(3, 4, 'a', 'b', 'unknown'), get(5, 6, 'b')]],
  ['an unknown delete takes effect', [set(1, 2, 'a'), swap(3, 4, 'a', null, 'unknown'), swap(5, 6, null, 'b')]],
])('accepts: %s', (_, calls) => {
  expect(findViolation(calls, null)).toBeNull();
});

test.each<[string, KeyCall[]]>([
  ['a stale read', [set(1, 2, 'a'), set(3, 4, 'b'), get(5, 6, 'a')]],
  ['a lost write', [set(1, 2, 'a'), get(3, 4, null)]],
  ['two winners of one comparison', [swap(1, 4, null, 'a'), swap(2, 5, null, 'b')]],
  ['a value that nobody wrote', [get(1, 2, 'a')]],
  ['a read from the future', [set(3, 4, 'a'), get(1, 2, 'a')]],
  ['a value that comes and goes during its write', [set(1, 9, 'a'), get(2, 3, 'a'), get(4, 5, null)]],
  ['a refused write that takes effect', [set(1, 2, 'a', 'refused'), get(3, 4, 'a')]],
  ['an unknown write that takes effect before its start', [set(3, 4, 'a', 'unknown'), get(1, 2, 'a')]],
  [
    'an unknown write that takes effect twice',
    [set(1, 2, 'a', 'unknown'), get(3, 4, 'a'), set(5, 6, 'b'), get(7, 8, 'a')],
  ],
  [
    'an unknown comparison that cannot have matched',
    [set(1, 2, 'a'), swap(3, 4, null, 'b', 'unknown'), get(5, 6, 'b')],
  ],
])('rejects %s, and names the call', (_, calls) => {
  expect(calls).toContain(findViolation(calls, null));
});

test('a key with an unknown first value has only one, which was not refused', () => {
  expect(findViolation([get(1, 2, 'a'), get(3, 4, 'a')], undefined)).toBeNull();
  expect(findViolation([get(1, 2, 'a'), get(3, 4, 'b')], undefined)).not.toBeNull();
  expect(findViolation([set(1, 2, 'a', 'refused'), get(3, 4, 'a')], undefined)).not.toBeNull();
});

/** Tries every order of every subset that has all done calls. */
function hasOrder(calls: readonly KeyCall[], value: KeyValue): boolean {
  const done = calls.filter(({ outcome }) => outcome === 'done');
  const canBeNext = (call: KeyCall): boolean =>
    call.outcome !== 'refused' &&
    (call.saw === undefined || call.saw === value) &&
    done.every(({ end }) => call.start <= end);
  const rest = (call: KeyCall): KeyCall[] => calls.filter((other) => other !== call);
  return (
    done.length === 0 ||
    calls.some((call) => canBeNext(call) && hasOrder(rest(call), call.wrote === undefined ? value : call.wrote))
  );
}

test('agrees with an exhaustive search on random histories', () => {
  const random = Random.of(SEED);
  const verdicts = { true: 0, false: 0 };
  for (let i = 0; i < 3_000; i++) {
    const calls = Array.from({ length: random.between(2, 6) }, (_, n): KeyCall => {
      const start = random.int(10);
      const [end, saw] = [start + random.int(8), random.pick([null, null, 'v0', 'v1', 'v2'])];
      const [wrote, outcome] = [
        random.chance(0.2) ? null : `v${n}`,
        random.pick(['done', 'done', 'unknown', 'refused'] as const),
      ];
      return random.pick([
        get(start, end, saw),
        set(start, end, wrote, outcome),
        swap(start, end, saw, wrote, outcome),
      ]);
    });
    const isLinearizable = hasOrder(calls, null);
    verdicts[`${isLinearizable}`]++;
    expect(findViolation(calls, null) === null, JSON.stringify(calls)).toBe(isLinearizable);
  }
  expect(Math.min(verdicts.true, verdicts.false)).toBeGreaterThan(500);
});
