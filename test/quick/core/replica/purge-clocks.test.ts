/** The clock of a purge stays while a flag needs it, and is removed after that. */
import { expect, test } from 'vitest';
import { World } from '../../../support/replicas/wire.ts';

// The path of a flag's record continues with the bytes of its actor.
test.each([0x00, 0xfe, 0xff])('for an actor that begins with the byte %i', (first) => {
  const world = new World();
  const randomBytes = (count: number): Uint8Array =>
    Uint8Array.from({ length: count }, (_, at) => (at === 0 ? first : world.random.int(256)));
  const { data, replica } = world.node('member', { randomBytes });
  const { clocks } = replica.trashNotes!;
  const flag = data.map('projects/p').field('~purged').flag();

  flag.enable();
  expect(replica.engine.actor?.charCodeAt(0)).toBe(first);
  expect(clocks.unused()).toEqual([]);

  flag.disable();
  const unused = clocks.unused();
  expect(unused).toHaveLength(2);
  clocks.remove(unused.filter((path) => path.includes('vpk')));
  expect(clocks.hasRecords).toBe(true);
  clocks.remove(clocks.unused());
  expect(clocks.hasRecords).toBe(false);
});
