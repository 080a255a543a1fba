/** A mistaken flag is named, and writes nothing. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

async function imported(name: string, ...flags: string[]) {
  const store = await openStore({ storage: 'memory', listen: { port: 0 } });
  const file = join(temporaryDir(), name);
  writeFileSync(file, 'id,title\na,Tea\n');
  const { code, err } = await run(['import', file, '--url', store.address as string, ...flags]);
  return { code, err, keys: [...store.keys()] };
}

test('an option is the value of another one only after an equals sign', async () => {
  const err = expect.stringContaining('has no value before --dry-run');
  expect(await imported('a.csv', '--prefix', '--dry-run')).toEqual({ code: 2, err, keys: [] });
  expect(await imported('a.csv', '--prefix', '--help')).toMatchObject({ code: 2, keys: [] });
  expect(await imported('a.csv', '--prefix=--dry-run')).toMatchObject({ code: 0, keys: ['--dry-runa'] });
  expect(await imported('a.csv', '--prefix', '--other/')).toMatchObject({ code: 0, keys: ['--other/a'] });
});

test('--skip for a CSV file names the right option, and reports no imported lines', async () => {
  const [hint, noProgress] = [expect.stringContaining('--header-line'), expect.not.stringContaining('To resume')];
  expect(await imported('a.csv', '--skip', '1')).toEqual({ code: 2, err: hint, keys: [] });
  expect(await imported('a.txt', '--skip', '1')).toEqual({ code: 1, err: noProgress, keys: [] });
});

test('the mirror warns of a wildcard in --spaces before it connects', async () => {
  const { out, err } = await run(['mirror', '--to', 'no URL', '--spaces', 'team:*']);
  expect(out + err).toContain('Wildcards are not supported');
});
