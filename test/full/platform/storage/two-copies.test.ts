/** Two installed copies of hearsay in one process, whose copies of lmdb have the same binary under two paths, as with hard links. */
import { execFile } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { LMDB_VERSION } from '../../../../src/platform/storage/lmdb/platform.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url));

const PROGRAM = `
for (const name of ['a', 'b', 'a', 'b']) {
  const { open } = await import('./' + name + '/dist/node/index.js');
  const store = await open({ dir: 'data-' + name });
  await store.register('text').set((store.register('text').get() ?? '') + name);
  console.log(store.register('text').get());
  await store.close();
}
`;

test('each copy opens and reads its own store', async () => {
  const cwd = temporaryDir();
  for (const name of ['a', 'b']) symlinkSync(ROOT, join(cwd, name), 'junction');
  writeFileSync(join(cwd, 'program.mjs'), PROGRAM);
  const { stdout } = await promisify(execFile)(process.execPath, ['--preserve-symlinks', 'program.mjs'], { cwd });
  expect(stdout).toBe('a\nb\naa\nbb\n');
});

test('copies share lmdb under the version that is pinned', () => {
  expect(JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))).toMatchObject({
    dependencies: { lmdb: LMDB_VERSION },
  });
});
