/** `hearsay feed` and `client.feed` against three member processes, behind real proxies, with consumers and members killed. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey } from '../../../../src/index.ts';
import { run, Running, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';
import { FEED_LIMITS } from '../../../../src/runtime/feed/member.ts';
import { eventually } from '../../../support/eventually.ts';
import { startCaddy, startNginx } from '../../../support/servers/reverse-proxies.ts';
import { later, temporaryDir, tidy } from '../../../support/stores.ts';

const nodes: StartedNode[] = [];
let client: Client;
let token: string;
let env: Record<string, string>;

beforeAll(async () => {
  const [dir, key] = [temporaryDir(), generateKey().text()];
  for (const name of ['ann', 'bob', 'cem']) {
    const joining = nodes[0] === undefined ? ['--new'] : ['--join', nodes[0].url];
    const node = await startNode(['--dir', join(dir, name), '--name', name, ...joining], { env: { HEARSAY_KEY: key } });
    later(() => node.stop('SIGKILL'));
    nodes.push(node);
  }
  client = new Client(nodes[0]!.url);
  await eventually(async () =>
    expect((await client.status()).links.map(({ state }) => state)).toEqual(['equal', 'equal']),
  );
  await eventually(() => client.agreement.init());
  await client.spaces.enable({ copies: 3 });
  ({ token } = await client.createToken({ name: 'feeds', mode: 'admin' }));
  for (const { url } of nodes) await eventually(() => new Client(url, { token }).rights());
  env = { HEARSAY_URL: nodes[0]!.url, HEARSAY_TOKEN: token };
}, 120_000);

afterAll(tidy);

const write = (space: string, key: string, value: string) =>
  client.space(space).register(key).set(value, { w: 'quorum' });

function reader(...args: string[]): Running {
  const running = new Running(['feed', 'read', ...args], { env });
  later(() => running.stop('SIGKILL'));
  return running;
}

/** Returns the lines of keys, up to the one that has `text`. */
async function linesUpTo(running: Running, text: string): Promise<string[]> {
  for (const lines: string[] = []; ; ) {
    const line = await running.line();
    if (line === undefined) throw new Error((await running.end).err);
    if (line.startsWith('set')) lines.push(line);
    if (line.includes(text)) return lines;
  }
}

test('reads until it has caught up, continues there, and lists and deletes the feed', async () => {
  await write('text:1', 'a\tb', 'one\ntwo');
  const first = await run(['feed', 'read', 'text', '--spaces', 'text:', '--until-caught-up'], { env });
  expect(first).toMatchObject({
    code: 0,
    out: 'reset\nlisting-begins\ttext:1\nset\ttext:1\t"a\\tb"\t\t"one\\ntwo"\nlisting-ends\ttext:1\n',
  });
  await client.space('text:1').register('n').set(5n, { w: 'quorum' });
  const { out } = await run(['feed', 'read', 'text', '--until-caught-up', '--json'], { env });
  expect(
    out
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line) as unknown),
  ).toMatchObject([{ type: 'set', space: 'text:1', key: 'n', value: { $bigint: '5' } }, { type: 'caught-up' }]);
  expect((await run(['feed', 'list'], { env })).out).toMatch(/^text\ttext:\*\tnone\t[\d.]+ s\t0\t\n$/);
  expect((await run(['status'], { env })).out).toMatch(/^FEED +COVERS +CONSUMER +LAG.*\ntext +text:\* +none/m);
  expect((await run(['feed', 'delete', 'text'], { env })).code).toBe(2);
  expect((await run(['feed', 'delete', 'text', '--yes'], { env })).code).toBe(0);
  expect((await run(['feed', 'delete', 'text', '--yes'], { env })).code).toBe(1);
});

test('does not acknowledge what it could not write', async () => {
  await write('full:1', 'a', 'kept');
  const args = ['feed', 'read', 'full', '--spaces', 'full:', '--until-caught-up'];
  const broken = new Running(args, { env });
  broken.child.stdout?.destroy();
  await broken.end;
  expect((await run(args, { env })).out).toMatch(/^reset\n.*\tkept\n/s);
});

test('a standby takes over from a consumer that is killed, and from one that is paused', async () => {
  const args = ['standby', '--spaces', 'standby:'];
  const first = reader(...args);
  await first.errorLine('Caught up');
  const second = reader(...args, '--url', nodes[1]!.url);
  expect((await run(['feed', 'read', ...args, '--if-available'], { env })).code).toBe(5);
  await write('standby:1', 'a', 'for the first');
  await linesUpTo(first, 'for the first');
  await first.stop('SIGKILL');
  await write('standby:1', 'a', 'for the second');
  await linesUpTo(second, 'for the second');

  const third = reader(...args);
  second.child.kill('SIGSTOP');
  await write('standby:1', 'a', 'during the pause');
  await linesUpTo(third, 'during the pause');
  second.child.kill('SIGCONT');
  await second.errorLine('Reconnecting');
  const { code, out } = await second.stop();
  expect(code).toBe(0);
  expect(out).not.toContain('during the pause');
}, 90_000);

test.each(['Caddy', 'nginx'])('works behind %s, which sends each request to the next member', async (name) => {
  const ports = nodes.map(({ port }) => port);
  const { url } =
    name === 'Caddy'
      ? await startCaddy(
          `reverse_proxy ${ports.map((port) => `127.0.0.1:${port}`).join(' ')} {\nlb_policy round_robin\n}`,
        )
      : await startNginx(
          (listen) => `upstream members { ${ports.map((port) => `server 127.0.0.1:${port};`).join(' ')} }
            server { ${listen} location / { proxy_pass http://members; } }`,
        );
  const running = reader(name, '--spaces', `${name}:`, '--url', url);
  for (let i = 0; i < 6; i++) {
    await write(`${name}:${i}`, 'a', `${'x'.repeat(200_000)} number ${i}`);
    expect(await linesUpTo(running, `number ${i}`)).toHaveLength(1);
  }
  expect(await running.stop()).toMatchObject({ code: 0, err: expect.not.stringContaining('Reconnecting') });
  expect((await run(['feed', 'read', name, '--if-available', '--until-caught-up'], { env })).code).toBe(0);
});

test('a client continues at another member when its own is killed, and values never go back', async () => {
  const urls = nodes.map(({ url }) => url).toReversed();
  const values: number[] = [];
  const signals = new Set<AbortSignal>();
  await write('kill:1', 'n', '0');
  for await (const batch of new Client(urls, { token }).feed('kill', { spaces: 'kill:', onError() {} })) {
    signals.add(batch.signal);
    const set = batch.changes.findLast((change) => change.type === 'set');
    if (set === undefined) continue;
    const value = Number(set.value);
    values.push(value);
    if (value === 6) break;
    if (value === 3 && signals.size === 1) {
      await nodes[2]!.stop('SIGKILL');
      // Its last report is recent, so only the failure detector can tell.
      const status = await eventually(async () => {
        const found = (await client.feeds.list()).find(({ name }) => name === 'kill');
        expect(found?.node).toBeNull();
        return found!;
      });
      expect([status.lagMs > 0, status.lagMs < 3 * FEED_LIMITS.sweepMs]).toEqual([true, true]);
    }
    await write('kill:1', 'n', String(value + 1));
    await batch.ack();
  }
  expect(signals.size).toBeGreaterThan(1);
  expect(values).toEqual(values.toSorted((a, b) => a - b));
}, 90_000);
