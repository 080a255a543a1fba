/** `hearsay new`. test/full/e2e/browser/apps.test.ts runs the apps that it creates. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { installApp, manifestOf } from '../../../support/apps.ts';
import { run } from '../../../support/cli-process.ts';
import { repository } from '../../../support/package.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const isWindows = process.platform === 'win32';

test('an app gets a safe name and a hearsay of its own, which can create the next app', async () => {
  const cwd = temporaryDir();
  const odd = `-Ann's Café $& ${isWindows ? '(Plan)' : '<Plan>'}`;
  const { code, out } = await run(['new', '--', odd], { cwd });
  expect(code).toBe(0);
  const app = join(cwd, odd);
  const cd = /^ {2}(cd .*)$/m.exec(out)?.[1];
  const shell = isWindows ? 'powershell' : 'sh';
  expect(execFileSync(shell, ['-c', `${cd}; ls`], { cwd, encoding: 'utf8' })).toContain('vite.config.ts');
  expect(manifestOf(app).name).toBe('ann-s-cafe-plan');
  expect(readFileSync(join(app, 'src/main.tsx'), 'utf8')).toContain("name: 'ann-s-cafe-plan'");
  expect(readFileSync(join(app, '.gitignore'), 'utf8')).toContain('.hearsay');

  installApp(app);
  const next = join(cwd, '買い物');
  mkdirSync(next);
  const program = join(app, 'node_modules/hearsay/dist/bin/hearsay.js');
  const printed = execFileSync(process.execPath, [program, 'new', '.', '--json'], { cwd: next, encoding: 'utf8' });
  expect(JSON.parse(printed)).toMatchObject({ name: 'app', template: 'todo' });
  expect(readdirSync(next, { recursive: true })).toContain(manifestOf(next).dependencies['hearsay']?.slice(5));
});

test('a directory that is not empty, a file and an empty name are refused, and nothing changes', async () => {
  const cwd = temporaryDir();
  writeFileSync(join(cwd, '.mine'), 'kept');
  const [full, file, below, empty] = await Promise.all(
    ['.', '.mine', '.mine/app', ''].map((dir) => run(['new', dir], { cwd })),
  );
  expect(full).toMatchObject({ code: 1, err: expect.stringContaining('the directory is not empty') });
  for (const outcome of [file, below])
    expect(outcome).toMatchObject({ code: 1, err: expect.stringContaining('[OutputFailed]') });
  expect(empty?.code).toBe(2);
  expect(readdirSync(cwd)).toEqual(['.mine']);
  expect(readFileSync(join(cwd, '.mine'), 'utf8')).toBe('kept');
});

test.skipIf(isWindows)('a write that fails leaves no part of the app', async () => {
  const cwd = temporaryDir();
  // Only the tarball, which is written last, is above the limit.
  const { code, err } = await run(['new', 'my/app'], { cwd, first: 'ulimit -f 100' });
  expect([code, err]).toEqual([1, expect.stringContaining('[OutputFailed]')]);
  expect(existsSync(join(cwd, 'my'))).toBe(false);
});

test.each(['todo', 'notes', 'team'])('examples/%s asks for the versions that are tested here', (name) => {
  const { dependencies, devDependencies } = manifestOf(join(repository, 'examples', name));
  const tested = manifestOf(repository).devDependencies;
  for (const [each, range] of Object.entries({ ...dependencies, ...devDependencies }))
    expect(range, each).toBe(each === 'hearsay' ? 'file:../..' : `^${tested[each]}`);
});
