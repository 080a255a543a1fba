import { expect, test } from 'vitest';
import { MEMBERS_MAX } from '../../../../src/core/cluster/membership.ts';
import { neighboursOf } from '../../../../src/core/cluster/neighbours.ts';
import { hex } from '../../../../src/core/protocol/terms.ts';
import { Random } from '../../../../src/testing/kit/random.ts';

function idsOf(count: number): string[] {
  const random = Random.of(count, 0);
  return Array.from({ length: count }, () => hex(random.bytes(16)));
}

const graphOf = (ids: readonly string[]) =>
  new Map(
    ids.map((self) => [
      self,
      neighboursOf(
        self,
        ids.filter((id) => id !== self),
      ),
    ]),
  );

test('up to ten members, all are neighbours', () => {
  for (let count = 1; count <= 10; count++)
    for (const neighbours of graphOf(idsOf(count)).values()) expect(neighbours.size).toBe(count - 1);
});

test.each([11, 50, MEMBERS_MAX])(
  '%i members choose each other, at most six each, and are five hops apart at most',
  (count) => {
    const graph = graphOf(idsOf(count));
    for (const [self, neighbours] of graph) {
      expect(neighbours.size).toBeLessThanOrEqual(6);
      for (const neighbour of neighbours) expect(graph.get(neighbour)).toContain(self);
      let reached = new Set([self]);
      for (let hop = 0; hop < 5; hop++) reached = new Set([...reached].flatMap((id) => [id, ...graph.get(id)!]));
      expect(reached.size).toBe(count);
    }
  },
);

test('when a member goes, only its neighbours choose anew', () => {
  const [gone, ...rest] = idsOf(100) as [string, ...string[]];
  const [before, after] = [graphOf([gone, ...rest]), graphOf(rest)];
  const changed = rest.filter((id) => [...before.get(id)!].sort().join() !== [...after.get(id)!].sort().join());
  expect(new Set(changed)).toEqual(before.get(gone));
});
