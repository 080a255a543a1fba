/** The count of a device's unsent work in one space, when its storage is written from outside. */
import { expect, test } from 'vitest';
import type { Loaded } from '../../../../src/api/store/device/space-storage.ts';
import { ManagedSpace } from '../../../../src/api/store/device/managed-space.ts';
import { NOTHING } from '../../../../src/api/store/device/tally.ts';

test.each(['held', 'lost'])('a %s space that is written while it closes is kept, and counted again', async (state) => {
  const tally = { ...NOTHING, state };
  const done = async (): Promise<void> => {};
  const home = { checkOpen() {}, node: { keepAll() {}, flushUnlessStalled: done } };
  const spaceStorage = {
    load: async () => ({ tally: () => tally, close: async () => tally, discard: done }),
    erase: done,
  };
  const history = { isUnchecked: () => false, checked() {} };
  const managed = new ManagedSpace<Loaded>(
    { home, spaceStorage, history, rightsIn() {}, changed() {} } as never,
    'team',
  );
  await managed.load();
  const closing = managed.unload();
  managed.doubt();
  await closing;
  expect([managed.isPresent, managed.tally, managed.isDue]).toEqual([true, undefined, true]);
  await managed.load();
  await managed.unload();
  expect([managed.isPresent, managed.tally, managed.isDue]).toEqual([state === 'held', NOTHING, false]);
});
