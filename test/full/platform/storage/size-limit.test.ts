/** A store at the size limit of a 32-bit process, with a smaller limit in its place. */
import { expect, test } from 'vitest';
import { compact, open } from '../../../../src/index.ts';
import { thisMachine } from '../../../../src/platform/storage/lmdb/platform.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

test.each([1, 2_100])('a store full of %i-byte values keeps them, and can be compacted and emptied', async (bytes) => {
  const { mapSizeMax } = thisMachine;
  later(() => void Object.assign(thisMachine, { mapSizeMax }));
  Object.assign(thisMachine, { mapSizeMax: bytes === 1 ? 8_000 : 100_000 });
  const [dir, value] = [temporaryDir(), 'v'.repeat(bytes)];
  let count = 0;
  // The size of the log is only estimated, so a later run may find more room.
  for (let run = 0; run < 3; run++) {
    const store = await open({ dir });
    store.on('error', () => {});
    const fill = async (): Promise<void> => {
      for (; count < 1_000; count++) await store.register(`k${count}`).set(value);
    };
    await expect(fill()).rejects.toMatchObject({ code: 'StorageFull' });
    await store.close().catch((error: unknown) => expect(error).toMatchObject({ code: 'StorageFull' }));
  }
  await compact({ dir });

  // The deletes must not depend on the pruning of their tombstones.
  const store = await openStore({ dir, pace: { sweepMs: 1_000 } });
  const keys = [...store.keys()];
  expect(count).toBeGreaterThan(10);
  expect(keys.map((key) => store.register(key).get())).toEqual(Array(count).fill(value));
  for (const key of keys) await store.delete(key);
  await store.register('again').set(value);
  await store.close();
  const { bytesBefore, bytesAfter } = await compact({ dir });
  expect(bytesAfter).toBeLessThan(bytesBefore);
  expect([...(await openStore({ dir })).keys()]).toEqual(['again']);
});
