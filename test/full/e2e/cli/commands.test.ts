/**
 * The command line, run as child processes: every command in text and JSON, its exit codes, and starting and stopping a
 * node.
 */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect, createServer as createTcpServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { parseValue } from '../../../../bin/input/arguments.ts';
import { parseNodeUrl } from '../../../../bin/access/client.ts';
import { failureOf } from '../../../../bin/output/failure.ts';
import { createProgram } from '../../../../bin/program.ts';
import { commandsOf } from '../../../support/processes/command-tree.ts';
import { Client, ClientError } from '../../../../src/api/client/index.ts';
import { keySegment } from '../../../../src/api/client/http.ts';
import { prettyLine } from '../../../../bin/output/logging.ts';
import { hasColour, table } from '../../../../bin/output/output.ts';
import {
  isLoopbackHost,
  isRecoded,
  ownCommand,
  stopSignals,
  urlOf,
  withVariable,
} from '../../../../bin/system/platform.ts';
import { generateKey, open } from '../../../../src/index.ts';
import {
  LAN_ADDRESS,
  type Outcome,
  pause,
  run,
  Running,
  type StartedNode,
  startNode,
} from '../../../support/processes/cli-process.ts';
import { freeUdpPort, multicastProblem } from '../../../support/network/multicast.ts';

let scratch: string;
beforeAll(() => {
  scratch = mkdtempSync(join(tmpdir(), 'hearsay-cli-'));
});
afterAll(() => {
  rmSync(scratch, { recursive: true, force: true });
});

const lanProblem = await multicastProblem(LAN_ADDRESS);
if (lanProblem !== undefined) console.log(`start --lan is not tested: ${lanProblem}`);

let dirCount = 0;
const newDir = (): string => join(scratch, String(++dirCount));

/** A write, without a process of its own. Resolves to whether it was acknowledged. */
async function put(url: string, key: string, value: unknown): Promise<boolean> {
  const headers = { 'content-type': 'application/json' };
  const body = JSON.stringify({ value });
  return (await fetch(`${url}/v1/keys/${key}`, { method: 'PUT', headers, body })).ok;
}

/** Signals of POSIX; Windows ends a process that is sent one. */
const onPosix = test.skipIf(process.platform === 'win32');

/** Where `/dev/full` takes nothing. */
const onLinux = test.skipIf(process.platform !== 'linux');

