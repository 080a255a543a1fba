/** The estimate of what `compact` would free. */
import { readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { compact } from '../../../../src/index.ts';
import { openLmdb } from '../../../../src/platform/storage/lmdb/lmdb.ts';
import { reclaimableBytes } from '../../../../src/platform/storage/lmdb/reclaimable.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

test.each([
  [30_000, 20],
  [3_000, 1_200],
  [600, 20_000],
])('is within a tenth of the file, for %i values of %i bytes of which most are deleted', async (count, bytes) => {
  const dir = temporaryDir();
  await (await openStore({ dir })).close();
  const storage = await openLmdb({ dir });
  const keyOf = (n: number): string => `h\0\0-${(n * 7_919) % count}`;
  for (let n = 0; n < count; n++) storage.put(keyOf(n), new Uint8Array(bytes));
  await storage.close();
  const reopened = await openLmdb({ dir });
  for (let n = 0; n < count; n++) if (n % 3 > 0) reopened.delete(keyOf(n));
  await reopened.close();
  const estimate = (await reclaimableBytes(dir))!;
  const { bytesBefore, bytesAfter } = await compact({ dir });
  expect(Math.abs(estimate - (bytesBefore - bytesAfter))).toBeLessThan(bytesBefore / 10);
  expect(await reclaimableBytes(dir)).toBeLessThan(bytesAfter / 10 + 65_536);
});

test('includes the write-ahead log of an open store', async () => {
  const dir = temporaryDir();
  const store = await openStore({ dir });
  // The first commits bypass the log.
  for (let round = 0; round < 30; round++)
    await store.batch(() => Array.from({ length: 500 }, (_, n) => store.register(`${n}`).set(round)));
  const logBytes = readdirSync(dir)
    .filter((name) => name.startsWith('log.'))
    .reduce((sum, name) => sum + statSync(join(dir, name)).size, 0);
  expect(logBytes).toBeGreaterThan(100_000);
  await expect.poll(() => reclaimableBytes(dir)).toBeGreaterThanOrEqual(logBytes);
});

test('is unknown without a data file, or with another file', async () => {
  const dir = temporaryDir();
  expect(await reclaimableBytes(dir)).toBeNull();
  writeFileSync(join(dir, 'data.mdb'), 'x'.repeat(10_000));
  expect(await reclaimableBytes(dir)).toBeNull();
});
