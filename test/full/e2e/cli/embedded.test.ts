/** The commands of the manual, on members that a program has opened. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { filesOf } from '../../../../src/app/files/index.ts';
import { generateKey, type OpenOptions, type Store } from '../../../../src/index.ts';
import { Mesh } from '../../../../src/runtime/mesh/mesh.ts';
import { eventually } from '../../../support/eventually.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const urlOf = (store: Store): string => `http://127.0.0.1:${store.port}`;
const at = (store: Store): string[] => ['--url', urlOf(store)];
const member = (name: string, options: OpenOptions = {}): Promise<Store> =>
  openStore({ name, dir: temporaryDir(), listen: { port: 0 }, ...options });

test('invite prints the key that the program has passed, and only to the owner', async () => {
  const [key, dir] = [generateKey(), temporaryDir()];
  const store = await member('ann', { key, dir });
  expect(JSON.parse((await run(['invite', '--json', ...at(store)])).out)).toMatchObject({ key: key.text() });
  expect(existsSync(join(dir, 'cluster.key'))).toBe(false);

  const owner = readFileSync(join(dir, 'owner.token'), 'utf8').trim();
  const reveal = async (token: string, headers = {}): Promise<number> => {
    const init = { method: 'POST', body: '{}' };
    const all = { ...headers, authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    return (await fetch(`${urlOf(store)}/v1/cluster-key/reveal`, { ...init, headers: all })).status;
  };
  expect(await reveal(owner)).toBe(200);
  expect(await reveal(await store.createToken({ name: 'ops', mode: 'admin', prefixes: [''] }))).toBe(403);
  expect(await reveal(owner, { origin: urlOf(store) })).toBe(403);
  expect(await reveal(owner, { 'x-forwarded-for': '192.0.2.1' })).toBe(403);

  await store.close();
  expect((await run(['invite', '--dir', dir])).err).toContain('set HEARSAY_KEY');
  expect((await run(['invite', '--dir', dir], { env: { HEARSAY_KEY: key.text() } })).out).toContain(key.text());
});

test('diff and find show what a person must look at', async () => {
  const [ann, bob] = [await member('ann'), await member('bob')];
  for (const [store, count] of [
    [ann, 1],
    [bob, 2],
  ] as const) {
    const fields = { id: 'a', bird: 'wren', count, '~order': count, '~doc:automerge:w.0': count };
    for (const [name, value] of Object.entries(fields)) await store.map('log/a').set(name, value);
    for (const name of ['count', '~trashed']) await store.map('log/binned').set(name, count);
    await filesOf(store).put('photo', new Uint8Array(300_000));
  }
  const lines = (await run(['diff', urlOf(ann), urlOf(bob)])).out.split('\n');
  expect(lines[0]).toMatch(/^log\/a → bird\t/);
  expect(lines.filter((line) => /^\(file|document/.test(line) || line.includes('\tdocument\t'))).toEqual([
    'log/a\tdocument\tann\t1 record\t\t',
    'log/a\tdocument\tbob\t1 record\t\t',
    expect.stringMatching(/^\(file contents\)\tsystem\tann\t\d+ records/),
    expect.stringMatching(/^\(file contents\)\tsystem\tbob\t\d+ records/),
  ]);

  ann.join(urlOf(bob));
  await eventually(() => expect(ann.register('photo').conflicts()).toHaveLength(2));
  await eventually(() => expect(ann.status().fingerprint).toBe(bob.status().fingerprint));
  const { out, err } = await run(['find', 'conflicts', ...at(ann)]);
  expect(out).toBe('log/a\tcount\t2 by bob | 1 by ann\n');
  expect(err).toContain('1 conflict in 1 row or key');
});

test('a quorum does not wait for a member that is off, and a script can repeat its write', async () => {
  const ann = await member('ann');
  const bob = await member('bob', { join: [urlOf(ann)] });
  const { node } = bob.status();
  await eventually(() => ann.with({ w: 2 }).register('a').set(1));
  await bob.close();
  await eventually(() => expect(ann.status().freshness?.switchedOff).toEqual([node]));

  const redial = vi.spyOn(Mesh.prototype, 'kick');
  await expect(ann.with({ w: 'quorum' }).register('a').set(2)).rejects.toMatchObject({
    message: expect.stringMatching(
      /only 1 of 2 can be on \(missing: bob, switched off\).* set w to 1\. That is no majority/,
    ),
    facts: { isKept: true, off: [node], available: 1 },
  });
  expect(redial).toHaveBeenCalledWith(node);
  redial.mockRestore();

  const codeOf = async (line: string): Promise<unknown> => (await run([...line.split(' '), ...at(ann)])).code;
  for (const _ of [1, 2]) expect(await codeOf('incr jobs --w quorum --timeout 50ms --operation-id 7')).toBe(9);
  expect(ann.counter('jobs').get()).toBe(1);
  expect(await codeOf('get jobs --r quorum --timeout 50ms')).toBe(6);
  expect(await codeOf('list push log x x --w quorum --timeout 50ms --operation-id 8')).toBe(7);
  for (const _ of [1, 2]) expect(await codeOf('list push log x x --operation-id 8')).toBe(0);
  expect([...ann.list('log').values()]).toEqual(['x', 'x']);
});

test('a node starts where interfaces cannot be listed', async () => {
  const denial = `import os from 'node:os'; import { syncBuiltinESMExports } from 'node:module';
    os.networkInterfaces = () => { throw new Error('EACCES'); }; syncBuiltinESMExports();`;
  const env = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(denial)}` };
  const node = await startNode(['--dir', temporaryDir()], { env });
  later(() => node.stop());
  expect(await run(['set', 'a', '1', '--url', node.url])).toMatchObject({ code: 0 });
});