describe('commands against a node', () => {
  let node: StartedNode;
  beforeAll(async () => {
    node = await startNode(['--dir', newDir(), '--name', 'ann']);
  });
  afterAll(async () => {
    await node.stop();
  });

  const hearsay = (...args: string[]): Promise<Outcome> => run(args, { env: { HEARSAY_URL: node.url } });

  /** What it prints, when all is well. */
  async function output(...args: string[]): Promise<string> {
    const { code, out, err } = await hearsay(...args);
    expect({ code, err }).toEqual({ code: 0, err: '' });
    return out;
  }

  const json = async (...args: string[]): Promise<unknown> => JSON.parse(await output(...args, '--json')) as unknown;

  test('set and get', async () => {
    expect(await output('set', 'greeting', 'hello')).toBe('');
    expect(await output('get', 'greeting')).toBe('hello\n');
    expect(await json('get', 'greeting')).toEqual({ key: 'greeting', values: [{ type: 'register', value: 'hello' }] });
    expect(await json('get', 'greeting', '--type', 'register')).toEqual({
      key: 'greeting',
      type: 'register',
      value: 'hello',
    });
    expect(await json('set', 'greeting', 'hi')).toMatchObject({
      key: 'greeting',
      type: 'register',
      dots: [expect.any(String)],
    });
  });

  test.each([
    ['{"a": [1, null]}', [], '{"a":[1,null]}\n'],
    ['12', [], '12\n'],
    ['12', ['--string'], '12\n'],
    ['{"$bigint":"12"}', [], '{"$bigint":"12"}\n'],
    ['-5', [], '-5\n'],
    ['a "b"\nc', [], 'a "b"\nc\n'],
    ['', [], '\n'],
  ])('set x %j %j', async (value, options, text) => {
    await output('set', 'x', value, ...options);
    expect(await output('get', 'x')).toBe(text);
    const { value: stored } = (await json('get', 'x', '--type', 'register')) as { value: unknown };
    if (options.length > 0) expect(stored).toBe(value);
  });

  test('set reads standard input, and lets values expire', async () => {
    const { code } = await run(['set', 'piped', '-', '--url', node.url, '--ttl', '1h'], {
      input: '{"from":"stdin"}\n',
    });
    expect(code).toBe(0);
    expect(await hearsay('get', 'piped')).toMatchObject({
      out: '{"from":"stdin"}\n',
      err: expect.stringMatching(/^The value expires in \d+ min\.\n$/),
    });
  });

  test('set reads the encodings of Windows files and pipes', async () => {
    for (const input of [Buffer.from('\ufeff{"a":"ü"}\r\n'), Buffer.from('\ufeff{"a":"ü"}\r\n', 'utf16le')]) {
      expect(await run(['set', 'piped', '-', '--url', node.url], { input })).toMatchObject({
        code: 0,
        err: 'Stored a JSON object.\n',
      });
      expect(await output('get', 'piped')).toBe('{"a":"ü"}\n');
    }
    await run(['set', 'piped', '-', '--url', node.url], { input: '1.10\n' });
    expect(await output('get', 'piped')).toBe('1.10\n');
  });

  test.each([
    ['windows-1252', 'latin1'],
    ['utf-16le', 'utf16le'],
  ] as const)('values, keys and scripts in unmarked %s need --encoding', async (encoding, saved) => {
    const key = `café ${encoding}`;
    const steps: [args: string[], text: string, value: string | null][] = [
      [['set', key, '-', '--string'], 'thé', 'thé\n'],
      [['del', '-'], `${key}\n`, null],
      [['shell'], `set '${key}' crème\n`, 'crème\n'],
    ];
    for (const [args, text, value] of steps) {
      const piped = (...flags: string[]) =>
        run([...args, ...flags, '--url', node.url], { input: Buffer.from(text, saved) });
      const before = await hearsay('get', key);
      const refused = await piped();
      expect(refused.code).not.toBe(0);
      expect(refused.err).toMatch(/Line 1 .*--encoding/s);
      expect(await hearsay('get', key)).toMatchObject({ code: before.code, out: before.out });
      expect(await piped('--encoding', encoding)).toMatchObject({ code: 0 });
      expect(await hearsay('get', key)).toMatchObject(value === null ? { code: 1 } : { out: value });
    }
  });

  test('--encoding knows the encodings of East Asia', async () => {
    await run(['set', 'piped', '-', '--encoding', 'sjis', '--url', node.url], {
      input: Buffer.from('96bc95eb', 'hex'),
    });
    expect(await output('get', 'piped')).toBe('名簿\n');
  });

  test('an unknown encoding is a usage error', async () => {
    const outcome = await run(['set', 'piped', '-', '--encoding', 'utf-7', '--url', node.url], { input: 'a' });
    expect(outcome).toMatchObject({ code: 2, err: expect.stringContaining('name of an encoding') });
  });

  test('a piped number is trimmed, and other piped text is kept unchanged', async () => {
    const cases: [input: string, value: unknown, ...options: string[]][] = [
      ['007\n', '007'],
      ['1.10\n', '1.10'],
      ['12\n', 12],
      ['tea\r\n', 'tea\r\n'],
      ['a\nb\n\n', 'a\nb\n\n'],
      ['{"v": 1}\n', { v: 1 }],
      // As wc prints it on some systems.
      ['      12\n', 12],
      ['007\n', '007\n', '--string'],
      ['a\0b', 'a\0b', '--encoding', 'utf-8'],
    ];
    for (const [input, value, ...options] of cases) {
      await run(['set', 'piped', '-', ...options, '--url', node.url], { input });
      expect(await json('get', 'piped', '--type', 'register')).toMatchObject({ value });
    }
  });

  test('typed values round-trip, and set elements are found as they were added', async () => {
    await output('set', 'version', '1.10');
    expect(await output('get', 'version')).toBe('1.10\n');
    await output('add', 'versions', '1.10', '1.1', '1e1');
    expect(await output('get', 'versions')).toBe('1.1\n1.10\n1e1\n');
    expect(await output('get', 'versions', '--has', '1.10')).toBe('true\n');
    await output('remove', 'versions', '1.10');
    expect(await output('get', 'versions')).toBe('1.1\n1e1\n');
  });

  test('malformed JSON is refused, and leaves the stored value', async () => {
    await output('set', 'x', '{"theme":"light"}');
    const unquoted = await hearsay('set', 'x', '{theme:dark}');
    expect(unquoted).toMatchObject({ code: 2, err: expect.stringMatching(/looks like JSON[^]*PowerShell.*--string/) });
    const comma = await run(['set', 'x', '-', '--url', node.url], { input: '{\n "a": 1,\n}\n' });
    expect(comma).toMatchObject({ code: 2, err: expect.stringMatching(/looks like JSON[^]*Correct it.*--string/) });
    expect(JSON.parse(await output('get', 'x'))).toEqual({ theme: 'light' });
    for (const text of ['{name}', '[done]', '(a: b)']) await output('set', 'x', text);
    await output('set', 'x', '{theme:dark}', '--string');
  });

  test('input that is not text is refused, with the remedy', async () => {
    const { code, err } = await run(['set', 'x', '-', '--url', node.url], { input: Buffer.of(0x61, 0xff) });
    expect(code).toBe(2);
    expect(err).toContain('$bytes');
  });

  onLinux('output that cannot be written is an error', async () => {
    const { code, err } = await run(['status', '--url', node.url], { first: 'exec > /dev/full' });
    expect(code).toBe(1);
    expect(err).toContain('[OutputFailed]');
  });

  test('a number that JSON would change is refused, with the remedy', async () => {
    const { code, err } = await hearsay('set', 'x', '12345678901234567890');
    expect(code).toBe(2);
    expect(err).toContain('{"$bigint":"12345678901234567890"}');
  });

  test('list', async () => {
    await output('list', 'push', 'todo', 'milk', 'tea');
    await output('list', 'insert', 'todo', '1', 'rice', '3');
    await output('list', 'move', 'todo', '--', '-1', '0');
    expect(await output('get', 'todo')).toBe('["tea","milk","rice",3]\n');
    await output('list', 'remove', 'todo', '1', '2');
    expect(await output('get', 'todo')).toBe('["tea",3]\n');
    await output('list', 'insert', 'todo', '-1', 'a', 'b');
    await output('list', 'move', 'todo', '0', '-2');
    expect(await output('get', 'todo')).toBe('["a","b","tea",3]\n');
    await output('list', 'remove', 'todo', '-1');
    await output('list', 'remove', 'todo', '0', '2');
    expect(await json('get', 'todo')).toMatchObject({ values: [{ value: ['tea'] }] });
  });

  test('incr', async () => {
    expect(await output('incr', 'visits')).toBe('1\n');
    expect(await output('incr', 'visits', '10')).toBe('11\n');
    expect(await output('incr', 'visits', '-3')).toBe('8\n');
    expect(await json('incr', 'visits')).toMatchObject({ key: 'visits', type: 'counter', value: 9 });
    expect(await hearsay('incr', 'visits', 'many')).toMatchObject({
      code: 2,
      err: expect.stringContaining('whole number'),
    });
  });

  test('add and remove', async () => {
    expect(await output('add', 'tags', 'milk', 'tea', '3')).toBe('');
    expect(await output('get', 'tags')).toBe('3\nmilk\ntea\n');
    expect(await json('remove', 'tags', 'tea')).toMatchObject({ key: 'tags', type: 'set' });
    expect(await output('get', 'tags', '--type', 'set')).toBe('3\nmilk\n');
    expect(await output('get', 'tags', '--has', 'milk')).toBe('true\n');
    expect(await hearsay('get', 'tags', '--has', '3', '--string')).toMatchObject({ code: 1, out: 'false\n', err: '' });
    await new Client(node.url).set('tags', { wins: 'off' }).add('x');
    expect(await json('add', 'tags', 'x', '--type', 'set-remove-wins')).toMatchObject({ type: 'set-remove-wins' });
    expect(await output('get', 'tags')).toBe('set-remove-wins\tx\nset\t3\nset\tmilk\n');
  });

  test('start does not run without the flags that npm has kept', async () => {
    const env = { npm_lifecycle_event: 'start', npm_config_dir: 'elsewhere' };
    const outcome = await run(['start', '--port', '0', '--dir', newDir()], { env });
    expect(outcome).toMatchObject({ code: 2, err: expect.stringContaining('did not pass these flags on: --dir') });
  });

  test('enable and disable', async () => {
    await output('enable', 'dark');
    expect(await output('get', 'dark')).toBe('true\n');
    expect(await json('disable', 'dark')).toMatchObject({ key: 'dark', type: 'flag' });
    expect(await output('get', 'dark', '--type', 'flag')).toBe('false\n');
    expect(await hearsay('get', 'dark')).toMatchObject({ code: 1, err: expect.stringContaining('A disabled flag') });
    await output('enable', 'dark', '--ttl', '10m', '--type', 'flag-disable-wins');
    expect(await hearsay('get', 'dark')).toMatchObject({ out: 'true\n', err: expect.stringContaining('expires in') });
  });

  test('fields of maps, including names that need escaping in a URL', async () => {
    await output('set', 'user:1', 'Ann', '--field', 'name');
    await output('incr', 'user:1', '-f', 'stats', '-f', '../visits?', '2');
    expect(await output('get', 'user:1')).toBe('{"name":"Ann","stats":{"../visits?":2}}\n');
    expect(await output('get', 'user:1', '-f', 'stats', '-f', '../visits?')).toBe('2\n');
    await output('del', 'user:1', '-f', 'stats');
    expect(await output('get', 'user:1', '--type', 'map')).toBe('{"name":"Ann"}\n');
  });

  test('del, and missing keys', async () => {
    await output('set', '..', 'dots');
    expect(await output('get', '..')).toBe('dots\n');
    expect(await json('del', '..')).toMatchObject({ key: '..', dots: [expect.any(String)] });
    expect(await hearsay('get', '..')).toEqual({
      code: 1,
      signal: null,
      out: '',
      err: expect.stringMatching(/^error: There is no value at ".."\. \[NotFound\]\n/),
    });
    const missing = await hearsay('get', 'nothing', '--json');
    expect(missing).toMatchObject({ code: 1, out: '' });
    expect(JSON.parse(missing.err)).toEqual({
      error: { code: 'NotFound', message: 'There is no value at "nothing".' },
    });
  });

  test('ls', async () => {
    for (const key of ['l:a', 'l:b', 'l:c']) await output('set', key, `of ${key}`);
    await new Client(node.url).counter('l:b').add(1);
    expect(await output('ls', 'l:')).toBe(
      'l:a\tregister\tof l:a\nl:b\tcounter\t1\nl:b\tregister\tof l:b\nl:c\tregister\tof l:c\n',
    );
    expect(await output('ls', 'l:', '--keys', '--reverse')).toBe('l:c\nl:b\nl:a\n');
    expect(await output('ls', 'l:', '--after', 'l:b', '--json')).toBe(
      '{"key":"l:c","type":"register","value":"of l:c"}\n',
    );
    expect(await hearsay('ls', 'l:', '--keys', '-n', '2')).toMatchObject({
      code: 0,
      out: 'l:a\nl:b\n',
      err: expect.stringContaining('--after l:b,'),
    });
    expect(await output('ls', 'l:', '--keys', '--all')).toBe('l:a\nl:b\nl:c\n');
    expect(await hearsay('ls', 'none:')).toMatchObject({ code: 0, out: '', err: 'No keys.\n' });
  });

  test('get pages through a set or a map', async () => {
    await output('add', 'p:set', '3', '1', 'two', '2');
    expect(await output('get', 'p:set', '--type', 'set', '--all')).toBe('1\n2\n3\ntwo\n');
    expect(await hearsay('get', 'p:set', '--type', 'set', '-n', '2')).toMatchObject({
      code: 0,
      out: '1\n2\n',
      err: expect.stringContaining('--after 2,'),
    });
    expect(await output('get', 'p:set', '--type', 'set', '--after', '2', '--json')).toBe('3\n"two"\n');
    expect(await output('get', 'p:set', '--type', 'set', '--after', 'two', '--reverse', '-n', '3')).toBe('3\n2\n1\n');
    for (const field of ['a', 'b', 'c']) await output('set', 'p:map', `of ${field}`, '--field', field);
    expect(await output('get', 'p:map', '--type', 'map', '--after', 'a')).toBe(
      'b\tregister\tof b\nc\tregister\tof c\n',
    );
    expect(await output('get', 'p:map', '--type', 'map', '--reverse', '--all', '--json')).toMatch(
      /^\{"field":"c","type":"register","value":"of c"\}\n/,
    );
    expect(await hearsay('get', 'p:map', '--all')).toMatchObject({ code: 2, err: expect.stringContaining('--type') });
  });

  test('get, a set that is too large for one answer', async () => {
    const store = await open({ storage: 'memory', listen: { port: 0 } });
    const numbers = Array.from({ length: 10_001 }, (_, i) => i);
    void store.batch(() => numbers.slice(1).map((number) => store.set('large').add(number)));
    void store.set('large').add(0);
    const url = urlOf('127.0.0.1', store.port ?? 0);
    const whole = await run(['get', 'large', '--url', url]);
    expect(whole).toMatchObject({ code: 1, err: expect.stringMatching(/\[AnswerTooLarge\]\n.*--all/) });
    const inPages = await run(['get', 'large', '--type', 'set', '--all', '--url', url]);
    expect(inPages).toMatchObject({ code: 0, out: `${numbers.join('\n')}\n`, err: '' });
    await store.close();
  });

  test('ls exits cleanly when its output pipe closes', async () => {
    for (let i = 0; i < 30; i++) await put(node.url, `pipe:${i}`, 'x'.repeat(10_000));
    const listing = new Running(['ls', '--url', node.url, '--all']);
    await listing.line();
    listing.child.stdout?.destroy();
    expect((await listing.end).code).toBe(0);
  });

  test('status', async () => {
    expect(await json('status')).toMatchObject({
      name: 'ann',
      node: node.node,
      role: 'member',
      state: 'open',
      links: [],
    });
    const text = await output('status');
    expect(text).toContain(`node      ann (${node.node}), member`);
    expect(text).toContain('none connected');
  });

  test('watch, in text and JSON: from now, from the start, and from a cursor', async () => {
    const watching = new Running(['watch', 'w:', '--url', node.url]);
    // The same state may be told twice, and later than others.
    const seen = new Set<string | undefined>();
    const next = async (): Promise<string | undefined> => {
      let line = await watching.line();
      while (line !== undefined && seen.has(line)) line = await watching.line();
      seen.add(line);
      return line;
    };
    const first = next();
    // It may not have connected yet: write until it has seen one.
    for (let isSeen = false; !isSeen; ) {
      await put(node.url, 'w:1', 'one');
      isSeen = (await Promise.race([first, output('get', 'w:1')])) === 'w:1\tregister\tone';
    }
    await output('del', 'w:1');
    expect(await next()).toBe('w:1\tregister\t(deleted)');
    await output('add', 'w:2', 'x');
    expect(await next()).toBe('w:2\tset\t+ x');
    await output('remove', 'w:2', 'x');
    expect(await next()).toBe('w:2\tset\t- x');
    expect((await watching.stop('SIGINT')).code).toBe(process.platform === 'win32' ? null : 0);

    await output('set', 'w:3', '3');
    const listing = new Running(['watch', 'w:', '--url', node.url, '--since', 'start', '--json']);
    expect(await listing.line()).toContain('"event":"listing-begins"');
    expect(JSON.parse((await listing.line()) ?? '')).toMatchObject({
      event: 'change',
      key: 'w:3',
      type: 'register',
      isPresent: true,
      value: 3,
    });
    const { clock } = JSON.parse((await listing.line()) ?? '') as { clock: string };
    await listing.stop();
    await output('set', 'w:4', '4');
    const { out } = await hearsay('watch', 'w:', '--since', clock, '-n', '1');
    expect(out).toBe('w:4\tregister\t4\n');
    expect(await hearsay('watch', '--since', 'yesterday')).toMatchObject({
      code: 1,
      err: expect.stringContaining('[InvalidClock]'),
    });
  });

  test('watch resumes when its connection breaks', async () => {
    const sockets = new Set<Socket>();
    const proxy = createTcpServer((socket) => {
      const onward = connect(node.port, '127.0.0.1');
      for (const each of [socket, onward]) each.on('error', () => {});
      sockets.add(socket);
      socket.pipe(onward).pipe(socket);
      socket.on('close', () => onward.destroy());
    });
    await new Promise<void>((resolve) => void proxy.listen(0, '127.0.0.1', resolve));
    const url = urlOf('127.0.0.1', (proxy.address() as AddressInfo).port);
    const watching = new Running(['watch', 'broken:', '--url', url, '--since', 'start', '--json']);
    await watching.line();
    await watching.line();
    for (const socket of sockets) socket.destroy();
    await output('set', 'broken:1', '1');
    await watching.errorLine('Resuming from the last change');
    expect(await watching.line()).toContain('"broken:1"');
    await watching.stop();
    for (const socket of sockets) socket.destroy();
    proxy.close();
  });

  test('the node is found by --url, HEARSAY_URL, and without the scheme', async () => {
    for (const url of [node.url, `127.0.0.1:${node.port}`, `localhost:${node.port}/`, `${node.port}`]) {
      expect((await run(['get', 'nothing', '-u', url])).code).toBe(1);
      expect((await run(['get', 'nothing'], { env: { HEARSAY_URL: url } })).code).toBe(1);
    }
  });
});

