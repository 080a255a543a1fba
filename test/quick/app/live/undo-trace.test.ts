/** What a trace makes of compensating writes whose tombstones are collected before the leaf sees them. */
import { expect, test } from 'vitest';
import type { Actor } from '../../../../crdts/causality/dot.ts';
import { fieldPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { EMPTY_RECORD, type Entry } from '../../../../crdts/records/record.ts';
import { newTrace } from '../../../../src/app/live/undo/trace.ts';

const [LEAF, MEMBER] = ['l', 'm'].map((letter) => letter.repeat(8) as Actor) as [Actor, Actor];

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
const COMPENSATION = reset(MEMBER, 2, 0);

/** Records the writes that lead through `states`. Returns a test of whether the last one can be undone. */
function traceOf(type: 'counter' | 'register', states: Entry[][], refused: number[]): (entries: Entry[]) => boolean {
  const trace = newTrace(typed(fieldPrefix('', 'n'), type), {
    isMember: (actor) => actor === MEMBER,
    read: () => EMPTY_RECORD,
  });
  const changes = states.slice(1).map((after, i) => {
    const info = { number: i + 1, write: undefined, dependsOn: [], isRefused: false };
    return trace.add(info, states[i] as Entry[], after, 0);
  });
  for (const change of changes.filter(({ info }) => refused.includes(info.number))) {
    change.info.isRefused = true;
    trace.refuse(change);
  }
  return (entries) => changes.slice(-1).every((change) => trace.canRevert(change, entries, 0));
}

test("a counter's copy may go that the next reset has cancelled", () => {
  const own = [reset(LEAF, 3), chain(LEAF, 4, 3)];
  const canRevert = traceOf('counter', [[], [chain(LEAF, 1, 5)], [reset(LEAF, 2)], [reset(LEAF, 3)], own], [2]);
  expect([[...own, COPY, COMPENSATION], own, [reset(LEAF, 3)]].map(canRevert)).toEqual([true, true, false]);
});

test('the copy that a refused reset has left goes only by a reset of somebody else', () => {
  const canRevert = traceOf('counter', [[], [chain(LEAF, 1, 5)], [reset(LEAF, 2)]], [2]);
  expect([[COPY, COMPENSATION], [COPY], [{ ...chain(MEMBER, 9, 5), time: 2 }]].map(canRevert)).toEqual([
    true,
    true,
    false,
  ]);
});

test("a value's copy may go that this tab's later delete had not seen", () => {
  const [first, refused] = [chain(LEAF, 1, 1), { ...chain(LEAF, 2, 2), time: 2 }];
  const canRevert = traceOf('register', [[first], [refused], [reset(LEAF, 3)]], [1]);
  const copy = { ...first, actor: MEMBER };
  expect([[reset(LEAF, 3), copy], [], [{ ...copy, time: 3 }]].map(canRevert)).toEqual([true, true, false]);
});
