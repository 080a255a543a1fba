/** `hearsay service`, and what `invite` says about a node's set-up. systemd parses the unit, and the test runs its command. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { certify } from '../../../support/network/authority.ts';
import { run, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';
import { hasTool } from '../../../support/tools.ts';

const scratch = mkdtempSync(join(tmpdir(), 'hearsay-service-'));
afterAll(() => rmSync(scratch, { recursive: true, force: true }));
const home = join(scratch, `Jo's "café" 100%h \${HOME} ;`);
const at = (name: string): string => join(home, name);
const dir = at('.hearsay');

/** Returns the settings as systemd has read them. Fails if it has any complaint. */
function verified(unit: string): { readonly dump: string; readonly command: string[] } {
  const file = join(scratch, 'hearsay.service');
  writeFileSync(file, unit);
  const env = { ...process.env, SYSTEMD_LOG_LEVEL: 'debug' };
  const plain = spawnSync('systemd-analyze', ['verify', file], { encoding: 'utf8' });
  expect(plain.status, plain.stderr).toBe(0);
  expect(plain.stderr.split('\n').filter((line) => line.includes('hearsay') && !line.includes('user nobody'))).toEqual(
    [],
  );
  const dump = spawnSync('systemd-analyze', ['verify', file], { encoding: 'utf8', env }).stdout;
  const words = execFileSync('sh', ['-c', `printf '%s\\n' ${/Command Line: (.*)/.exec(dump)?.[1]}`], {
    encoding: 'utf8',
  });
  // systemd expands variables only when it runs the command.
  const expanded = words.replace(/\$\$|\$\{\w+\}/g, (found) => (found === '$$' ? '$' : ''));
  return { dump, command: expanded.trimEnd().split('\n') };
}

