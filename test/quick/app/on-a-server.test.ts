/** Frameworks also run a page's modules on the server. The errors that this causes name the cause and the cure. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';
import { Doc } from 'yjs';
import { collection, defineCollection } from '../../../src/app/collections/index.ts';
import { HearsayProvider } from '../../../src/app/documents/yjs.ts';
import { filesOf } from '../../../src/app/files/index.ts';
import { liveStatus, reloadApp } from '../../../src/app/live/index.ts';
import { open, type OpenOptions } from '../../../src/index.ts';
import { repository } from '../../support/templates/package.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../support/stores.ts';

afterEachTidy();

const todos = defineCollection('todos', { title: '' });
const failure = (code: string, message: RegExp) => ({ code, message: expect.stringMatching(message) });

describe('open()', () => {
  const storage = 'memory';

  test.each<[string, OpenOptions]>([
    ['dir', { name: 'todo', join: ['http://127.0.0.1:9'] }],
    ['dir', { role: 'leaf', token: () => null }],
    ['durability', { storage, durability: 'relaxed' }],
    ['token', { storage, token: () => null }],
    ['user', { storage, user: 'ann' }],
    ['appVersion', { storage, appVersion: 2 }],
    ['interests', { storage, interests: ['todos/'] }],
    ['space', { storage, space: 'team:7' }],
    ['join', { storage, join: [globalThis.location?.origin] }],
    ['join', { storage, join: [''] }],
  ])("names the server when it refuses a page's options for %s", async (option, options) => {
    await expect(open(options)).rejects.toMatchObject({
      ...failure('InvalidOption', /^Option .* on the server\. Call open\(\) only in the browser/),
      facts: { option },
    });
  });

  test.each<OpenOptions>([
    { listen: { port: 0 } },
    { role: 'member' },
    { dir: 'data', user: 'ann' },
    { storage, name: '' },
    { storage, join: ['nowhere'] },
    { storage, role: 'leaf', appVersion: -1 },
  ])('does not mention pages for %j', async (options) => {
    await expect(open(options)).rejects.toMatchObject({
      code: 'InvalidOption',
      message: expect.not.stringContaining('page'),
    });
  });

  test('names the server in the browser build too, which edge runtimes load', async () => {
    const code = "import('hearsay').then(({ open }) => open({})).catch((e) => console.log(e.code, e.message))";
    const args = ['--conditions=browser', '--eval', code];
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: repository });
    expect(stdout).toMatch(/^StorageFailed .*ran on a server, call open\(\) only in the browser/);
  });

  test('says how a module that runs again keeps its store', async () => {
    const dir = temporaryDir();
    await openStore({ dir });
    await expect(open({ dir })).rejects.toMatchObject(failure('StorageLocked', /module again.*globalThis/));
  });
});

test.each<[string, (store: never) => unknown]>([
  ['collection', (store) => collection(store, todos)],
  ['liveStatus', liveStatus],
  ['filesOf', filesOf],
  ['HearsayProvider', (store) => new HearsayProvider(store, 'note', new Doc())],
])('%s says that a server has no store', (_, use) => {
  for (const store of [undefined, null, false])
    expect(() => use(store as never)).toThrow(
      expect.objectContaining(failure('InvalidOption', /not open on a server/)),
    );
  expect(() => use({} as never)).toThrow(/^Expected a store[^.]*\.$/);
});

test("collection() explains a definition from a 'use client' module", async () => {
  const store = await openStore();
  const clientReference = (): void => {};
  expect(() => collection(store, clientReference as never)).toThrow(/server cannot import that from a 'use client'/);
});

test('reloadApp() says where to call it', async () => {
  await expect(reloadApp(await openStore())).rejects.toMatchObject(
    failure('InvalidRequest', /not on a server.*event handler/),
  );
});
