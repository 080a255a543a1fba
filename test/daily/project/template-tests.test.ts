/** `npm test` passes in each new app, and fails once the app is wrong. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { installApp, npmRun } from '../../support/templates/apps.ts';
import { run } from '../../support/processes/cli-process.ts';
import { afterEachTidy, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

test.each([
  ['todo', 'src/schema.ts', "title: ''", 'title: 0', /Invalid row/],
  ['notes', 'src/schema.ts', "title: ''", 'title: 0', /Invalid row/],
  ['team', 'server/rules.ts', 'if (!canEdit(role))', 'if (!role)', /A viewer has added a task/],
  [
    'shop',
    'app/shop.js',
    'left.add(-count)',
    'left.add(1 - count)',
    /not ok \d+ - the orders of all tills|✖ the orders of all tills/,
  ],
])(
  'the tests of the template %s pass, and notice a mistake in %s',
  async (template, file, from, to, failure) => {
    const app = join(temporaryDir(), 'app');
    expect(await run(['new', app, '--template', template])).toMatchObject({ code: 0 });
    installApp(app);
    expect(await npmRun(app, ['test'])).toMatch(/Tests +1 passed|pass [1-9]/);
    writeFileSync(join(app, file), readFileSync(join(app, file), 'utf8').replace(from, to));
    await expect(npmRun(app, ['test'])).rejects.toThrow(failure);
  },
  600_000,
);
