/** `hearsay new`. test/full/e2e/browser/apps.test.ts runs the apps that it creates. */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { filesIn } from '../../../../bin/system/tarball.ts';
import { installApp, manifestOf, packagesWithScripts } from '../../../support/templates/apps.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { repository } from '../../../support/templates/package.ts';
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
  expect(readFileSync(join(app, 'src/store.ts'), 'utf8')).toContain("name: 'ann-s-cafe-plan'");
  expect(readFileSync(join(app, '.gitignore'), 'utf8')).toContain('.hearsay');

  installApp(app);
  const next = join(cwd, '買い物');
  mkdirSync(next);
  const program = join(app, 'node_modules/hearsay/dist/bin/hearsay.js');
  const printed = execFileSync(process.execPath, [program, 'new', '.', '--json'], { cwd: next, encoding: 'utf8' });
  expect(JSON.parse(printed)).toMatchObject({ name: 'app', template: 'todo' });
  expect(readdirSync(next, { recursive: true })).toContain(manifestOf(next).dependencies['hearsay']?.slice(5));
});

test('an app lists the install scripts of its hearsay, for npm and for pnpm', async () => {
  const app = join(temporaryDir(), 'app');
  expect(await run(['new', app])).toMatchObject({ code: 0 });
  const { allowScripts } = manifestOf(app);
  const names = packagesWithScripts(repository).flatMap(({ name, isDev }) => (isDev ? [] : [name]));
  expect(names).toContain('lmdb');
  expect(names.filter((name) => !(name in allowScripts))).toEqual([]);
  expect(parse(readFileSync(join(app, 'pnpm-workspace.yaml'), 'utf8'))).toEqual({ allowBuilds: allowScripts });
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

test.each([
  ['vue', 'Vue'],
  ['svelte', 'Svelte'],
])('a %s app has the shared files of the to-do app, and nothing of React', async (framework, title) => {
  const app = join(temporaryDir(), 'chores');
  expect(await run(['new', app, '--framework', framework])).toMatchObject({ code: 0 });
  const textOf = (path: string): string => readFileSync(join(app, path), 'utf8');
  const paths = filesIn(app).filter((path) => !path.startsWith('vendor/'));
  expect(paths).toEqual(expect.arrayContaining(['src/schema.ts', 'test/app.test.ts', `src/App.${framework}`]));
  expect(paths.filter((path) => /\breact\b|[jt]sx\b/i.test(`${path} ${textOf(path)}`))).toEqual([]);
  expect(textOf('src/store.ts')).toContain("name: 'chores'");
  expect(textOf('README.md')).toContain(title);
});

test('a framework that the template does not have is refused, with those that exist', async () => {
  const cwd = temporaryDir();
  const refusal = { code: 2, err: expect.stringMatching(/react, vue(,| and) svelte/) };
  for (const options of ['solid', 'vue --template notes', 'svelte --template team', 'react --template shop'])
    expect(await run(['new', 'app', '--framework', ...options.split(' ')], { cwd }), options).toMatchObject(refusal);
  expect(readdirSync(cwd)).toEqual([]);
});

test.skipIf(isWindows)('a write that fails leaves no part of the app', async () => {
  const cwd = temporaryDir();
  // Only the tarball, which is written last, is above the limit.
  const { code, err } = await run(['new', 'my/app'], { cwd, first: 'ulimit -f 100' });
  expect([code, err]).toEqual([1, expect.stringContaining('[OutputFailed]')]);
  expect(existsSync(join(cwd, 'my'))).toBe(false);
});

test.each(['todo', 'notes', 'team', 'frameworks/vue', 'frameworks/svelte'])(
  'examples/%s asks for the versions that are tested here',
  (name) => {
    const { dependencies, devDependencies } = manifestOf(join(repository, 'examples', name));
    const tested = manifestOf(repository).devDependencies;
    // These need another TypeScript than ours. test/daily/project/frameworks.test.ts installs and runs them.
    const checkers = name.startsWith('frameworks/') ? ['typescript', 'vue-tsc', 'svelte-check'] : [];
    for (const [each, range] of Object.entries({ ...dependencies, ...devDependencies }))
      if (!checkers.includes(each)) expect(range, each).toBe(each === 'hearsay' ? 'file:../..' : `^${tested[each]}`);
  },
);
