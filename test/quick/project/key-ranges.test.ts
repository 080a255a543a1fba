/** A key of a store may continue with any byte, such as an actor's. `endOfPrefix` would skip one in 256 of those. */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';

test.each(['crdts', 'src', 'bin'])('%s/ ends the ranges of stored keys with endOfKeys, not endOfPrefix', (folder) => {
  const root = new URL(`../../../${folder}/`, import.meta.url);
  const files = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.ts'));
  const isWrong = (file: string): boolean =>
    /stor(?:e|age)\??\.range\([^,]*,\s*endOfPrefix\(/i.test(readFileSync(new URL(file, root), 'utf8'));
  expect(files.filter(isWrong)).toEqual([]);
});
