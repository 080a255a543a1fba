/** A leaf's records also carry the events of others that its member lacks. Those do not change the verdict on its batch. */
import { describe, expect, test } from 'vitest';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import type { ReadingRule } from '../../../../src/core/replica/rules/validation/rule.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

const atMostFive: ReadingRule = ({ type, oldValue = 0, newValue = 0 }, reader) =>
  type !== 'counter' || (Number(newValue) - Number(oldValue) <= 5 && reader.counter('n').get() === oldValue);
const makeRole = roleInNodeWith([atMostFive]);

type Act = (data: WireNode['data']) => unknown;

describe.each([
  ['an upload', {}],
  ['a round', { historyBytes: 0 }],
])('in %s', (way, options) => {
  /** The leaf gets a write of member b, writes, and meets member a. Returns what a holds before and after b returns. */
  function story(theirs: Act, own: Act): unknown[] {
    const read: Act = (data) => data.counter('n').get();
    const world = new World();
    const [a, b] = [world.node('a', { makeRole }), world.node('b', { makeRole })];
    const leaf = world.node('leaf', { role: 'leaf', ...options });
    const [between, toB] = [world.connect(a, b), world.connect(leaf, b)];
    b.data.counter('n').add(10);
    leaf.data.register('hello').set(1);
    world.run(3_000);
    world.cut(between);
    theirs(b.data);
    world.run(1_000);
    world.cut(toB);
    own(leaf.data);
    world.connect(leaf, a);
    world.run(3_000);
    const during = read(a.data);
    world.connect(a, b);
    world.run(20_000);
    expect([read(b.data), read(leaf.data)]).toEqual([read(a.data), read(a.data)]);
    return [during, read(a.data)];
  }

  const add =
    (...amounts: number[]): Act =>
    (data) =>
      amounts.map((amount) => data.counter('n').add(amount));
  const reset: Act = (data) => data.counter('n').reset();

  test('two valid additions are accepted without the other member', () => {
    expect(story(add(4), add(4))).toEqual([18, 18]);
  });

  test('a subtraction does not hide a forbidden addition', () => {
    expect(story(add(-4), add(8))).toEqual([10, 6]);
  });

  test('a reset does not hide a forbidden addition', () => {
    expect(story(reset, add(8))[1]).toBe(0);
  });

  test('nor does it if the addition is overwritten', () => {
    expect(story(reset, add(8, 1))[1]).toBe(way === 'an upload' ? 1 : 0);
  });
});
