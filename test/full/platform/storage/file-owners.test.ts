/** The owner of a store's files, and what happens when they are removed. */
import { chmodSync, chownSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { compact, open, openReadOnly } from '../../../../src/index.ts';
import { afterEachTidy, codeOf, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const NOBODY = 65_534;

test.runIf(process.getuid?.() === 0)(
  "files that root creates in another user's directory belong to that user",
  async () => {
    const dir = temporaryDir();
    const store = await open({ dir });
    await store.register('a').set(1);
    await store.close();
    rmSync(join(dir, 'lock.mdb'), { force: true });
    for (const name of ['.', ...readdirSync(dir)]) chownSync(join(dir, name), NOBODY, NOBODY);
    await compact({ dir });
    await (await openReadOnly({ dir })).close();
    const again = await open({ dir });
    // The log begins after some commits.
    for (let i = 0; i < 20; i++) await again.register('a').set(i);
    const names = readdirSync(dir).filter((name) => name.includes('.') && !name.endsWith('.lock'));
    expect(names.toSorted()).toEqual(['data.mdb', 'lock.mdb', 'log.0', 'log.1']);
    for (const name of names) expect([name, statSync(join(dir, name)).uid]).toEqual([name, NOBODY]);
    await again.close();
  },
);

test.runIf(process.getuid?.() === 0)('a reader without permission is not told to change the owner', async () => {
  const dir = temporaryDir();
  await (await open({ dir })).close();
  await (await openReadOnly({ dir })).close();
  chmodSync(dir, 0o755);
  process.seteuid?.(NOBODY);
  try {
    await expect(openReadOnly({ dir })).rejects.toThrow("Run this as the node's user");
  } finally {
    process.seteuid?.(0);
  }
});

test.skipIf(process.platform === 'win32').each([1, 20])(
  'a store whose files were removed after %i writes acknowledges no more, and can still be read',
  async (count) => {
    const dir = join(temporaryDir(), 'store');
    const store = await openStore({ dir });
    const failed = new Promise((resolve) => store.on('error', resolve));
    for (let i = 1; i <= count; i++) await store.register('a').set(i);
    rmSync(dir, { recursive: true });
    const error: unknown = await store
      .register('b')
      .set(2)
      .then(
        () => null,
        (reason: unknown) => reason,
      );
    expect(codeOf(error)).toBe('StorageCleared');
    expect(codeOf(await failed)).toBe('StorageCleared');
    expect([store.register('a').get(), store.has('b')]).toEqual([count, false]);
    const exported: unknown[] = [];
    for await (const item of store.export()) exported.push(item);
    expect(exported).toMatchObject([{ key: 'a', value: count }]);
  },
);