describe('errors', () => {
  test.each([
    [['bogus']],
    [['get']],
    [['get', 'a', 'b']],
    [['get', 'a', '--type', 'table']],
    [['set', 'a', 'b', '--ttl', 'soon']],
    [['set', 'a', 'b', '--ttl', '10000000000d']],
    [['set', 'a', 'b', '--w', 'many']],
    [['get', 'a', '--r', '0']],
    [['ls', '--limit', '0']],
    [['get', 'a', '--url', 'ftp://x']],
    [['start', '--port', '65536']],
    [['start', '--role', 'king']],
    [['start', '--port', '0', '--dir', '']],
    [['start', '--port', '0', '--dir', 'unused', '--join', 'http://']],
    [['get', 'a', '--limit', '5']],
    [['simulate', '--profile', 'none']],
    [[]],
  ])('%j is a usage error', async (args) => {
    const { code, out, err } = await run(args);
    expect({ code, out }).toEqual({ code: 2, out: '' });
    expect(err).not.toMatch(/^ {4}at /m);
  });

  test('a usage error is printed as JSON with --json', async () => {
    const { code, err } = await run(['get', '--json']);
    expect(code).toBe(2);
    expect(JSON.parse(err)).toEqual({ error: { code: 'Usage', message: "missing required argument 'key'" } });
  });

  test('an unreachable node and a server that is not a node each get a specific error', async () => {
    const server = createServer((_request, response) => void response.end('<h1>hello</h1>'));
    await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve));
    const { port } = server.address() as AddressInfo;
    const other = await run(['status', '--url', `127.0.0.1:${port}`]);
    expect(other).toMatchObject({ code: 3, err: expect.stringContaining('is not a hearsay node') });
    await new Promise<void>((resolve) => {
      server.closeAllConnections();
      server.close(() => resolve());
    });
    const silent = createTcpServer((socket) => void socket.destroy());
    await new Promise<void>((resolve) => void silent.listen(0, '127.0.0.1', resolve));
    const { port: silentPort } = silent.address() as AddressInfo;
    const tls = await run(['status', '--url', `127.0.0.1:${silentPort}`]);
    expect(tls).toMatchObject({ code: 3, err: expect.stringContaining(`--url https://127.0.0.1:${silentPort}`) });
    expect(tls.err).toContain('the server closed the connection');
    silent.close();
    const store = await open({ storage: 'memory', listen: { port: 0 } });
    const plain = await run(['status', '--url', `https://127.0.0.1:${store.port}`]);
    expect(plain).toMatchObject({ code: 3, err: expect.stringContaining(`--url http://127.0.0.1:${store.port}`) });
    expect(plain.err).toContain('(the server does not use HTTPS)');
    expect(plain.err).not.toMatch(/ssl/i);
    await store.close();
    const nobody = await run(['status', '--url', `127.0.0.1:${port}`]);
    expect(nobody).toMatchObject({ code: 3, out: '', err: expect.stringContaining('hearsay start') });
    expect(nobody.err.trim().split('\n')).toHaveLength(2);
  });
});

