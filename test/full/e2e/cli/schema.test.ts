/** `hearsay schema`, from the first push to the check of version 2. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const COLLECTIONS = new URL('../../../../dist/src/app/collections/index.js', import.meta.url).href;

function schemaFile(fields: string): string {
  const path = join(temporaryDir(), 'schema.mjs');
  writeFileSync(
    path,
    `import * as C from '${COLLECTIONS}'; export const tasks = C.defineCollection('tasks', { ${fields} });`,
  );
  return path;
}

test('it pushes, prints, checks and clears a schema', { timeout: 60_000 }, async () => {
  const dir = temporaryDir();
  const store = await openStore({ dir, listen: { port: 0 } });
  const schema = (...words: string[]) => run(['schema', ...words, '--url', `http://127.0.0.1:${store.port}`]);
  const fields = "finished: C.storedAs('done', false), votes: C.counter()";
  await store.map('tasks/1').set('id', '1');

  expect(await schema('push', schemaFile(fields))).toMatchObject({ code: 0, out: 'Published 1 collection: tasks.\n' });
  expect((await run(['schema', '--dir', dir])).out).toBe(
    'tasks (pushed)\n  finished  true or false; default false; stored as done\n  votes     counter\n',
  );
  expect(await schema('check', schemaFile(`${fields}, title: ''`))).toMatchObject({
    code: 0,
    out: 'No breaking change. Checked 1 row.\n',
  });
  const breaking = await run(['schema', 'check', schemaFile(`${fields}, title: C.field()`), '--dir', dir]);
  expect(breaking).toMatchObject({
    code: 1,
    out: expect.stringContaining('breaking  tasks.title: 1 row, such as tasks/1\n'),
  });
  expect((await schema('clear')).code).toBe(0);
  expect(await schema()).toMatchObject({ code: 0, out: '', err: expect.stringContaining('No schema is published.') });
});
