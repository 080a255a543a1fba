/** `hearsay start --serve`: who can reach the app, and at which address. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { LAN_ADDRESS, run, Running, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';

let scratch: string;
let app: string;
const nodes: Running[] = [];

beforeAll(() => {
  scratch = mkdtempSync(join(tmpdir(), 'hearsay-serve-'));
  app = join(scratch, 'app');
  mkdirSync(app);
  writeFileSync(join(app, 'index.html'), 'the app');
});
afterEach(async () => {
  await Promise.all(nodes.splice(0).map((node) => node.stop('SIGKILL')));
});
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

const newDir = (): string => mkdtempSync(join(scratch, 'data-'));

async function start(
  ...args: string[]
): Promise<StartedNode & { introduction: { app?: string; console?: string | null; keyFile: unknown } }> {
  const node = await startNode(args);
  nodes.push(node);
  return node as Awaited<ReturnType<typeof start>>;
}

/** What a page of the app does with the code behind the `#`. */
async function redeemed(url: string, code: string): Promise<unknown> {
  const headers = { 'content-type': 'application/json' };
  const body = JSON.stringify({ code, name: 'phone' });
  const response = await fetch(`${url}v1/invitations/redeem`, { method: 'POST', headers, body });
  return ((await response.json()) as { token?: string }).token;
}

describe('start --serve', () => {
  test('serves the directory to the network, with a key of its own', async () => {
    const { introduction, port } = await start('--dir', newDir(), '--serve', app);
    expect(introduction).toMatchObject({ app: `http://${LAN_ADDRESS}:${port}/`, host: '0.0.0.0', isNewKey: true });
    expect(await (await fetch(introduction.app ?? '')).text()).toBe('the app');
  });

  test('gives the console its own port, unless it is off', async () => {
    const { introduction, port } = await start('--dir', newDir(), '--serve', app, '--host', '127.0.0.1');
    expect(new URL(introduction.console ?? '').port).not.toBe(String(port));
    expect(await (await fetch(introduction.console ?? '')).text()).toContain('console.js');
    expect((await start('--dir', newDir(), '--no-console')).introduction.console).toBeNull();
  });

  test('prints no invitation without a terminal, since a log may keep it, unless --qr is given', async () => {
    const printed = async (...args: string[]): Promise<string> => {
      const node = new Running(['start', '--port', '0', '--dir', newDir(), '--serve', app, ...args]);
      nodes.push(node);
      let text = '';
      for (let line = await node.line(); line !== undefined; line = await node.line()) {
        text += `${line}\n`;
        if (/^ +ready/.test(line)) break;
      }
      return text;
    };
    expect(await printed()).toMatch(new RegExp(`app +http://${LAN_ADDRESS}:\\d+/\n`));
    const text = await printed('--qr');
    const [, url = '', code = ''] = /app +(http:\/\/\S+\/)#invite=(hi1_\S+)\n/.exec(text) ?? [];
    expect(text).toContain('▄▄▄▄▄');
    expect(await redeemed(url, code)).toMatch(/^ht1_/);
  });

  test('invites more phones to a running node', async () => {
    const dir = newDir();
    const { url, port } = await start('--dir', dir, '--serve', app, '--address', 'http://kitchen.lan:7717');
    const { out, err } = await run(['invite', '--app', '--url', `http://127.0.0.1:${port}`]);
    expect(err).toContain('valid for one device and expires in a day');
    const [, code = ''] = /^http:\/\/kitchen\.lan:7717\/#invite=(hi1_\S+)\n$/.exec(out) ?? [];
    expect(await redeemed(`${url}/`, code)).toMatch(/^ht1_/);
    const json = await run(['invite', '--app', '--json', '--url', `http://127.0.0.1:${port}`]);
    const invitation = JSON.parse(json.out) as Record<string, unknown>;
    expect(invitation).toEqual({
      code: expect.stringMatching(/^hi1_/),
      expiresMs: expect.any(Number),
      url: `http://kitchen.lan:7717/#invite=${String(invitation['code'])}`,
    });
    const named = await run(['invite', '--app', '--name', 'Front & till', '--url', `http://127.0.0.1:${port}`]);
    expect(named.out).toMatch(/\/#device=Front%20%26%20till&invite=hi1_/);
    const drawn = await run(['invite', '--app', '--qr', '--url', `http://127.0.0.1:${port}`]);
    expect(drawn.out).toContain('▄▄▄▄▄');
  });

  test.each([
    [['start', '--port', '0', '--dir', 'unused', '--qr'], '--qr requires --serve'],
    [['start', '--dir', 'unused', '--console-port', '7717'], '--console-port must differ'],
    [['start', '--dir', 'unused', '--console-port', '0', '--no-console'], 'cannot be used with'],
    [['invite', '--qr'], '--qr requires --app'],
    [['invite', '--name', 'Front'], '--name requires --app'],
    [['invite', '--app', '--name', ' '], '--name must have'],
    [['invite', '--revoke', 'Front'], '--revoke needs the URL'],
    [['invite', '--app', '--dir', 'unused'], '--app needs a running node'],
  ])('%j is a usage error', async (args, text) => {
    expect(await run(args)).toMatchObject({ code: 2, err: expect.stringContaining(text) });
  });

  test('needs no key when it listens only on loopback', async () => {
    const { introduction, port } = await start('--dir', newDir(), '--serve', app, '--host', '127.0.0.1');
    expect(introduction).toMatchObject({ app: `http://127.0.0.1:${port}/`, keyFile: null });
    // Its pages need no token here.
    const { code, err } = await run(['invite', '--app', '--url', `http://127.0.0.1:${port}`]);
    expect(code).toBe(1);
    expect(err).toContain('Other machines cannot reach this node');
  });

  test.each(['no-such-directory', 'package.json', 'package.json/x'])(
    'of %s is refused before anything is created',
    async (serve) => {
      const dir = join(scratch, 'never');
      const { code, err } = await run(['start', '--port', '0', '--dir', dir, '--serve', serve]);
      expect(code).toBe(2);
      expect(err).toContain(`Cannot serve ${serve}: no such directory.`);
      expect(() => rmSync(dir, { recursive: true })).toThrow();
    },
  );
});