describe('help', () => {
  test('lists every command, with examples and exit codes', async () => {
    const { code, out } = await run(['--help']);
    expect(code).toBe(0);
    expect(out).toContain('Exit codes:');
    for (const [names, command] of commandsOf(createProgram('1.2.3'))) {
      let help = '';
      command.configureOutput({ writeOut: (text) => void (help += text), getOutHelpWidth: () => 80 }).outputHelp();
      if (names.length === 1) expect(out).toContain(`  ${names[0]} `);
      expect(help, names.join(' ')).toContain('Examples:');
      // What only holds others, and what prints a script, has nothing to say in JSON. In the shell, each line has its own --json.
      if (command.commands.length === 0 && !['completion', 'shell'].includes(command.name()))
        expect(help).toContain('--json');
      expect(Math.max(...help.split('\n').map((line) => line.length)), names.join(' ')).toBeLessThanOrEqual(80);
    }
  });

  test('prints the version', async () => {
    expect((await run(['--version'])).out).toMatch(/^\d+\.\d+\.\d+\n$/);
  });
});

describe('start', () => {
  let nodes: Running[] = [];
  beforeEach(() => {
    nodes = [];
  });
  afterEach(async () => {
    await Promise.all(nodes.map((node) => node.stop('SIGKILL')));
  });

  async function start(...args: string[]): Promise<StartedNode> {
    const node = await startNode(args);
    nodes.push(node);
    return node;
  }

  test("prints the node's identity, its address, and how to join it", async () => {
    const dir = newDir();
    const node = new Running(['start', '--port', '0', '--dir', dir, '--name', 'ann']);
    nodes.push(node);
    let text = '';
    for (let line = await node.line(); line !== undefined; line = await node.line()) {
      text += `${line}\n`;
      if (line.includes('to join')) break;
    }
    expect(text).toMatch(/node +ann \([0-9a-f]{32}\)/);
    expect(text).toContain(dir);
    const [, url = ''] = /listening +(http:\/\/127\.0\.0\.1:\d+)/.exec(text) ?? [];
    expect(text).toMatch(
      new RegExp(`to join +node .*hearsay.js start --dir \\./\\.hearsay-\\d+ --port \\d+ --join ${url}\n`),
    );
    expect((await run(['status', '--url', url])).code).toBe(0);
  });

  test('two nodes that are joined by URL converge, also after a disconnection', async () => {
    const dirs = [newDir(), newDir()] as const;
    const ann = await start('--dir', dirs[0], '--name', 'ann');
    await run(['set', 'early', '1', '--url', ann.url]);
    const bob = await start('--dir', dirs[1], '--name', 'bob', '--join', `127.0.0.1:${ann.port}`);
    const see = async (key: string, url: string): Promise<string> =>
      (await run(['watch', key, '--since', 'start', '-n', '1', '--url', url])).out;
    expect(await see('early', bob.url)).toBe('early\tregister\t1\n');
    await run(['add', 'tags', 'from-bob', '--url', bob.url]);
    expect(await see('tags', ann.url)).toBe('tags\tset\t+ from-bob\n');
    const status = (await run(['status', '--url', ann.url])).out;
    expect(status).toMatch(/^bob +joined +alive +[\d.]+ /m);

    await bob.stop('SIGKILL');
    await run(['incr', 'n', '5', '--url', ann.url]);
    // It remembers whom it was connected with.
    const again = await start('--dir', dirs[1], '--name', 'bob');
    await run(['incr', 'n', '2', '--url', again.url]);
    const watching = new Running(['watch', 'n', '--since', 'start', '--url', again.url]);
    for (let line = await watching.line(); line !== 'n\tcounter\t7'; line = await watching.line())
      expect(line).toBe('n\tcounter\t2');
    await watching.stop();
    expect((await run(['get', 'n', '--url', again.url])).out).toBe('7\n');
  });

  onPosix(
    'SIGTERM and SIGINT finish what is under way, lose nothing, and exit with 0',
    async () => {
      for (const signal of ['SIGTERM', 'SIGINT', 'SIGHUP'] as const) {
        const dir = newDir();
        const node = await start('--dir', dir);
        const acknowledged: string[] = [];
        let isOver = false;
        const writers = Array.from({ length: 8 }, async (_, writer) => {
          for (let i = 0; !isOver; i++) {
            const key = `${writer}:${i}`;
            if (!(await put(node.url, key, 1).catch(() => false))) return;
            acknowledged.push(key);
            if (acknowledged.length === 100) node.child.kill(signal);
          }
        });
        const { code, err } = await node.end;
        isOver = true;
        await Promise.all(writers);
        expect(code).toBe(0);
        expect(err).toContain('"stopped"');
        const again = await start('--dir', dir);
        const kept = new Set((await run(['ls', '--keys', '--all', '--url', again.url])).out.split('\n'));
        expect(acknowledged.filter((key) => !kept.has(key))).toEqual([]);
        expect(acknowledged.length).toBeGreaterThanOrEqual(100);
        await again.stop();
      }
    },
    60_000,
  );

  onPosix('a second signal does not wait', async () => {
    const node = await start('--dir', newDir());
    // A request that never ends holds up the first.
    const socket = connect(node.port, '127.0.0.1');
    socket.on('error', () => {});
    socket.write(
      'PUT /v1/keys/x HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: 10\r\nexpect: 100-continue\r\n\r\n{',
    );
    await new Promise((resolve) => void socket.once('data', resolve));
    node.child.kill('SIGTERM');
    await node.errorLine('stopping');
    // Those that follow the first closely count as its echo.
    const repeating = setInterval(() => node.child.kill('SIGTERM'), 100);
    const { code, err } = await node.end.finally(() => clearInterval(repeating));
    expect(code).toBe(1);
    expect(err).not.toMatch(/"stopped"|still not stopped/);
  });

  test('a port or a directory in use is reported, with the remedy', async () => {
    const dir = newDir();
    const node = await start('--dir', dir);
    const port = await run(['start', '--dir', newDir(), '--port', String(node.port)]);
    expect(port).toMatchObject({ code: 1, out: '', err: expect.stringContaining('[PortInUse]') });
    expect(port.err).toContain('--port 0');
    const locked = await run(['start', '--dir', dir, '--port', '0']);
    expect(locked).toMatchObject({ code: 1, out: '', err: expect.stringContaining('[StorageLocked]') });
    expect(locked.err).toContain('--dir');
    for (const { err } of [port, locked]) expect(err.trim().split('\n')).toHaveLength(2);
    const debug = await run(['start', '--dir', dir, '--port', '0', '--log-level', 'debug']);
    expect(debug.err).toMatch(/^ {4}at /m);
  });

  test.each([
    [['--host', '203.0.113.1'], 1, 'AddressUnavailable'],
    [['--join', 'ftp://x'], 2, 'InvalidOption'],
    [['--name', ''], 2, 'InvalidOption'],
  ])('%j exits with %i: %s', async (args, code, name) => {
    const dir = newDir();
    expect(await run(['start', '--dir', dir, '--port', '0', ...args])).toMatchObject({
      code,
      out: '',
      err: expect.stringContaining(`[${name}]`),
    });
  });

  test('an unusable directory path is reported', async () => {
    const file = newDir();
    writeFileSync(file, 'a file');
    const { code, err } = await run(['start', '--dir', file, '--port', '0']);
    expect(code).toBe(1);
    expect(err).toMatch(/\[[A-Z]\w+\]\n/);
    expect(err).not.toMatch(/^ {4}at /m);
  });

  onPosix(
    'when its disk fails, the node says so and goes on answering reads; what it acknowledged is kept',
    async () => {
      const dir = newDir();
      // No file may grow beyond this many blocks, of 512 or 1,024 bytes by the shell.
      const node = await startNode(['--dir', dir], { first: 'ulimit -f 1000' });
      nodes.push(node);
      const acknowledged: string[] = [];
      for (let i = 0; await put(node.url, `k${i}`, 'x'.repeat(90_000)).catch(() => false); i++)
        acknowledged.push(`k${i}`);
      expect(acknowledged.length).toBeGreaterThan(0);
      expect((await run(['get', 'k0', '--url', node.url])).out).toBe(`${'x'.repeat(90_000)}\n`);
      expect((await run(['status', '--url', node.url])).out).toMatch(
        /^! The node has failed \[StorageFailed\]: The store in .*$/m,
      );
      expect((await fetch(`${node.url}/readyz`)).status).toBe(503);
      const { err } = await node.stop();
      expect(err).toMatch(/^error: The store in .* failed .*\[StorageFailed\]\nUntil it is restarted/m);
      const again = await start('--dir', dir);
      expect((await run(['ls', '--keys', '--all', '--url', again.url])).out.split('\n')).toEqual(
        expect.arrayContaining(acknowledged),
      );
    },
  );

  onLinux('goes on when nobody can read what it says', async () => {
    const node = new Running(['start', '--port', '0', '--dir', newDir()], { first: 'exec > /dev/full' });
    nodes.push(node);
    const { port } = JSON.parse(await node.errorLine('"listening"')) as { port: number };
    node.child.stderr?.destroy();
    const peer = await start('--dir', newDir(), '--join', urlOf('127.0.0.1', port), '--log-level', 'silent');
    while (!(await run(['status', '--url', peer.url])).out.includes('1 connected')) await pause();
    await peer.stop();
    expect(await put(urlOf('127.0.0.1', port), 'still', 'here')).toBe(true);
  });

  /** What it says until it is ready. */
  async function introductionOf(node: Running): Promise<string> {
    let text = '';
    for (let line = await node.line(); line !== undefined; line = await node.line()) {
      text += `${line}\n`;
      if (/^ +ready/.test(line)) return text;
    }
    throw new Error((await node.end).err);
  }

  /** Runs the command that the introduction names in place of the key. */
  async function invitationOf(introduction: string): Promise<string> {
    const [, words = ''] = /to join +node .*hearsay.js (invite .*) prints the command\n/.exec(introduction) ?? [];
    return (await run(words.split(' '))).out;
  }

  test('a node that other machines can reach gets a key for its new directory, and the command from invite joins it', async () => {
    const dir = newDir();
    const first = new Running(['start', '--port', '0', '--dir', dir, '--host', '0.0.0.0', '--name', 'ann']);
    nodes.push(first);
    const text = await introductionOf(first);
    const [, key = '', url = ''] =
      /^HEARSAY_KEY=(hk1_\S+) node .*hearsay.js start --host 0\.0\.0\.0 --join (http:\S+)\n/.exec(
        await invitationOf(text),
      ) ?? [];
    expect(text).toContain('ready      not waiting for any peer');
    if (process.platform !== 'win32') expect(statSync(join(dir, 'cluster.key')).mode & 0o777).toBe(0o600);

    const other = newDir();
    const options = ['--dir', other, '--host', '0.0.0.0', '--name', 'bob'];
    const second = await startNode([...options, '--join', url], { env: { HEARSAY_KEY: key } });
    nodes.push(second);
    expect(JSON.parse((await second.line()) ?? '')).toMatchObject({ event: 'ready', peers: ['ann'] });
    while (!(await run(['status', '--url', second.url])).out.includes('1 of them equal')) await pause();
    await second.stop();
    // Neither key nor address is needed again.
    const again = await start(...options);
    expect(JSON.parse((await again.line()) ?? '')).toMatchObject({ event: 'ready', peers: ['ann'] });
    const stranger = await startNode(['--dir', newDir(), '--join', url]);
    nodes.push(stranger);
    expect(await first.errorLine('KeyUnexpected')).toContain('Start it with the key');
    expect(await stranger.errorLine('not ready')).toContain('Start this node with the key');
    expect((await run(['status', '--verbose', '--url', stranger.url])).out).toContain('none connected');
    await first.stop();
    // The founder waits for nobody it does not know of, and for those it does.
    const founder = new Running(['start', '--port', '0', '--dir', dir]);
    nodes.push(founder);
    const later = await introductionOf(founder);
    expect(later).not.toContain(key);
    expect(later).toContain(`--key-file ${join(dir, 'cluster.key')} --join`);
    expect(later).toContain('connected to bob');
  });

  test('--connections: peers beyond the limit are refused', async () => {
    const member = await start('--dir', newDir(), '--connections', '1');
    const leaf = ['--role', 'leaf', '--join', member.url];
    const first = await start('--dir', newDir(), ...leaf);
    expect(JSON.parse((await first.line()) ?? '')).toMatchObject({ event: 'ready' });
    await start('--dir', newDir(), ...leaf);
    while (!/"tooMany":[1-9]/.test((await run(['status', '--json', '--url', member.url])).out)) await pause();
    while ((await run(['status', '--verbose', '--url', member.url])).out.includes('none connected')) await pause();
    expect((await run(['status', '--url', member.url])).out).toContain('1 connected');
  });

  test.skipIf(lanProblem !== undefined)(
    '--lan: the first node founds a cluster, one with its key finds it, one without gets a notice, and --new founds another',
    async () => {
      const lan = ['--port', '0', '--lan', '--lan-port', String(await freeUdpPort())];
      const first = new Running(['start', ...lan, '--dir', newDir(), '--name', 'ann']);
      nodes.push(first);
      const text = await introductionOf(first);
      const [, key = ''] =
        /^HEARSAY_KEY=(hk1_\S+) node .*hearsay.js start --lan\n/.exec(await invitationOf(text)) ?? [];
      expect(key).not.toBe('');

      const second = await startNode([...lan, '--dir', newDir(), '--name', 'bob'], { env: { HEARSAY_KEY: key } });
      nodes.push(second);
      expect(JSON.parse((await second.line()) ?? '')).toMatchObject({ event: 'ready', peers: ['ann'] });

      const dir = newDir();
      const third = await run(['start', ...lan, '--dir', dir]);
      expect(third).toMatchObject({ code: 1, out: '', err: expect.stringMatching(/ann \([0-9a-f]{8}…\) at http:/) });
      expect(third.err).toMatch(/\[KeyRequired\]\n.*hearsay invite.*--new/);
      expect(existsSync(dir)).toBe(false);
      const other = await startNode([...lan, '--dir', dir, '--new']);
      nodes.push(other);
      expect(await other.errorLine('another cluster')).toContain('"level":"warn"');
    },
    60_000,
  );

  test('a given key can be replaced until it has worked', async () => {
    const ann = await start('--dir', newDir(), '--new');
    const dir = newDir();
    const args = ['--dir', dir, '--join', ann.url];
    const wrong = await startNode(args, { env: { HEARSAY_KEY: generateKey().text() } });
    nodes.push(wrong);
    expect(await wrong.errorLine('not ready')).toContain('Compare the keys');
    await wrong.stop();
    expect(existsSync(join(dir, 'cluster.key'))).toBe(true);
    const { key } = JSON.parse((await run(['invite', '--json', '--url', ann.url])).out) as { key: string };
    const right = await startNode(args, { env: { HEARSAY_KEY: key } });
    nodes.push(right);
    expect(await right.line()).toContain('"ready"');
    expect(readFileSync(join(dir, 'cluster.key'), 'utf8')).toBe(`${key}\n`);
  });

  test('a start that fails founds nothing: it can be repeated, or join another cluster', async () => {
    const dir = newDir();
    const ann = await start('--dir', newDir(), '--new');
    const args = ['start', '--dir', dir, '--host', '127.0.0.1'];
    const founding = [...args, '--port', String(ann.port), '--new'];
    const secrets = ['cluster.key', 'cluster.founding'].map((name) => join(dir, name));
    const given = generateKey().text();
    for (const env of [{}, { HEARSAY_KEY: given }]) {
      expect((await run(founding, { env })).err).toContain('[PortInUse]');
      expect(secrets.filter(existsSync)).toEqual([]);
    }
    // As a service is started again and again, by the same words.
    const cem = new Running([...args, '--port', '0', '--new'], { env: { HEARSAY_KEY: given } });
    nodes.push(cem);
    expect(await introductionOf(cem)).toMatch(/^ +cluster +new$/m);
    // Neither its key nor that of one that runs is taken away.
    expect((await run(founding)).err).toContain('[StorageLocked]');
    await cem.stop();
    expect((await run(founding)).err).toContain('[PortInUse]');
    expect(secrets.filter(existsSync)).toEqual([join(dir, 'cluster.key')]);

    // Nor is one left with a node that has none.
    const keyless = newDir();
    await start('--dir', keyless);
    expect((await run(['start', '--dir', keyless, '--port', '0', '--new'])).err).toContain('[StorageLocked]');
    expect(existsSync(join(keyless, 'cluster.founding'))).toBe(false);

    const joining = newDir();
    expect((await run(['start', '--dir', joining, '--port', String(ann.port), '--new'])).err).toContain('[PortInUse]');
    const { key } = JSON.parse((await run(['invite', '--json', '--url', ann.url])).out) as { key: string };
    const bob = await startNode(['--dir', joining, '--join', ann.url], { env: { HEARSAY_KEY: key } });
    nodes.push(bob);
    expect(await bob.line()).toContain('"ready"');
  });

  onPosix(
    'a start that is killed while it founds a cluster can be repeated, and does not keep it from joining one',
    async () => {
      const [dir, key] = [newDir(), generateKey().text()];
      mkdirSync(dir);
      const file = join(dir, 'cluster.founding');
      writeFileSync(file, `${key}\n`, { mode: 0o600 });
      const joining = await startNode(['--dir', dir, '--join', 'http://127.0.0.1:9']);
      nodes.push(joining);
      expect(joining.introduction).toMatchObject({ keyFile: null });
      await joining.stop();
      expect(existsSync(file)).toBe(false);
      const other = newDir();
      mkdirSync(other);
      writeFileSync(join(other, 'cluster.founding'), `${key}\n`, { mode: 0o600 });
      const founder = new Running(['start', '--port', '0', '--dir', other]);
      nodes.push(founder);
      expect(await introductionOf(founder)).not.toContain(key);
      expect(readFileSync(join(other, 'cluster.key'), 'utf8')).toBe(`${key}\n`);
    },
  );

  test('a wrong key is refused and a missing one is requested, with the remedy', async () => {
    const keyed = newDir();
    await (await start('--dir', keyed, '--new')).stop();
    const keyless = newDir();
    await (await start('--dir', keyless)).stop();
    const [key, other] = [generateKey().text(), generateKey().text()];
    const notKey = newDir();
    writeFileSync(notKey, 'no key', { mode: 0o600 });
    const cases: [args: string[], env: Record<string, string>, code: number, text: string][] = [
      [['--host', '0.0.0.0', '--join', 'http://127.0.0.1:9'], {}, 1, '[KeyRequired]'],
      [['--dir', keyless, '--host', '0.0.0.0'], {}, 1, '[KeyRequired]'],
      [['--dir', keyless, '--lan'], {}, 1, '--new'],
      [['--dir', keyed], { HEARSAY_KEY: other }, 1, '[KeyFileExists]'],
      [[], { HEARSAY_KEY: key.slice(0, -3) }, 1, '[InvalidKey]'],
      [['--key-file', notKey], {}, 1, notKey],
      [['--new', '--join', 'http://127.0.0.1:9'], {}, 2, '--join'],
      [['--key-file', 'nowhere'], {}, 1, '[KeyFileUnreadable]'],
      [['--ask-key'], {}, 1, '[NoTerminal]'],
      [['--role', 'leaf'], { HEARSAY_KEY: key }, 2, 'token'],
      [['--role', 'leaf', '--lan'], {}, 2, '--join'],
      [['--role', 'leaf', '--token-file', 'nowhere'], {}, 1, '[FileUnreadable]'],
      [['--role', 'leaf'], { HEARSAY_TOKEN: 'ht1_x' }, 1, '[InvalidToken]'],
      [[], { HEARSAY_TOKEN: 'ht1_x' }, 2, '--role leaf'],
      [['--tls-cert', 'x'], {}, 2, '--tls-key'],
      [['--lan-port', '5454'], {}, 2, '--lan'],
    ];
    for (const [args, env, code, text] of cases) {
      const dir = args.includes('--dir') ? [] : ['--dir', newDir()];
      const outcome = await run(['start', '--port', '0', ...dir, ...args], { env });
      expect({ args, code: outcome.code, out: outcome.out }).toEqual({ args, code, out: '' });
      expect(outcome.err).toContain(text);
      expect(outcome.err).not.toContain(key.slice(4, 20));
    }
  });
});

