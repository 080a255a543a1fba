/** What a trace makes of corrections whose tombstones are collected before the leaf sees them. */
import { expect, test } from 'vitest';
import type { Actor } from '../../../../crdts/dot.ts';
import { fieldPrefix, typed } from '../../../../crdts/path.ts';
import type { Entry } from '../../../../crdts/record.ts';
import { type Change, newTrace, type Trace } from '../../../../src/app/live/undo-trace.ts';

const [LEAF, MEMBER, PENDING] = ['l', 'm', '\0'].map((letter) => letter.repeat(8) as Actor) as [Actor, Actor, Actor];

const chain = (actor: Actor, n: number, plus: number): Entry => ({
  actor,
  n,
  time: 1,
  kind: 'live',
  expires: 0,
  body: Uint8Array.of(n, plus, 0),
});
const reset = (actor: Actor, n: number, time = 1): Entry => ({
  ...chain(actor, n, 0),
  time,
  kind: 'ghost',
  body: new Uint8Array(),
});

const COPY = chain(MEMBER, 1, 5);
const CORRECTION = reset(MEMBER, 2, 0);

/** Adds 5, resets (refused), resets again, and adds 3. */
function traceBy(actor: Actor, isLastResetRefused: boolean): Trace {
  const trace = newTrace(typed(fieldPrefix('', 'n'), 'counter'), () => false);
  const states = [
    [],
    [chain(actor, 1, 5)],
    [reset(actor, 2)],
    [reset(actor, 3)],
    [reset(actor, 3), chain(actor, 4, 3)],
  ];
  for (const [i, isRefused] of [false, true, isLastResetRefused, false].entries()) {
    const [before, after] = states.slice(i) as [Entry[], Entry[]];
    trace.recordWrite(before, after, 0);
    trace.add({ after: after.find(({ kind }) => kind === 'live'), isRefused } as Change);
  }
  return trace;
}

const OWN = [reset(LEAF, 3), chain(LEAF, 4, 3)];

test.each([
  ['a leaf', LEAF],
  ['a follower tab', PENDING],
])('on %s, a copy may go that the next reset has cancelled', (_, actor) => {
  const trace = traceBy(actor, false);
  expect([trace.check([...OWN, COPY, CORRECTION], 0), trace.check(OWN, 0)]).toEqual([true, true]);
  expect(trace.check([reset(LEAF, 3)], 0)).toBe(false);
});

test('if all resets were refused, a copy goes only by a reset of somebody else', () => {
  const trace = traceBy(LEAF, true);
  expect([trace.check([...OWN, COPY, CORRECTION], 0), trace.check(OWN, 0)]).toEqual([true, false]);
});

test("a value's copy may go that this tab's later delete had not seen", () => {
  const trace = newTrace(typed(fieldPrefix('', 'r'), 'register'), () => false);
  const [first, refused] = [chain(LEAF, 1, 1), { ...chain(LEAF, 2, 2), time: 2 }];
  trace.recordWrite([first], [refused], 0);
  trace.add({ replaced: first, before: first, after: refused, isRefused: true } as Change);
  trace.recordWrite([refused], [reset(LEAF, 3)], 0);
  trace.add({ replaced: refused, seen: refused, isRefused: false } as Change);
  expect([trace.check([reset(LEAF, 3), { ...first, actor: MEMBER }], 0), trace.check([], 0)]).toEqual([true, true]);
  expect(trace.check([chain(MEMBER, 2, 9)], 0)).toBe(false);
});
