/**
 * Only crdts/engine/key-layout.ts knows how a stored key begins. A copy of that knowledge would break without a type error
 * when the layout changes. The simulators are exempt, because they check a disk independently of the code that wrote it.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';

const repository = fileURLToPath(new URL('../../..', import.meta.url));

/** Spelling a key of the engine or the fingerprint, and testing a key's first letter. */
const LAYOUT = /['`][rnidgxescfuwkp]\\0\\0|\b(key|first)(\[0\] [!=]== '[a-zA-Z]'|\.startsWith\('[a-zA-Z]'\))/;

test('no other file builds or parses the start of a key of the engine', () => {
  const found = ['crdts', 'src']
    .flatMap((folder) =>
      readdirSync(join(repository, folder), { recursive: true, encoding: 'utf8' }).map(
        (entry) => `${folder}/${entry.replaceAll('\\', '/')}`,
      ),
    )
    .filter((path) => path.endsWith('.ts') && !path.startsWith('src/testing/'))
    .filter((path) => LAYOUT.test(readFileSync(join(repository, path), 'utf8')));
  expect(found).toEqual(['crdts/engine/key-layout.ts']);
});