describe.skipIf(!hasTool('systemd-analyze') || !hasTool('openssl'))('a node with an app, TLS and backups', () => {
  let node: StartedNode;
  let shared: string[];
  /** The node's URL as somebody types it who forgets TLS. */
  let url: string;

  beforeAll(async () => {
    chmodSync(scratch, 0o755);
    for (const name of ['app', 'usb']) mkdirSync(at(name), { recursive: true });
    writeFileSync(at('app/index.html'), 'shop');
    certify(at('shop'), 90, certify(at('root'), 999));
    const flags =
      '--new --host 127.0.0.1 --name=-ann --serve app --tls-cert shop.pem --tls-key shop.key --backups usb --backup-keep 30d';
    node = await startNode(flags.split(' '), { cwd: home, env: { NODE_EXTRA_CA_CERTS: 'root.pem' } });
    url = `http://127.0.0.1:${node.port}`;
    const tls = ['--tls-cert', at('shop.pem'), '--tls-key', at('shop.key')];
    shared = ['--serve', at('app'), ...tls, '--backups', at('usb'), '--backup-keep', '30d'];
    return () => node.stop();
  }, 60_000);

  test('gets a unit with its options, in which paths stay text', async () => {
    const { out, err } = await run(['service', '--url', url]);
    const { dump, command } = verified(out);
    const own = ['--dir', dir, '--port', String(node.port), '--host', '127.0.0.1', '--name=-ann'];
    expect(command.slice(2)).toEqual(['start', ...own, ...shared]);
    expect(dump).toContain(`NODE_EXTRA_CA_CERTS=${at('root.pem')}\n`);
    expect(dump).toContain(`WorkingDirectory: ${home}\n`);
    expect(dump).toContain(`RequiresMountsFor: ${dir} `);
    expect(dump).not.toContain(`RequiresMountsFor: ${at('usb')}`);
    expect(out + err + readFileSync(join(dir, 'start.json'), 'utf8')).not.toMatch(/hk1_|PRIVATE KEY/);
    expect(err).toContain('sudo systemctl enable hearsay');
    expect(err).not.toMatch(/chown|setfacl/);
  });

  test('takes other options, and may then use a low port', async () => {
    const { out } = await run(['service', '--dir', dir, '--port', '443', '--zone', 'a\\n\\']);
    expect(verified(out).command.join(' ')).toMatch(/--port 443 .* --zone a\\n\\$/);
    expect(out).toContain('AmbientCapabilities=CAP_NET_BIND_SERVICE');
  });

  test('tells a replacement machine its settings', async () => {
    const { setup } = JSON.parse((await run(['invite', '--dir', dir, '--json'])).out) as { setup: object };
    expect(setup).toEqual({
      options: ['--port', String(node.port), ...shared],
      environment: { NODE_EXTRA_CA_CERTS: at('root.pem') },
      files: ['app', 'shop.pem', 'shop.key', 'root.pem'].map(at),
    });
    expect((await run(['invite', '--dir', dir])).err).toMatch(/add these options:\n.*--backup-keep 30d/);
  });

  test('is known to a member that serves no app', async () => {
    const flags = ['--dir', at('bob'), '--key-file', join(dir, 'cluster.key'), '--join', node.url];
    const bob = await startNode(flags, { env: { NODE_EXTRA_CA_CERTS: at('root.pem') } });
    onTestFinished(async () => void (await bob.stop()));
    const invite = async (): Promise<string> => (await run(['invite', '--json', '--url', bob.url])).out;
    await expect.poll(invite, { timeout: 30_000, interval: 200 }).toContain('"--serve","APP_DIRECTORY","--tls-cert"');
  });

  test.each([
    [['--dir', at('none')], {}, 'no record of how'],
    [['--dir', at('none'), '--pace', 'wan'], { HEARSAY_KEY: 'hk1_x' }, 'must not contain HEARSAY_KEY'],
    [['--dir', at('none'), '--role', 'leaf'], { HEARSAY_TOKEN: 'ht1_x' }, 'must not contain HEARSAY_TOKEN'],
    [['--dir', dir, '--name', 'a\nUser=root'], {}, 'control character'],
    [['--dir', dir, '--tls-key', at('typo')], {}, 'cannot be found'],
    [['--dir', dir, '--port', 'x'], {}, 'whole number'],
    [['--dir', dir, '--user', 'no such user'], {}, 'no permanent user'],
  ])('prints no unit for mistake %#', async (flags, env, why) => {
    expect(await run(['service', ...flags], { env })).toMatchObject({
      code: 2,
      out: '',
      err: expect.stringContaining(why),
    });
  });

  test.skipIf(process.getuid?.() !== 0)(
    'runs as another user, backs up and loads a renewal (needs root)',
    async ({ skip }) => {
      await node.stop();
      const { out } = await run(['service', '--dir', dir, '--user', 'nobody', '--json']);
      const { unit, commands } = JSON.parse(out) as { unit: string; commands: string[] };
      skip(
        commands.some((line) => line.includes('setfacl')),
        'other users cannot read this clone',
      );
      for (const line of commands.filter((each) => each.startsWith('sudo chown ') && each.includes(scratch)))
        execFileSync('sh', ['-c', line.slice('sudo '.length)]);
      expect(unit).toContain('\nUser=nobody\n');
      const [program = '', ...words] = verified(unit).command;
      const { uid } = statSync(dir);
      expect(uid).not.toBe(0);
      const child = spawn(program, words, { uid, gid: uid, cwd: home, env: {} });
      const exited = once(child, 'exit');
      onTestFinished(async () => {
        child.kill();
        await exited;
      });
      let log = '';
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (log += chunk));
      await vi.waitFor(() => expect(log).toContain('to join'), 30_000);
      expect(await run(['backups', 'now', '--url', node.url])).toMatchObject({ code: 0 });
      certify(at('shop'), 400);
      await vi.waitFor(() => expect(log).toContain('loaded a new TLS certificate'), 30_000);
    },
  );
});
