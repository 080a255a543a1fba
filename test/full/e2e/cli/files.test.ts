/** `hearsay files`, files in `export` and `import`, and `hearsay spaces move`, as processes. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { filesOf } from '../../../../src/app/files/index.ts';
import type { Store } from '../../../../src/index.ts';
import { type RunOptions, run } from '../../../support/processes/cli-process.ts';
import { contentsOf, digestOf, digestOfBlob } from '../../../support/features/files.ts';
import { holdersOf, openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const BYTES = contentsOf(1_500_000);

async function setUp() {
  const [store, cwd] = [(await openCluster(1))[0] as Store, temporaryDir()];
  const hearsay = (line: string, more: RunOptions = {}) =>
    run(line.split(' '), { cwd, env: { HEARSAY_URL: String(store.address) }, ...more });
  return { store, cwd, hearsay };
}

test('files go up from a file or a pipe, and come down whole or not at all', async () => {
  const { store, cwd, hearsay } = await setUp();
  writeFileSync(join(cwd, 'a.png'), BYTES);
  const put = await hearsay('files put photos/a a.png --space team --w quorum --json');
  expect(JSON.parse(put.out)).toMatchObject({ name: 'a.png', type: 'image/png', size: BYTES.length });
  expect(await hearsay('files put note - --space team', { input: 'Hello, world' })).toMatchObject({ code: 0, out: '' });
  expect((await hearsay('files ls --space team')).out).toMatch(/^note\t12\t\S+Z\t\tnote\nphotos\/a\t1500000\t/);
  expect(await hearsay('files get note --space team --range -5')).toMatchObject({ code: 0, out: 'world' });
  expect((await hearsay('files get photos/a --space team -o copy')).code).toBe(0);
  expect(digestOf(readFileSync(join(cwd, 'copy')))).toBe(digestOf(BYTES));

  const space = await store.space('team');
  await space.register('broken').set(space.register('photos/a').get() ?? null);
  const broken = await hearsay('files get broken --space team -o copy');
  expect([broken.code, broken.err]).toEqual([1, expect.stringContaining('does not have the contents')]);
  expect(await hearsay('verify')).toMatchObject({
    code: 0,
    out: expect.stringMatching(/^space "team": file "broken" .*missing\nWarning: .*hearsay files put.*\nNo corruption/),
  });
  expect(readdirSync(cwd).toSorted()).toEqual(['a.png', 'copy']);
  expect(digestOf(readFileSync(join(cwd, 'copy')))).toBe(digestOf(BYTES));
  const refused = await hearsay('files put a - --w 9', { input: BYTES });
  expect([refused.code, refused.err]).toEqual([1, expect.stringContaining('hearsay members')]);
  expect((await hearsay('files rm note --space team')).code).toBe(0);
  expect([...space.keys()]).toEqual(['broken', 'photos/a']);
  expect((await hearsay('files get note --space team')).err).toContain('See: hearsay files ls --space team');
  expect((await hearsay('files get note --out .')).err).toContain('use --out -');
  const long = await hearsay(`files put ${'k'.repeat(300)} - --json`, { input: 'a' });
  expect(JSON.parse(long.out)).toMatchObject({ name: 'k'.repeat(255) });
});

test.each([
  ['during the upload', 'PUT', 'The connection broke during the upload'],
  ['at once, as a TLS port does', 'GET', 'If the node was started with --tls-cert'],
])('the hint fits a connection that is reset %s', async (_, firstReset, hint) => {
  const server = createServer((request, response) => {
    if (request.method === 'GET' && firstReset === 'PUT') response.end('{}');
    else request.socket.resetAndDestroy();
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  later(() => server.close());
  const env = { HEARSAY_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
  const { err } = await run(['files', 'put', 'a', '-'], { cwd: temporaryDir(), env, input: 'tea' });
  expect(err).toContain(hint);
});

test('export and import carry files into a space, and say when they cannot', async () => {
  const { store, hearsay } = await setUp();
  await filesOf(store).put('ann/a', BYTES);
  expect(JSON.parse((await hearsay('export ann/ -o all.jsonl --json')).out)).toMatchObject({ items: 1, files: 1 });
  const imported = await hearsay('import all.jsonl --space ann --prefix old/ --json');
  expect(JSON.parse(imported.out)).toMatchObject({ written: 1, isWhole: true });
  expect(await digestOfBlob(await filesOf(await store.space('ann')).get('old/ann/a'))).toBe(digestOf(BYTES));
  const bare = await hearsay('import - --space bob', { input: (await hearsay('export --no-files')).out });
  expect([bare.code, bare.err]).toEqual([0, expect.stringContaining('Skipped 1 file without contents: "ann/a"')]);
  expect([...(await store.space('bob')).keys()]).toEqual([]);
});

test('spaces move names what stays, and says what happens to later writes', async () => {
  const { store, hearsay } = await setUp();
  const space = await store.space('t');
  await Promise.all([store.register('t/a').set(1), store.register('t/b').set(1), space.register('b').set(2)]);
  const first = await hearsay('spaces move --prefix t/ --to t');
  expect([first.code, first.out]).toEqual([1, expect.stringContaining('Moved 1 record to the space "t".')]);
  expect(first.err).toMatch(/"t\/b" \(register\): the space has another value.*--prefer.*Later writes/s);
  expect((await hearsay('spaces move --prefix t/ --to t --prefer target')).code).toBe(0);
  expect([[...store.keys()], space.register('a').get(), space.register('b').get()]).toEqual([[], 1, 2]);
});

test('spaces move bypasses write rules only on request', async () => {
  const stores = await openCluster(2, { copies: 1, validate: () => false });
  const [store] = holdersOf(stores, 't').others as [Store];
  const line = 'spaces move --prefix t/ --to t';
  const hearsay = (...lines: string[]) =>
    run(['shell', '--keep-going', '--url', String(store.address)], { input: lines.join('\n') });
  await store.with({ w: 'all' }).register('t/a').set(1);
  const { spaces } = new Client(String(store.address));
  await expect(spaces.move({ prefix: 't/', to: 't' })).rejects.toMatchObject({ code: 'WriteRefused' });
  expect(await hearsay(line)).toMatchObject({ code: 1, out: '', err: expect.stringContaining('add --skip-rules') });

  const skipped = await hearsay(`${line} --skip-rules`, line);
  expect([skipped.code, skipped.out]).toEqual([0, expect.stringMatching(/Moved 1 record.*Nothing was moved/s)]);

  await store.with({ w: 'all' }).register('t/b').set(1);
  expect(await spaces.move({ prefix: 't/', to: 't', stopsAtRules: false })).toMatchObject({ moved: 1 });
});
