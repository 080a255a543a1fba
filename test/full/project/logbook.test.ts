/** The example of docs/lan/PEERS.md works as that page says, against the built package. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { generateKey, loadKey } from '../../../src/index.ts';
import { startDht } from '../../support/network/swarm.ts';
import { run } from '../../support/processes/cli-process.ts';

const example = resolve('examples/logbook');
const PATIENCE = { timeout: 60_000, interval: 200 };

function startLaptop(flags: readonly string[], env: object = {}) {
  const cwd = mkdtempSync(join(tmpdir(), 'hearsay-logbook-'));
  const child = spawn(process.execPath, [join(example, 'main.js'), '--port', '0', ...flags], {
    cwd,
    env: { ...process.env, ...env },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  onTestFinished(async () => {
    child.kill('SIGKILL');
    await exited;
    rmSync(cwd, { recursive: true, force: true });
  });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const untilHelp = async (): Promise<string> => {
    const { done, value } = await lines.next();
    return done === true || value.startsWith('Sites:') ? '' : `${value}\n${await untilHelp()}`;
  };
  const started = untilHelp();
  /** Returns what the commands print. The unknown command after them prints the help. */
  const type = async (...commands: string[]): Promise<string> => {
    await started;
    child.stdin.write(`${commands.join('\n')}\nhelp\n`);
    return untilHelp();
  };
  const quit = async (): Promise<unknown> => (child.stdin.write('quit\n'), (await exited)[0]);
  return { cwd, type, quit };
}

test('two laptops meet through hyperswarm, and share rows, the journal and a photo', async () => {
  const dht = await startDht();
  onTestFinished(() => dht.destroy());
  const swarm = ['--swarm', '--bootstrap', `127.0.0.1:${dht.bootstrap[0]?.port}`];
  const ann = startLaptop([...swarm, '--new', '--name', 'ann']);
  const label = (await ann.type('see marsh grey heron', 'note Fog until nine.', 'show')).slice(0, 4);
  writeFileSync(join(ann.cwd, 'heron.jpg'), 'pixels');
  await ann.type(`photo ${label} heron.jpg`);

  const dir = ['--dir', join(ann.cwd, '.hearsay')];
  const { key } = JSON.parse((await run(['invite', '--json', ...dir])).out) as { key: string };
  const bob = startLaptop([...swarm, '--name', 'bob'], { HEARSAY_KEY: key });
  await expect.poll(() => bob.type('show'), PATIENCE).toMatch(/1 × grey heron {2}photos: 1\n.*Fog until nine/s);
  await expect.poll(() => bob.type(`save ${label}`), PATIENCE).toContain('Saved');
  const photos = join(bob.cwd, 'photos');
  expect(readdirSync(photos).map((name) => readFileSync(join(photos, name), 'utf8'))).toEqual(['pixels']);

  await bob.type(`again ${label}`, 'note Sun.');
  await expect.poll(() => ann.type('show'), PATIENCE).toMatch(/2 × grey heron.*Fog until nine.\nSun./s);
  // Both have seeded the sites, which nobody needs to look at.
  expect((await run(['find', 'conflicts', ...dir])).out).toBe('');
  expect(await Promise.all([ann.quit(), bob.quit()])).toEqual([0, 0]);
}, 180_000);

test('a laptop that is given another key keeps its earlier one', async () => {
  const first = startLaptop(['--new']);
  await first.type();
  await first.quit();
  const dir = join(first.cwd, '.hearsay');
  const keyIn = (name: string): string => loadKey({ file: join(dir, name) })!.text();
  const [earlier, other] = [keyIn('cluster.key'), generateKey().text()];
  const second = startLaptop(['--dir', dir], { HEARSAY_KEY: other });
  await second.type();
  await second.quit();
  const files = readdirSync(dir).filter((name) => /^cluster\.key(\.\d+)?$/.test(name));
  expect(files.sort().map(keyIn)).toEqual([other, earlier]);
}, 60_000);

test('its convergence test passes', async () => {
  // That fixes its seed.
  const flags = ['--import', 'data:text/javascript,Math.random=()=>0', '--test-reporter=tap', 'test/logbook.test.js'];
  const { stdout } = await promisify(execFile)(process.execPath, flags, { cwd: example });
  expect(stdout).toContain('# pass 1');
}, 120_000);

test('the README, the guide and the example have fewer than 5,000 words', () => {
  const sources = ['logbook.js', 'main.js', 'test/logbook.test.js'].map((name) => join(example, name));
  const text = ['README.md', 'docs/lan/PEERS.md', ...sources].map((name) => readFileSync(name, 'utf8')).join(' ');
  expect(text.split(/\s+/).length).toBeLessThan(5_000);
});
