/** `hearsay start` shows secrets only on a terminal. Under systemd or Docker, its output is a log. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { LAN_ADDRESS, run, Running, type RunningOptions } from '../../../support/processes/cli-process.ts';
import { freeUdpPort, multicastProblem } from '../../../support/network/multicast.ts';
import { afterEachTidy, temporaryDir } from '../../../support/stores.ts';
import { hasTool } from '../../../support/tools.ts';

afterEachTidy();

const lanProblem = await multicastProblem(LAN_ADDRESS);

/** A cluster key, a token or an invitation. */
const SECRET = /h[kti]1_[\w-]{8}/;

/** Starts a node in a new directory, and returns what it prints until it is ready. */
async function start(args: readonly string[], options?: RunningOptions) {
  const dir = temporaryDir();
  const node = new Running(['start', '--port', '0', '--dir', dir, '--log-level', 'debug', ...args], options);
  onTestFinished(async () => void (await node.stop()));
  let text = '';
  while (!/^ +ready|"event":"ready"/m.test(text)) {
    const line = await node.line();
    if (line === undefined) throw new Error(text + (await node.end).err);
    text += `${line}\n`;
  }
  const stop = async (): Promise<string> => {
    const { out, err } = await node.stop();
    return out + err;
  };
  return { text, stop, key: () => readFileSync(join(dir, 'cluster.key'), 'utf8').trim() };
}

function app(): string {
  const dir = temporaryDir();
  writeFileSync(join(dir, 'index.html'), '');
  return dir;
}

const lan = async (): Promise<string[]> => ['--lan', '--lan-port', String(await freeUdpPort())];

test.each([
  ["the image's options", ['--host', '0.0.0.0']],
  ['--new', ['--new']],
  ['--json', ['--new', '--json']],
])('a new key is not in the output with %s', async (_, args) => {
  const node = await start(args);
  expect(node.key()).toMatch(SECRET);
  expect(await node.stop()).not.toMatch(SECRET);
});

test.skipIf(lanProblem !== undefined)("a new key is not in the output with the systemd unit's options", async () => {
  const output = await (await start([...(await lan()), '--name', 'nas'])).stop();
  expect(output).toMatch(/to join .* invite .*prints the command/);
  expect(output).not.toMatch(SECRET);
});

test('an app on loopback prints a command that joins on loopback, and says why --qr shows no invitation', async () => {
  const node = await start(['--serve', app(), '--new', '--host', '127.0.0.1', '--qr']);
  expect(node.text).toMatch(/to join .* --host 127\.0\.0\.1 /);
  expect(await node.stop()).toContain('--qr shows no invitation');
});

test('a node with a key does not claim that it would join any cluster', async () => {
  const node = await start([], { env: { HEARSAY_KEY: generateKey().text() } });
  expect(node.text).toMatch(/cluster +the one that has its key/);
});

test('given keys, tokens and invitations are not in the debug log of a member or a leaf', async () => {
  const member = await start(['--serve', app(), '--new', '--address', 'https://app.test'], {
    env: { HEARSAY_KEY: generateKey().text() },
  });
  const url = `http://127.0.0.1:${/listening +http:\S+:(\d+)/.exec(member.text)?.[1]}`;
  const { code } = JSON.parse((await run(['invite', '--app', '--json', '--url', url])).out) as { code: string };
  const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ code }) };
  const { token } = (await (await fetch(`${url}/v1/invitations/redeem`, post)).json()) as { token: string };
  expect(token).toMatch(SECRET);
  // Valid, mistyped and misplaced secrets.
  await fetch(`${url}/v1/invitations/redeem`, post);
  for (const each of [token, `${token}x`])
    await fetch(`${url}/v1/status`, { headers: { authorization: `Bearer ${each}` } });
  await fetch(`${url}/v1/status?token=${token}`);
  await fetch(`${url}/ui/?token=${token}`);
  const leaf = await start(['--role', 'leaf', '--join', url], { env: { HEARSAY_TOKEN: token } });
  expect(await leaf.stop()).not.toMatch(SECRET);
  const output = await member.stop();
  expect(output).toContain('request completed');
  expect(output).not.toMatch(SECRET);
});

test('a malformed key or token is not repeated in the error', async () => {
  const key = generateKey().text();
  for (const [args, env] of [
    [[], { HEARSAY_KEY: `${key}x` }],
    [['--role', 'leaf'], { HEARSAY_TOKEN: key }],
  ] as const) {
    const { code, out, err } = await run(['start', '--port', '0', '--dir', temporaryDir(), ...args], { env });
    expect(code).not.toBe(0);
    expect(out + err).not.toContain(key.slice(4, 20));
  }
});

test.skipIf(process.platform !== 'linux' || !hasTool('script') || lanProblem !== undefined)(
  'a terminal shows the new key in the command to join, and an invitation to the app',
  async () => {
    const served = await start(['--serve', app()], { isOnTerminal: true });
    expect(served.text).toMatch(new RegExp(`to join +HEARSAY_KEY=${served.key()} node .* start --join http:`));
    expect(served.text).toContain('#invite=hi1_');
    const found = await start(await lan(), { isOnTerminal: true });
    expect(found.text).toMatch(
      new RegExp(`to join +HEARSAY_KEY=${found.key()} node .* start --lan-port \\d+ --lan\\n`),
    );
  },
);
