/** A member postpones refusals while their notices are on the way. That must not make the leaf give up its upload. */
import { expect, test } from 'vitest';
import { corruptRecordError } from '../../../../crdts/errors/corruption.ts';
import { keyPrefix, typed } from '../../../../crdts/encoding/path.ts';
import { setRegister } from '../../../../crdts/types/register.ts';
import { roleInNodeWith } from '../../../../src/core/replica/roles.ts';
import type { ReadingRule, Rule } from '../../../../src/core/replica/rules/validation/rule.ts';
import { refusalsIn } from '../../../../src/core/replica/outcomes/stored-refusals.ts';
import { World } from '../../../support/replicas/wire.ts';

function offline() {
  const world = new World();
  const rule: Rule = ({ newValue }) => !(newValue as string).startsWith('bad');
  const member = world.node('member', { makeRole: roleInNodeWith([rule]) });
  const leaf = world.node('leaf', { role: 'leaf' });
  const link = world.connect(leaf, member);
  world.run(1_000);
  world.cut(link);
  return { world, member, leaf };
}

test('more refusals than fit in transit do not cause the loss of an accepted batch', () => {
  const { world, member, leaf } = offline();
  const keys = Array.from({ length: 600 }, (_, n) => `k/${n}`);
  for (const key of keys) for (const value of ['good', 'bad']) leaf.data.register(key).set(value);
  world.connect(leaf, member);
  world.run(5_000);
  expect([member.count('rules: postponed') > 0, leaf.count('upload: stalled')]).toEqual([true, 0]);
  expect(keys.filter((key) => leaf.data.register(key).get() !== 'good')).toEqual([]);
  expect([...refusalsIn(leaf.store)]).toHaveLength(keys.length);
}, 60_000);

test('an upload waits for a large notice on a slow link', () => {
  const { world, member, leaf } = offline();
  const large = `bad${'x'.repeat(1_000_000)}`;
  const edits = ['a', 'b', 'c'].map((key) => setRegister(typed(keyPrefix(key), 'register'), large, 0));
  leaf.replica.write(edits, world.now());
  for (const value of ['bad', 'good', 'bad']) leaf.data.register('title').set(value);
  const queue: Uint8Array[] = [];
  world.tap = ({ from, bytes }) => (from === 'member' && queue.push(bytes) > 0 ? null : bytes);
  const link = world.connect(leaf, member);
  // The member's messages arrive at 80 kB/s.
  for (let step = 0, credit = 0; step < 900; step++) {
    world.run(100);
    credit = queue.length === 0 ? 0 : credit + 8_000;
    while (queue[0] !== undefined && queue[0].length <= credit) {
      credit -= queue[0].length;
      leaf.replica.receive(link, queue.shift() as Uint8Array, world.now());
    }
  }
  expect([leaf.closed, member.closed, member.count('rules: postponed') > 0]).toEqual([[], [], true]);
  expect([leaf.count('upload: stalled'), leaf.data.register('title').get()]).toEqual([0, 'good']);
}, 60_000);

/** A leaf writes a parent and its children. The rules cannot validate the parent until `repair` is called. */
function withWaitingParent(childCount: number, isOneBatch = false) {
  const world = new World();
  let isCorrupt = true;
  const rule: ReadingRule = ({ key }, reader) => {
    if (key === 'parent' && isCorrupt) throw corruptRecordError(typed(keyPrefix('owner'), 'register'));
    return key === 'parent' || reader.register('parent').get() !== undefined;
  };
  const member = world.node('member', { makeRole: roleInNodeWith([rule]) });
  // Without a history, a leaf cannot upload.
  const leaf = world.node('leaf', { role: 'leaf', historyBytes: 0 });
  const children = Array.from({ length: childCount }, (_, n) => `child/${n}`);
  leaf.data.register('parent').set(1);
  const edits = children.map((key) => setRegister(typed(keyPrefix(key), 'register'), 'x'.repeat(50_000), 0));
  for (const batch of isOneBatch ? [edits] : edits.map((edit) => [edit])) leaf.replica.write(batch, world.now());
  world.connect(leaf, member);
  world.run(1_000);
  expect(member.count('rules: postponed')).toBeGreaterThan(0);
  const repair = (runMs = 30_000): void => {
    isCorrupt = false;
    if (leaf.links.size === 0) world.connect(leaf, member);
    world.run(runMs);
  };
  const missing = (): string[] => children.filter((key) => member.data.register(key).get() === undefined);
  return { member, leaf, repair, missing };
}

// A member holds about 20 children at once.
test.each([1, 23, 60])(
  'a round does not validate %i batches while an earlier one waits for the rules',
  (childCount) => {
    const { member, repair, missing } = withWaitingParent(childCount);
    repair();
    expect([member.count('rules: refused'), missing()]).toEqual([0, []]);
  },
);

test('batches do not wait for ever for one that the leaf has overwritten', () => {
  const { member, leaf, repair } = withWaitingParent(23);
  leaf.data.register('parent').set(2);
  repair();
  expect(member.data.register('parent').get()).toBe(2);
});

test('a batch that is released in parts stops waiting too', () => {
  const { member, repair, missing } = withWaitingParent(60, true);
  repair();
  expect([member.count('rules: refused'), missing()]).toEqual([0, []]);
});

test('a value arrives although the leaf overwrites it before every retry', () => {
  const { member, leaf, repair } = withWaitingParent(0);
  for (let n = 2; n < 600; n++) {
    leaf.data.register('parent').set(n);
    repair(50);
  }
  expect(member.data.register('parent').get()).toBeGreaterThan(500);
});
