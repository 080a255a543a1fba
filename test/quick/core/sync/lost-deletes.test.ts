/** All members are rolled back to before a delete whose tombstone is gone. Only a leaf still knows of it. */
import { expect, test } from 'vitest';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { setWindow } from '../../../../src/core/cluster/recovery-window.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import { refusalsIn } from '../../../../src/core/replica/outcomes/stored-refusals.ts';
import { type WireNode, World } from '../../../support/replicas/wire.ts';

function copyOf({ store }: WireNode): MemoryStore {
  const copy = new MemoryStore();
  for (const [key, value] of store.range('', '\u0100')) copy.put(key, value);
  return copy;
}

test.each([
  { under: 'no rule', rules: [], value: undefined },
  { under: 'a rule that allows it', rules: [() => true], value: undefined },
  { under: 'a rule that forbids it', rules: [() => false], value: 'old' },
])('[lost-delete] the replicas become equal under $under', ({ rules, value }) => {
  const world = new World();
  const makeRole = roleInNodeWith(rules);
  const [a, b] = [world.node('a', { makeRole }), world.node('b', { makeRole })];
  const leaf = world.node('leaf', { role: 'leaf' });
  const links = [world.connect(a, b), world.connect(leaf, a)];
  a.data.register('k').set('old');
  a.data.register('kept').set(1);
  world.run(3_000);
  const backups = [copyOf(a), copyOf(b)];
  a.data.register('k').delete();
  world.run(20_000);
  expect(leaf.count('ghost: dropped')).toBe(1);
  for (const link of links) world.cut(link);

  const [a2, b2] = backups.map((store, i) => world.node(`restored ${i}`, { store, makeRole })) as [WireNode, WireNode];
  const late = world.node('late', { role: 'leaf' });
  world.connect(a2, b2);
  world.connect(late, b2);
  world.run(3_000);
  expect(late.data.register('k').get()).toBe('old');
  world.connect(leaf, a2);
  world.run(60_000);
  // Only the operator can make the leaf give up its delete.
  expect([a2, leaf].map(({ data }) => data.register('k').get())).toEqual([value, undefined]);
  const now = world.now();
  const window = { id: '0'.repeat(16), openedAtMs: now.wallMs, closesAtMs: now.wallMs, isClosed: true, users: null };
  a2.replica.admin.writeSystem(setWindow({ ...window, outcome: 'declined' }), now);
  world.run(1_000);
  world.connect(leaf, a2);
  world.run(60_000);
  for (const { data, name } of [a2, b2, leaf, late])
    expect([data.register('k').get(), data.register('kept').get()], name).toEqual([value, 1]);
  expect([...refusalsIn(leaf.store)]).toEqual([]);
});
