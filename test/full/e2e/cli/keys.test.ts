/**
 * Commands with many keys, keys that are piped between commands, and the warnings about what a command did not change.
 */
import { join } from 'node:path';
import fc from 'fast-check';
import { beforeEach, expect, test } from 'vitest';
import { keyLine, keyOfLine } from '../../../../bin/input/keys.ts';
import { createToken } from '../../../../src/platform/auth/issuer.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import { type Outcome, run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

let store: Store;
let env: Record<string, string>;
beforeEach(async () => {
  store = await openStore({ storage: 'memory', listen: { port: 0 } });
  env = { HEARSAY_URL: `http://127.0.0.1:${store.port}` };
});

const hearsay = (args: readonly string[], input = ''): Promise<Outcome> => run(args, { env, input });

test('every key is printed on one line, and that line parses back to the key', () => {
  const part = fc.constantFrom('"', '\\', 'n', '\n', '\r', ' ', '\0', '\u009b', '\u2028', 'ü', '""', '"\\n"');
  fc.assert(
    fc.property(fc.oneof(fc.string({ unit: part }), fc.string(), fc.string({ unit: part }).map(keyLine)), (key) => {
      const line = keyLine(key);
      expect(line).not.toMatch(/^$|[\r\n]/);
      expect(keyOfLine(line)).toBe(key);
    }),
    { numRuns: 5_000 },
  );
  expect(['user:1', 'two words', '"quoted"', 'ü'].map(keyLine)).toEqual(['user:1', 'two words', '"quoted"', 'ü']);
});

test('del, enable and disable take several keys, and those on standard input', async () => {
  const keys = [
    '',
    'a b',
    '"quoted"',
    '"',
    'line\nend',
    "it's",
    'ü',
    ...Array.from({ length: 200 }, (_, i) => `k${i}`),
  ];
  await store.batch(() => {
    for (const key of keys) store.register(key).set(1);
    store.register('stays').set(1);
  });
  expect(await hearsay(['del', 'k0', 'k1', '--json'])).toMatchObject({
    code: 0,
    out: expect.stringMatching(/^\{"key":"k0",.*\n\{"key":"k1",.*\n$/),
  });
  const listed = await hearsay(['ls', '--keys']);
  expect(listed.out.split('\n')).toHaveLength(keys.length);
  expect(await hearsay(['del', '-'], listed.out.replace('stays\n', '\r\n'))).toMatchObject({
    code: 0,
    out: '',
    err: '',
  });
  expect([...store.keys()]).toEqual(['stays']);
  await hearsay(['enable', '-'], 'one\ntwo');
  expect([store.flag('one').get(), store.flag('two').get()]).toEqual([true, true]);
  await hearsay(['disable', 'one', 'two']);
  expect([store.flag('one').get(), store.flag('two').get()]).toEqual([false, false]);
});

test('with a pipe, - reads keys from it even if a key has that name; -- selects that key', async () => {
  await store.batch(() => {
    for (const key of ['-', 'a', 'b']) store.register(key).set(1);
  });
  expect(await hearsay(['del', '-'], 'a\n')).toMatchObject({ code: 0, out: '', err: '' });
  expect(await hearsay(['enable', '-'], 'dark\n')).toMatchObject({ code: 0, out: '', err: '' });
  expect([...store.keys()]).toEqual(['-', 'b', 'dark']);
  await hearsay(['disable', '-'], 'dark\n');
  await hearsay(['del', '-']);
  expect([...store.keys()]).toEqual(['-', 'b']);
  await hearsay(['del', '--', '-'], 'b\n');
  expect([...store.keys()]).toEqual(['b']);
});

test.skipIf(process.platform === 'win32')('without a pipe, - is the key of that name if it exists', async () => {
  await store.register('-').set(1);
  expect(await run(['del', '-'], { env, first: 'exec < /dev/null' })).toMatchObject({ code: 0, err: '' });
  expect([...store.keys()]).toEqual([]);
});

test('a session covers a command with many keys', async () => {
  for (const key of ['a', 'b', 'c']) await store.register(key).set(1);
  const file = join(temporaryDir(), 'session');
  expect(await hearsay(['del', 'a', 'b', 'c', '--session', file])).toMatchObject({ code: 0, out: '', err: '' });
  expect([...store.keys()]).toEqual([]);
  expect(await hearsay(['get', 'a', '--session', file])).toMatchObject({ err: expect.stringContaining('[NotFound]') });
});

test('a write that would give a key or field a second type is refused', async () => {
  await store.batch(() => {
    store.register('visits').set(10);
    store.map('user 1').set('name', 'Ann');
    store.flag('dark').enable();
    store.register('both').set(1);
    store.counter('both').add(1);
  });
  const { clock } = store.status();
  const cases: [line: string, told: string][] = [
    ['incr visits', 'visits is a register, but this command writes a counter'],
    ['incr visits --json', 'TypeMismatch'],
    ['add visits x', 'hearsay set visits VALUE'],
    ['stock add visits 1', 'writes a stock'],
    ['set visits Bob --field name', 'writes a map'],
    ['incr "user 1" --field name', "'user 1' --field name is a register"],
    ['set dark 1', 'dark is a flag,'],
    ['enable dark --type flag-disable-wins', 'writes a flag-disable-wins'],
  ];
  const { code, err } = await hearsay(['shell', '--keep-going'], cases.map(([line]) => line).join('\n'));
  for (const [, told] of cases) expect(err).toContain(told);
  expect([code, store.status().clock]).toEqual([1, clock]);
  expect(await hearsay(['incr', 'both'])).toMatchObject({ code: 0, out: '2\n' });
});

test('a prefix token writes its keys without a warning', async () => {
  const key = generateKey();
  const keyed = await openStore({ storage: 'memory', key, alone: true, listen: { port: 0 } });
  const token = createToken(key, { mode: 'write', prefixes: ['user:'], expiresMs: null }).text();
  const further = { HEARSAY_URL: `http://127.0.0.1:${keyed.port}`, HEARSAY_TOKEN: token };
  for (const args of [
    ['set', 'user:1', 'x'],
    ['set', 'user:2', 'x', '--field', 'name'],
  ])
    expect(await run(args, { env: further })).toMatchObject({ code: 0, out: '', err: '' });
});

test('a wildcard that matches nothing gets a hint about prefixes', async () => {
  await store.register('user:1').set(1);
  for (const args of [['ls'], ['export'], ['get'], ['del'], ['find', '--prefix']]) {
    const { err } = await hearsay([...args, 'user:*']);
    expect({ args, err }).toEqual({
      args,
      err: expect.stringMatching(/Wildcards are not supported.*: hearsay .* ?user:\n$/),
    });
  }
  await store.register('user:*').set(1);
  expect(await hearsay(['ls', 'user:*'])).toMatchObject({ out: 'user:*\tregister\t1\n', err: '' });
});
