/** `hearsay start --rules` and `--authorize` with an app's TypeScript, and `hearsay token issue --claims`. */
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../src/api/client/index.ts';
import { generateKey, issueToken } from '../../../src/index.ts';
import { run, startNode } from '../../support/processes/cli-process.ts';
import { repository } from '../../support/templates/package.ts';
import { afterEachTidy, codeOf, later, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

/** No version of Node loads the enum, or the import without an extension. */
const SCHEMA = `
  import { defineCollection } from 'hearsay/collections';
  export enum Role { Admin = 'admin' }
  export const todos = defineCollection('todos', { title: '' as string });`;
const RULES = `
  import { rowRules } from 'hearsay/collections';
  import { Role, todos } from './schema';
  export default [rowRules(todos, { insert: ({ claims }) => claims['role'] === Role.Admin })];`;

function appWith(tools: readonly string[], type = 'module'): { app: string; args: string[] } {
  const app = temporaryDir();
  mkdirSync(join(app, 'node_modules'));
  symlinkSync(repository, join(app, 'node_modules/hearsay'), 'junction');
  for (const tool of tools)
    symlinkSync(join(repository, 'node_modules', tool), join(app, 'node_modules', tool), 'junction');
  writeFileSync(join(app, 'package.json'), JSON.stringify({ type }));
  writeFileSync(join(app, 'schema.ts'), SCHEMA);
  writeFileSync(join(app, 'rules.ts'), RULES);
  return { app, args: ['--dir', join(app, 'data'), '--rules', join(app, 'rules.ts')] };
}

test.each([
  ['tsx', 'module'],
  ['tsx', 'commonjs'],
  ['vite', 'module'],
])("rules in TypeScript load with the app's %s (type %s)", { timeout: 60_000 }, async (tool, type) => {
  const env = { HEARSAY_KEY: generateKey().text() };
  const node = await startNode(appWith([tool], type).args, { env });
  later(() => node.stop());
  const insertAs = async (role: string): Promise<unknown> => {
    const args = ['token', 'issue', 'ann', '--write', 'todos/', '--claims', JSON.stringify({ role })];
    const { out } = await run([...args, '--url', node.url], { env });
    const row = new Client(node.url, { token: out.trim() }).map(`todos/${role}`);
    return row.set('id', role).then(() => 'ok', codeOf);
  };
  expect(await Promise.all(['guest', 'admin'].map(insertAs))).toEqual(['WriteRefused', 'ok']);
});

test('a member asks the authorize of a module, again after spaces reauthorize', { timeout: 60_000 }, async () => {
  const { app } = appWith([]);
  const [file, role] = [join(app, 'rights.mjs'), join(app, 'role')];
  const source = `import { readFile } from 'node:fs/promises';
    export const authorize = async () => (await readFile(${JSON.stringify(role)}, 'utf8')) || undefined;`;
  writeFileSync(file, source);
  writeFileSync(role, 'write');
  const key = generateKey();
  const env = { HEARSAY_KEY: key.text() };
  const node = await startNode(['--dir', join(app, 'data'), '--authorize', file], { env });
  later(() => node.stop());
  await new Client(node.url).spaces.enable();
  const token = issueToken(key, { user: 'ann' });
  await new Client(node.url, { token }).space('team').register('title').set('Plans');
  const asAnn = (...args: string[]) => run([...args, '--url', node.url], { env: { HEARSAY_TOKEN: token } });
  expect(await asAnn('export', '--space', 'team')).toMatchObject({ code: 0, out: expect.stringContaining('Plans') });
  writeFileSync(role, '');
  expect(await run(['spaces', 'reauthorize', '--user', 'ann', '--url', node.url], { env })).toMatchObject({ code: 0 });
  expect((await asAnn('spaces', 'usage', 'team')).err).toContain('gives the user no right');
  writeFileSync(role, 'writ');
  expect((await asAnn('spaces', 'usage', 'other')).err).toContain("see the member's log");
  expect((await node.stop()).err).toMatch(/"cause":"TypeError: authorize must return .* at /);
});

test('the error says what to install, to export or to fix', { timeout: 60_000 }, async () => {
  const errorOf = async (args: readonly string[]): Promise<string> => {
    const { code, err } = await run(args);
    expect(code).toBe(2);
    return err;
  };
  const start = ['start', '--port', '0'];
  expect(await errorOf([...start, ...appWith([]).args])).toContain('run "npm install tsx"');
  const { app, args } = appWith(['tsx']);
  const startWith = (file: string): Promise<string> => errorOf([...start, ...args.slice(0, -1), join(app, file)]);
  expect(await startWith('schema.ts')).toContain('export default [schemaRule(todos)');
  expect(await startWith('absent.ts')).toContain('there is no such file');
  writeFileSync(join(app, 'broken.ts'), "throw new Error('no database' as string);");
  expect(await startWith('broken.ts')).toContain('no database');
  expect(await errorOf(['token', 'issue', 'ann', '--write', 'a', '--claims', 'role=admin'])).toContain('JSON object');
});

test("a backend in TypeScript loads with the app's Vite, and a wrong one is refused", { timeout: 60_000 }, async () => {
  const { app } = appWith(['vite']);
  const key = generateKey();
  const env = { HEARSAY_KEY: key.text() };
  const args = ['--dir', join(app, 'data'), '--backend', join(app, 'backend.ts')];
  writeFileSync(join(app, 'backend.ts'), 'export default { rules: [] };');
  const { code, err } = await run(['start', '--port', '0', ...args], { env });
  expect([code === 0, err]).toEqual([false, expect.stringMatching(/rules.*InvalidOption/s)]);

  // Node 20 lacks `await using`.
  const source = `import validate from './rules';
    let name: string;
    async function where() { await using _ = null; return name; }
    export default { validate, functions: { where }, async onOpen(store) {
      name = store.status().name;
      throw new Error('The job broke.');
    } };`;
  writeFileSync(join(app, 'backend.ts'), source);
  const node = await startNode([...args, '--name', 'one'], { env });
  later(() => node.stop());
  await node.errorLine('The job broke.');
  const client = new Client(node.url, { token: issueToken(key, { user: 'ann', write: ['todos/'] }) });
  expect([await client.call('where'), await client.map('todos/1').set('id', '1').catch(codeOf)]).toEqual([
    'one',
    'WriteRefused',
  ]);
});
