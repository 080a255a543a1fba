/** The planner of cascades. test/quick/app/collections/cascade.test.ts compares its four callers with an oracle. */
import { expect, test } from 'vitest';
import {
  type Cascade,
  type CascadeReferrer,
  planCascade,
  stepsOf,
  type Walk,
} from '../../../../src/core/schema/cascade.ts';

interface Referrer extends CascadeReferrer {
  readonly parent: string;
  /** The id of each child's parent. */
  readonly parentIds: Readonly<Record<string, string>>;
}

/** Lists and tasks cascade from each other, which only a description can declare. The note `n` has two cascading parents. */
const REFERRERS: readonly Referrer[] = [
  { parent: 'lists', child: { name: 'tasks' }, onDelete: 'cascade', parentIds: { a: 'l', b: 'l', c: 'other' } },
  { parent: 'lists', child: { name: 'notes' }, onDelete: 'clear', parentIds: { n: 'l', kept: 'l' } },
  { parent: 'tasks', child: { name: 'notes' }, onDelete: 'cascade', parentIds: { n: 'b' } },
  { parent: 'tasks', child: { name: 'lists' }, onDelete: 'cascade', parentIds: { l: 'b', m: 'a' } },
  { parent: 'tasks', child: { name: 'notes' }, onDelete: 'cascade', parentIds: { n: 'b' } },
];

const cascadeOf = (walk: Walk): Cascade<Referrer> =>
  planCascade<Referrer>(
    { collection: { name: 'lists' }, id: 'l' },
    ({ name }) => REFERRERS.filter(({ parent }) => parent === name),
    walk,
  );

const childrenOf = ({ parentIds }: Referrer, parentId: string): string[] =>
  Object.keys(parentIds).filter((id) => parentIds[id] === parentId);

test.each([
  ['rows', 'lists/l tasks/a tasks/b lists/m notes/n', 'notes/kept', 10],
  ['groups', 'lists/l tasks/a tasks/b notes/n lists/m', 'notes/kept', 7],
] as const)('the walk "%s" deletes %s', (walk, deleted, cleared, searchCount) => {
  const cascade = cascadeOf(walk);
  let count = 0;
  for (const { referrer, parentIds, add } of cascade.searches) {
    count++;
    for (const parentId of parentIds) for (const id of childrenOf(referrer, parentId)) add(id, parentId);
  }
  expect([...cascade.deleted.keys()].join(' ')).toBe(deleted);
  expect(
    cascade
      .cleared()
      .map(({ key }) => key)
      .join(' '),
  ).toBe(cleared);
  expect(count).toBe(searchCount);
});

test('the steps delete each row once', () => {
  const steps = Array.from(
    stepsOf(cascadeOf('rows'), childrenOf),
    ({ referrer, key }) => `${referrer.onDelete} ${key}`,
  );
  expect(steps).toEqual([
    'cascade tasks/a',
    'cascade tasks/b',
    'clear notes/n',
    'clear notes/kept',
    'cascade lists/m',
    'cascade notes/n',
  ]);
});
