/** The options `rules` and `authorize` of the development node, in a real Vite. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createLogger, createServer } from 'vite';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import { hearsay } from '../../../../src/app/vite/index.ts';
import { startProvider } from '../../../support/servers/oidc-provider.ts';
import { afterEachTidy, codeOf, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

test('the node starts only with its rules, and gets them again when an import changes', async () => {
  const root = temporaryDir();
  const rules = "import { banned } from './schema'; export default [(write: { key: string }) => write.key !== banned];";
  writeFileSync(join(root, 'rules.ts'), rules);
  writeFileSync(join(root, 'schema.ts'), "throw new Error('not yet');");
  const opened: Store[] = [];
  const errors: string[] = [];
  const server = await createServer({
    root,
    configFile: false,
    customLogger: { ...createLogger('silent'), error: (text) => void errors.push(text) },
    server: { host: '127.0.0.1', port: 0 },
    plugins: [
      hearsay({ rules: 'rules.ts', validate: ({ key }) => key !== 'c', onOpen: (store) => opened.push(store) }),
    ],
  });
  later(() => server.close());
  await server.listen();
  await until(() => errors.length > 0);
  expect([opened, errors]).toEqual([[], [expect.stringMatching(/the node did not start.*not yet/)]]);

  const outcomesAfterBanning = async (key: string): Promise<unknown[]> => {
    const { length } = opened;
    await until(() => server.watcher.getWatched()[root]?.includes('schema.ts') === true);
    writeFileSync(join(root, 'schema.ts'), `export const banned: string = '${key}';`);
    await until(() => opened.length > length);
    const client = new Client(`http://127.0.0.1:${opened.at(-1)?.port}`);
    return Promise.all(
      ['a', 'b', 'c'].map((each) =>
        client
          .register(each)
          .set(1)
          .then(() => 'ok', codeOf),
      ),
    );
  };
  expect(await outcomesAfterBanning('a')).toEqual(['WriteRefused', 'ok', 'WriteRefused']);
  expect(await outcomesAfterBanning('b')).toEqual(['ok', 'WriteRefused', 'WriteRefused']);
});

test('the node asks the authorize of a module, in spaces that it has enabled', async () => {
  const root = temporaryDir();
  writeFileSync(
    join(root, 'rights.ts'),
    "export const authorize = ({ space }: { space: string }) => space === 'a' && 'write';",
  );
  const opened: Store[] = [];
  const server = await createServer({
    root,
    configFile: false,
    logLevel: 'silent',
    server: { host: '127.0.0.1', port: 0 },
    plugins: [hearsay({ key: generateKey(), authorize: 'rights.ts', onOpen: (store) => opened.push(store) })],
  });
  later(() => server.close());
  await server.listen();
  await until(() => opened.length > 0);
  const [node] = opened as [Store];
  const client = new Client(`http://127.0.0.1:${node.port}`, { token: await node.issueToken({ user: 'ann' }) });
  const write = (space: string): PromiseLike<unknown> =>
    client
      .space(space)
      .register('k')
      .set(1)
      .then(() => 'ok', codeOf);
  expect([await write('a'), await write('b')]).toEqual(['ok', 'NotPermitted']);
});

test("the node exchanges a provider's JWT, with the identify of a module", async () => {
  const root = temporaryDir();
  writeFileSync(
    join(root, 'rights.ts'),
    "export const identify = ({ claims }: any) => ({ write: [claims.sub + '/'] });",
  );
  const provider = await startProvider();
  later(() => provider.close());
  const { issuer, audience } = provider;
  const opened: Store[] = [];
  const options = { key: generateKey(), oidc: { issuer, audience }, authorize: 'rights.ts' };
  const server = await createServer({
    root,
    configFile: false,
    logLevel: 'silent',
    server: { host: '127.0.0.1', port: 0 },
    plugins: [hearsay({ ...options, onOpen: (store) => opened.push(store) })],
  });
  later(() => server.close());
  await server.listen();
  await until(() => opened.length > 0);
  // Through Vite's port, as a page does.
  const leaf = await openStore({
    role: 'leaf',
    storage: 'memory',
    join: server.resolvedUrls?.local,
    token: () => provider.token('ann'),
  });
  await until(() => (leaf.status().signIn?.user ?? leaf.status().signIn?.reason) !== null);
  expect(leaf.status().signIn).toMatchObject({ user: 'ann', write: ['ann/'] });
});

test('saves restart only the node, with the last code, and a new file can repair an import', async () => {
  const root = temporaryDir();
  const save = (file: string, text: string): void => writeFileSync(join(root, file), text);
  const refusing = (reason: string): string => `export default () => '${reason}';`;
  save('rules.ts', refusing('first'));
  const opened: Store[] = [];
  const errors: string[] = [];
  const server = await createServer({
    root,
    configFile: false,
    customLogger: { ...createLogger('silent'), error: (text) => void errors.push(text) },
    server: { host: '127.0.0.1', port: 0 },
    plugins: [hearsay({ rules: 'rules.ts', onOpen: (store) => opened.push(store) })],
  });
  later(() => server.close());
  const { httpServer } = await server.listen();
  const refusesWith = async (reason: string, openCount: number): Promise<void> => {
    await until(() => opened.length >= openCount);
    const client = new Client(`http://127.0.0.1:${opened.at(-1)?.port}`);
    await expect(async () => client.register('k').set(1)).rejects.toThrow(reason);
  };
  await refusesWith('first', 1);
  await until(() => server.watcher.getWatched()[root]?.includes('rules.ts') === true);

  server.watcher.once('change', () => save('rules.ts', refusing('third')));
  save('rules.ts', refusing('second'));
  await refusesWith('third', 2);

  save('rules.ts', "export { default } from './moved.ts';");
  await until(() => errors.length > 0);
  save('moved.ts', refusing('fourth'));
  await refusesWith('fourth', opened.length + 1);
  expect(server.httpServer === httpServer).toBe(true);
});
