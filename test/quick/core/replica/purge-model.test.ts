/**
 * An exhaustive model of a purge among three members that meet only in pairs (docs/internals/decisions/0041). One row is in the
 * trash, and any member that still offers it may restore it at any time.
 *
 * A member's state is the set of facts that it has, as bits. A meeting gives both members the union. The facts "m was on after
 * the retention" and "m has seen the closure" stand for the horizon's two vectors.
 */
import { expect, test } from 'vitest';

type Scheme = 'erase once all are heard' | 'close first';
type State = readonly number[];

const [RESTORED, CLOSED, ERASED] = [1, 2, 4];
const heard = (member: number): number => 8 << member;
const hasSeenClosure = (member: number): number => 64 << member;
const [ALL_HEARD, ALL_HAVE_SEEN] = [8 * 7, 64 * 7];

const has = (facts: number, wanted: number): boolean => (facts & wanted) === wanted;

/** What a member may do by itself. */
function stepsOf(facts: number, member: number, scheme: Scheme): number[] {
  const mayErase = has(facts, scheme === 'close first' ? ALL_HAVE_SEEN : ALL_HEARD);
  const isInTrash = !has(facts, RESTORED);
  return [
    heard(member),
    (facts & (CLOSED | ERASED)) === 0 ? RESTORED : 0,
    scheme === 'close first' && isInTrash && has(facts, ALL_HEARD) ? CLOSED : 0,
    has(facts, CLOSED) ? hasSeenClosure(member) : 0,
    isInTrash && mayErase ? ERASED : 0,
  ];
}

/** The first member never meets the last. */
function successorsOf(state: State, scheme: Scheme): State[] {
  const alone = state.flatMap((facts, member) =>
    stepsOf(facts, member, scheme).map((step) => state.with(member, facts | step)),
  );
  const [a, b, c] = state as [number, number, number];
  return [...alone, [a | b, a | b, c], [a, b | c, b | c]];
}

function reachable(scheme: Scheme): State[] {
  const states = new Map<string, State>([['0,0,0', [0, 0, 0]]]);
  for (const state of states.values()) for (const next of successorsOf(state, scheme)) states.set(next.join(), next);
  return [...states.values()];
}

const anywhere = (state: State): number => state.reduce((all, facts) => all | facts);
const losesRestore = (state: State): boolean => has(anywhere(state), RESTORED | ERASED);

test('having heard from each member since the retention ended is not enough to erase', () => {
  expect(reachable('erase once all are heard').some(losesRestore)).toBe(true);
});

test('a purge that closes the row first erases no restore, and stops only with the row restored or erased everywhere', () => {
  const states = reachable('close first');
  expect(states.filter(losesRestore)).toEqual([]);
  // Facts only grow, so every fair run ends in a state from which only a further restore leads on.
  const isFinal = (state: State): boolean =>
    successorsOf(state, 'close first').every(
      (next) => next.join() === state.join() || (has(anywhere(next), RESTORED) && !has(anywhere(state), RESTORED)),
    );
  const ends = states.filter(isFinal).flatMap((state) => state.map((facts) => facts & (RESTORED | ERASED)));
  expect(new Set(ends)).toEqual(new Set([RESTORED, ERASED]));
});
