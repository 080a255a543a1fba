/** A member with many idle leaves works per interval, not per leaf's heartbeat times the number of leaves. */
import { expect, test, vi } from 'vitest';
import { World } from '../../../support/replicas/wire.ts';

test('the heartbeats of 100 leaves share a few ticks, cause no further work, and keep every link open', () => {
  const world = new World();
  const member = world.node('member', { random: () => world.random.next() });
  for (let i = 0; i < 100; i++) {
    world.connect(world.node(`leaf${i}`, { role: 'leaf', interests: [`${i}/`] }), member);
    world.monoMs += 7;
  }
  world.run(2_000);
  const receive = vi.spyOn(member.replica, 'receive');
  const dueTimes = new Set<number>();
  const endMs = world.monoMs + 50_000;
  while (world.monoMs < endMs) {
    const dueMs = member.replica.nextTickMs();
    dueTimes.add(dueMs);
    world.monoMs = dueMs;
    for (const { replica } of world.nodes) replica.tick(world.now());
    world.settle();
  }
  expect(dueTimes.size).toBeLessThan(50 * 6);
  expect(receive.mock.results.length).toBeLessThan(400);
  expect(receive.mock.results.filter(({ value }) => value === true)).toEqual([]);
  expect([member.links.size, member.closed]).toEqual([100, []]);
});
