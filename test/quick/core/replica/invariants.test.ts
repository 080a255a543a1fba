/** The simulator relies on these checks, so they must notice a broken state. */
import { expect, test } from 'vitest';
import { brokenInvariants } from '../../../../src/core/replica/invariants.ts';
import { World } from '../../../support/replicas/wire.ts';

function leafInSync() {
  const world = new World();
  const [member, leaf] = [world.node('a'), world.node('b', { role: 'leaf', interests: ['x'] })];
  world.connect(leaf, member);
  leaf.data.register('x').set(1);
  world.run(1_000);
  expect([member, leaf].flatMap(({ replica }) => brokenInvariants(replica))).toEqual([]);
  return { world, leaf, replica: leaf.replica };
}

test('a batch that is durable before it was closed is reported', () => {
  const { world, replica } = leafInSync();
  replica.durable(1_000, world.now());
  expect(brokenInvariants(replica)).toEqual([expect.stringContaining('durable before')]);
});

test('a clock that loses a dot which its peer lacks is reported', () => {
  const { leaf, replica } = leafInSync();
  leaf.data.register('x').set(2);
  const { actor, clock } = replica.engine;
  clock.remove(actor!, clock.max(actor!));
  expect(brokenInvariants(replica)).toEqual([expect.stringContaining('is behind by dots that the local clock lacks')]);
});

test('a leaf that does not hold a wanted prefix is reported', () => {
  const { replica } = leafInSync();
  replica.identity.hold(['y']);
  expect(brokenInvariants(replica)).toEqual(['A wanted prefix is not held.']);
});