describe('simulate', () => {
  test('runs clusters, prints a report, and is reproducible from the seed', async () => {
    const text = await run(['simulate', '--seed', '7', '--runs', '3']);
    expect(text).toMatchObject({ code: 0, err: '' });
    expect(text.out).toContain('from seed 7');
    const reports = await Promise.all([1, 2].map(() => run(['simulate', '--seed', '7', '--runs', '3', '--json'])));
    const [one, two] = reports.map(({ out }) => ({ ...(JSON.parse(out) as object), elapsedMs: 0 }));
    expect(one).toMatchObject({ seed: 7, runs: 3, failures: [] });
    expect(one).toEqual(two);
  });

  test('reports an invalid schedule', async () => {
    expect(await run(['simulate', '--schedule', join(scratch, 'none.json')])).toMatchObject({
      code: 1,
      err: expect.stringContaining('[FileUnreadable]'),
    });
  });
});

describe('helper functions', () => {
  test.each([
    ['1', 1],
    ['"1"', '1'],
    ['hello', 'hello'],
    ['007', '007'],
    ['null', null],
    ['9007199254740991', 9007199254740991],
    ['-0.5', -0.5],
    ['1e+21', 1e21],
    ['{"v": 1.10}', { v: 1.1 }],
    ['1.10', '1.10'],
    ['1.0', '1.0'],
    ['1234e5', '1234e5'],
    ['-0', '-0'],
    [' 12 ', ' 12 '],
    [' {"v": 1} ', { v: 1 }],
  ])('the value %s is %j', (text, value) => {
    expect(parseValue(text, {})).toEqual(value);
    expect(parseValue(text, { string: true })).toBe(text);
  });

  test.each(['9007199254740993', '1e999', '[-1e999]', '{"a":[1,{"b":9007199254740993}]}'])(
    'the number in %s is refused, because it would be stored inexactly',
    (text) => {
      expect(() => parseValue(text, {})).toThrow(expect.objectContaining({ code: 'Usage' }));
      expect(parseValue(JSON.stringify({ text }), {})).toEqual({ text });
      expect(parseValue(text, { string: true })).toBe(text);
    },
  );

  test('the error for an untrusted certificate says how to trust it', () => {
    const cause = { code: 'DEPTH_ZERO_SELF_SIGNED_CERT' };
    expect(failureOf(new ClientError('Unreachable', 'no', { cause })).hint).toContain('NODE_EXTRA_CA_CERTS');
  });

  test.each([
    ['ERR_TLS_CERT_ALTNAME_INVALID', 'for another host'],
    ['CERT_HAS_EXPIRED', 'renew'],
    ['CERT_NOT_YET_VALID', 'clock'],
    ['CERT_SIGNATURE_FAILURE', 'NODE_EXTRA_CA_CERTS'],
  ])('the advice for %s is about the certificate', (code, advice) => {
    expect(failureOf(new ClientError('Unreachable', 'no', { cause: { code } })).hint).toContain(advice);
  });

  test('keys are encoded so that URL normalisation does not change them', () => {
    expect(['a/b', '', '.', '..', '~x', 'é'].map(keySegment)).toEqual(['a%2Fb', '~', '~.', '~..', '~~x', '%C3%A9']);
  });

  test('the address of a node is a URL without a query', () => {
    expect(parseNodeUrl('nas.lan:7717').href).toBe('http://nas.lan:7717/');
    expect(['nas.lan', 'nas.lan/', '[::1]'].map((text) => parseNodeUrl(text).port)).toEqual(['7717', '7717', '7717']);
    expect(['nas.lan:80', 'http://nas.lan', 'https://nas.lan'].map((text) => parseNodeUrl(text).port)).toEqual([
      '',
      '',
      '',
    ]);
    expect(parseNodeUrl('http://[::1]:7717').host).toBe('[::1]:7717');
    expect(['7718', ':7718', '80'].map((text) => parseNodeUrl(text).href)).toEqual([
      'http://127.0.0.1:7718/',
      'http://127.0.0.1:7718/',
      'http://127.0.0.1/',
    ]);
    for (const text of ['', 'ws://x', 'http://', 'http://x?y', 'x:y:z', '77177'])
      expect(() => parseNodeUrl(text)).toThrow();
  });

  test('tables fit, however wide their cells', () => {
    const rows = [
      ['short', 'x'.repeat(100)],
      ['日本語', '🙂'.repeat(30)],
    ];
    const [head, ...lines] = table(['KEY', 'VALUE'], rows, 40);
    expect(head).toBe('KEY     VALUE');
    expect(lines[0]).toBe(`short   ${'x'.repeat(31)}…`);
    expect(lines[1]).toBe(`日本語  ${'🙂'.repeat(15)}…`);
    expect(table(['A'], [['a'.repeat(300)]], 0)[1], 'no width is known').toBe('a'.repeat(300));
    expect(table(['A', 'B'], [['a'.repeat(30), 'b'.repeat(30)]], 20)[1]).toBe(`${'a'.repeat(8)}…  ${'b'.repeat(8)}…`);
  });

  test('colour is used only on terminals that support it', () => {
    const terminal = { isTTY: true };
    expect(hasColour(terminal, {})).toBe(true);
    expect(hasColour(terminal, { NO_COLOR: '' })).toBe(true);
    expect(hasColour(terminal, { NO_COLOR: '1' })).toBe(false);
    expect(hasColour(terminal, { TERM: 'dumb' })).toBe(false);
    expect(hasColour({}, {})).toBe(false);
  });

  test('a human-readable log entry is one line, for any content', () => {
    const line = prettyLine({
      time: '2030-01-01T12:00:00Z',
      level: 'warn',
      msg: 'odd',
      peer: 'a\u001b[2J',
      n: 1,
      error: { message: 'no\nway' },
    });
    expect(line).toMatch(/^\d\d:00:00 warn {2}odd {2}peer="a\\u001b\[2J" n=1 error="no\\nway"$/);
  });

  test('Windows uses other signals', () => {
    expect(stopSignals('linux')).toContain('SIGTERM');
    expect(stopSignals('win32')).toEqual(['SIGINT', 'SIGBREAK', 'SIGHUP']);
  });

  test('redirected output on Windows counts as recoded by PowerShell', () => {
    expect([isRecoded(false, 'win32'), isRecoded(true, 'win32'), isRecoded(false, 'linux')]).toEqual([
      true,
      false,
      false,
    ]);
  });

  test('the suggested join command uses the same launcher as the start command', () => {
    expect(ownCommand({ npm_lifecycle_event: 'start' }, '/app/dist/bin/hearsay.js', '/app')).toEqual({
      start: 'npm start --',
      client: 'node dist/bin/hearsay.js',
    });
    expect(ownCommand({ npm_command: 'exec' }, '/x/.bin/hearsay').start).toBe('npx hearsay start');
    expect(ownCommand({}, '/usr/local/bin/hearsay').start).toBe('hearsay start');
    expect(ownCommand({}, '/app/dist/bin/hearsay.js', '/app/dist').start).toBe('node bin/hearsay.js start');
  });

  test('the hosts that only this machine reaches', () => {
    expect(isLoopbackHost('127.example.com')).toBe(false);
    expect(['localhost', '127.0.0.2', '::1', '0.0.0.0', '192.168.1.7'].map(isLoopbackHost)).toEqual([
      true,
      true,
      true,
      false,
      false,
    ]);
    expect(urlOf('::1', 7717)).toBe('http://[::1]:7717');
    expect(urlOf('nas.lan', 7717, true)).toBe('https://nas.lan:7717');
    expect(withVariable('A', 'b', 'run', 'linux')).toBe('A=b run');
    expect(withVariable('A', 'b', 'run', 'win32')).toBe("$env:A='b'; run");
  });
});
