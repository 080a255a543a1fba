/** The operator's list of devices that were turned away, which any user can add to. */
import { expect, test } from 'vitest';
import { actorFrom } from '../../../../crdts/causality/dot.ts';
import { type Edit, Engine } from '../../../../crdts/engine/engine.ts';
import { MemoryStore } from '../../../../crdts/ordered/memory.ts';
import { HybridTime } from '../../../../crdts/causality/timestamp.ts';
import { editOfList, turnedAwayIn } from '../../../../src/core/cluster/turned-away.ts';

const [NOW_MS, HOUR_MS] = [1_800_000_000_000, 3_600_000];

function newList() {
  const [engine, time] = [new Engine(new MemoryStore()), new HybridTime()];
  engine.begin(actorFrom(new Uint8Array(8).fill(1)));
  const write = (edit: Edit | null): boolean => edit !== null && (engine.apply(edit, time.next(NOW_MS)), true);
  return {
    note: (user: string, space: string, node = 'phone', atMs = NOW_MS) =>
      write(editOfList(engine, { user, space, node }, true, atMs)),
    forget: (user: string, space: string, node: string) =>
      write(editOfList(engine, { user, space, node }, false, NOW_MS)),
    at: (atMs = NOW_MS) => turnedAwayIn(engine, atMs),
  };
}

test('a user is listed until all their devices are admitted', () => {
  const list = newList();
  list.note('Zoë', 'team:ü', 'phone');
  list.note('Zoë', 'team:ü', 'laptop', NOW_MS + 5);
  expect(list.at()).toEqual([{ user: 'Zoë', space: 'team:ü', atMs: NOW_MS + 5 }]);
  expect([list.forget('Zoë', 'team:ü', 'laptop'), list.at().length]).toEqual([true, 1]);
  expect([list.forget('Zoë', 'team:ü', 'phone'), list.at().length]).toEqual([true, 0]);
  expect(list.forget('Zoë', 'team:ü', 'phone')).toBe(false);
});

test('an entry is rewritten once an hour at most, and expires after 30 days', () => {
  const list = newList();
  const written = [0, HOUR_MS - 1, HOUR_MS].map((afterMs) => list.note('ann', 'a', 'phone', NOW_MS + afterMs));
  expect(written).toEqual([true, false, true]);
  expect([720, 721].map((hours) => list.at(NOW_MS + hours * HOUR_MS).length)).toEqual([1, 0]);
});

test('one user cannot fill the list', () => {
  const list = newList();
  for (let i = 0; i < 150; i++) list.note('ann', `space-${i}`);
  expect([list.at().length, list.note('anna', 'a')]).toEqual([100, true]);
});
