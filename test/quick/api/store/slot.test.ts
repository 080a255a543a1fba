/** The count of a device's unsent work in one space, when its storage is written from outside. */
import { expect, test } from 'vitest';
import type { Loaded } from '../../../../src/api/store/device/space-storage.ts';
import { Slot } from '../../../../src/api/store/device/slot.ts';
import { NOTHING } from '../../../../src/api/store/device/tally.ts';

test.each(['held', 'lost'])('a %s space that is written while it closes is kept, and counted again', async (state) => {
  const tally = { ...NOTHING, state };
  const done = async (): Promise<void> => {};
  const home = { checkOpen() {}, node: { keepAll() {}, flushUnlessStalled: done } };
  const spaceStorage = {
    load: async () => ({ tally: () => tally, close: async () => tally, discard: done }),
    erase: done,
  };
  const slot = new Slot<Loaded>({ home, spaceStorage, rightsIn() {}, changed() {} } as never, 'team');
  await slot.load();
  const closing = slot.unload();
  slot.doubt();
  await closing;
  expect([slot.isPresent, slot.tally, slot.isDue]).toEqual([true, undefined, true]);
  await slot.load();
  await slot.unload();
  expect([slot.isPresent, slot.tally, slot.isDue]).toEqual([state === 'held', NOTHING, false]);
});
