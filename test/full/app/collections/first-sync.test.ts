/** The cost of a leaf's first sync. Each edited row leaves a gap in the clocks until the round completes. */
import { expect, test } from 'vitest';
import { Clock } from '../../../../crdts/causality/clock.ts';
import { collection, defineCollection, field } from '../../../../src/app/collections/index.ts';
import { openLeaf, openMember } from '../../../support/features/files.ts';
import { afterEachTidy } from '../../../support/stores.ts';

afterEachTidy();

const notes = defineCollection('notes', { title: field<string>(), body: field<string>() });

/** Counts the intervals that `minus` and `intersect` walk. A spy would keep all clocks in memory. */
async function intervalsWalkedBy(work: () => Promise<void>): Promise<number> {
  const minus = Reflect.get(Clock.prototype, 'minus');
  let count = 0;
  Clock.prototype.minus = function (other) {
    count += this.intervalCount;
    return minus.call(this, other);
  };
  await work().finally(() => (Clock.prototype.minus = minus));
  return count;
}

test('a first sync of edited rows does not subtract whole clocks after each message', async () => {
  const ids = Array.from({ length: 4_000 }, (_, i) => `${i}`);
  const member = await openMember();
  const rows = collection(member, notes);
  await Promise.all(ids.map((id) => rows.insert({ id, title: 'first', body: 'x'.repeat(500) })));
  await Promise.all(ids.map((id) => rows.update(id, { title: 'second' })));
  const count = await intervalsWalkedBy(async () => {
    const leaf = await openLeaf(member.address);
    expect(collection(leaf, notes).get(ids.at(-1) as string)?.title).toBe('second');
  });
  expect(count).toBeGreaterThan(0);
  // It takes about 4 per row at any size. Intersecting after each message takes over 200 here.
  expect(count / ids.length).toBeLessThan(40);
});
