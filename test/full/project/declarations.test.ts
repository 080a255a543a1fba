/** The declarations of each entry point that is not for Node alone compile in a project for pages, and in one for Node. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { repository, run, tool } from '../../support/templates/package.ts';
import { entryPoints, portableEntryPoints } from '../../support/releases/public-types.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

/** Returns the compiler's errors, except those in the declarations of other packages. */
async function errorsIn(source: string, lib: readonly string[], types: readonly string[]): Promise<string[]> {
  const dir = temporaryDir();
  const compilerOptions = {
    strict: true,
    noEmit: true,
    module: 'NodeNext',
    lib: ['ES2023', 'ESNext.Disposable', ...lib],
    types,
    typeRoots: [join(repository, 'node_modules/@types')],
  };
  const files = [join(repository, 'dist/types', source.replace(/\.ts$/, '.d.ts'))];
  writeFileSync(join(dir, 'tsconfig.json'), JSON.stringify({ compilerOptions, files }));
  const { succeeded, output, all } = await run(repository, tool('tsc'), ['-p', dir, '--pretty', 'false']);
  const errors = output.split('\n').filter((line) => /\berror TS\d+/.test(line));
  expect(succeeded || errors.length > 0, all).toBe(true);
  return errors.filter((line) => !/^\S*node_modules/.test(line));
}

// Each has a run of its own, because a package that one of them imports may bring in the missing types.
test.each([...entryPoints().filter(([name]) => name === 'hearsay'), ...portableEntryPoints()])(
  "the types of %s compile with only the DOM's types, and with only Node's",
  async (_, source) => {
    expect(await errorsIn(source, ['DOM'], [])).toEqual([]);
    expect(await errorsIn(source, [], ['node'])).toEqual([]);
  },
);

test('the types of hearsay/presence compile with neither', async () => {
  expect(await errorsIn('src/app/documents/presence.ts', [], [])).toEqual([]);
});
