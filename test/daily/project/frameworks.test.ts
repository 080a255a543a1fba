/**
 * The Vue and Svelte apps of `hearsay new`, installed from the registry as a user installs them. Their type checkers need
 * TypeScript 6, so they cannot use this repository's packages as the other templates do.
 */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { manifestOf, npmOutputs, npmRun, packagesWithScripts } from '../../support/templates/apps.ts';
import { run } from '../../support/processes/cli-process.ts';
import { edit } from '../../support/templates/new-app.ts';
import { npmInstall } from '../../support/templates/package.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';
import { needs } from '../../support/tools.ts';

afterEachTidy();

test.for(['vue', 'svelte'])(
  'an installed %s app builds without a warning, passes its test, and checks the types in its components',
  { timeout: 1_800_000 },
  async (framework, context) => {
    const app = join(temporaryDir(), 'app');
    expect(await run(['new', app, '--framework', framework])).toMatchObject({ code: 0 });
    const unreachable = await npmInstall(app, ['--ignore-scripts']);
    context.skip(!needs(`access to a registry: ${unreachable}`, unreachable === undefined), unreachable);

    // npm 12 would warn about an install script that the app does not list, and pnpm would fail.
    const { allowScripts } = manifestOf(app);
    expect(packagesWithScripts(app).filter(({ name }) => !(name in allowScripts))).toEqual([]);

    expect(await npmOutputs(app, ['build'])).toEqual({
      stdout: expect.not.stringMatching(/(?<! 0 )warn/i),
      stderr: '',
    });
    expect(await npmRun(app, ['test'])).toMatch(/Tests +1 passed/);

    edit(join(app, `src/Todo.${framework}`), 'todo.title', 'todo.tilte');
    await expect(npmRun(app, ['build'])).rejects.toThrow("'tilte'");
  },
);
