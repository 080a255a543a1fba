/** `hearsay shell` with a script on standard input, and the commands whose output the scripts show. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import type { Store } from '../../../../src/index.ts';
import { type Outcome, run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

let store: Store;
let dir: string;
beforeEach(async () => {
  dir = temporaryDir();
  store = await openStore({ dir, listen: { port: 0 } });
});

const shell = (lines: readonly string[], ...args: string[]): Promise<Outcome> =>
  run(['shell', ...args], { env: { HEARSAY_URL: `http://127.0.0.1:${store.port}` }, input: lines.join('\n') });

test('a script runs over one connection, and the options of a line do not reach the next', async () => {
  let connections = 0;
  const proxy = createServer((socket) => {
    connections++;
    const node = connect(store.port as number, '127.0.0.1');
    for (const each of [socket, node]) each.on('error', () => {});
    socket.pipe(node).pipe(socket);
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void proxy.close());
  await once(proxy, 'listening');
  const lines = [
    '# A comment.',
    "set 'a b' '$HOME' --ttl 10h",
    'hearsay get a\\ b',
    `set m '{"a":1,`,
    `"b":2}' --type map`,
    `set m '{"c":3}' --type map --merge`,
    'get m',
    'status',
  ];
  const { code, out, err } = await shell(lines, '--url', String((proxy.address() as AddressInfo).port));
  expect({ code, err, connections }).toEqual({ code: 0, err: 'The value expires in 10 h.\n', connections: 1 });
  expect(out).toMatch(
    /^\$HOME\n\{"a":1,"b":2,"c":3\}\nNo problems found\.\n\nnode .*\nsize +2 keys, [\d.]+ .?B on disk\n/s,
  );
});

test('a script stops at the first failure and has its exit code', async () => {
  expect(await shell(['incr n', 'get none', 'incr n'])).toMatchObject({
    code: 1,
    out: '1\n',
    err: expect.stringMatching(/NotFound.*Line 2 failed/s),
  });
  expect(await shell(["set k 'open"])).toMatchObject({ code: 2, err: expect.stringContaining('unclosed quote') });
});

test('what cannot work in the shell is refused, and --keep-going continues', async () => {
  const lines = [
    'start',
    'set k -',
    'del -',
    'import -',
    'set k 1 > file',
    'nonsense',
    'get s --has 1',
    'incr n',
    'exit',
  ];
  const { code, out, err } = await shell([...lines, 'incr n'], '--keep-going');
  expect({ code, out }).toEqual({ code: 2, out: 'false\n1\n' });
  expect(err).toMatch(
    /cannot run inside(.*cannot read standard input){3}.*no pipes.*unknown command.*Line 7 failed\.\n$/s,
  );
  expect([...store.keys()]).toEqual(['n']);
});

test('a shell on a directory reads it, and does not write to the default node', async () => {
  await store.register('k').set(1);
  expect(await shell(['get k', 'get k', 'set k 2'], '--dir', dir)).toMatchObject({
    code: 2,
    out: '1\n1\n',
    err: expect.stringContaining('needs a running node'),
  });
  expect(store.register('k').get()).toBe(1);
});

test.each([
  ['{"a":1}\n', 0, /^Stored a JSON object\.\n$/],
  ['// settings\n/* more */ {"a":1}\n', 2, /begins with a comment.*\n.*add --string/],
  ['```json\n{"a":1}\n```\n', 2, /begins with a Markdown code fence.*\n.*add --string/],
])('set says how it stored the piped input %j, or why it did not', async (input, code, err) => {
  const outcome = await run(['set', 'k', '-', '--url', String(store.port)], { input });
  expect(outcome).toMatchObject({ code, out: '', err: expect.stringMatching(err) });
});
