/** `hearsay restore` with directories of backups, as real processes. */
import { randomBytes } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readdirSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey, type Store } from '../../../../src/index.ts';
import { run, Running, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const env = { HEARSAY_KEY: key.text() };

async function started(args: readonly string[]): Promise<StartedNode> {
  const node = await startNode(args);
  later(() => node.stop('SIGKILL'));
  expect(JSON.parse((await node.line()) ?? '')).toMatchObject({ event: 'ready' });
  return node;
}

/** The backups of a member that has set `hour` before each. */
async function backupsOf(hours: number, fill?: (store: Store) => Promise<unknown>): Promise<string> {
  const usb = temporaryDir();
  await using store = await openStore({ storage: 'memory', key, name: 'ann', backups: { dir: usb } });
  await fill?.(store);
  for (let hour = 1; hour <= hours; hour++) {
    await store.register('hour').set(hour);
    await store.backups.take();
  }
  return usb;
}

const hourIn = async (dir: string): Promise<string> => (await run(['get', 'hour', '--dir', dir])).out.trim();

test("last night's backups and the till bring back all orders, and both show the same stock", async () => {
  const [backups, usb, old, tillDir] = [temporaryDir(), temporaryDir(), temporaryDir(), temporaryDir()];
  const switchOn = (port = 0): Promise<Store> =>
    openStore({ dir: old, key, listen: { port }, backups: { dir: backups } });
  let ann = await switchOn();
  const [port, url] = [ann.port as number, ann.address as string];
  const stockOf = (store: Store, id: string) => store.stock(`products/${id}`);
  for (const id of ['cup', 'jam']) await ann.batch(() => [stockOf(ann, id).add(30), stockOf(ann, id).allowShortfall()]);
  const token = await ann.createToken({ name: 'till', mode: 'write' });
  const morning = async (day: number): Promise<Store> => {
    const interests = ['products/', `sales/${day}/`];
    const store = await openStore({ dir: tillDir, role: 'leaf', token, join: [url], interests });
    await store.synced();
    return store;
  };
  let till = await morning(1);
  const sell = async (id: string, order: string): Promise<void> => {
    await till.batch(() => [stockOf(till, id).take(1, { hasHappened: true }), till.register(order).set(id)]);
    await till.synced();
  };
  await sell('cup', 'sales/1/noon');
  await ann.backups.take();
  await sell('jam', 'sales/1/closing');
  await till.close();
  await ann.close();
  cpSync(backups, usb, { recursive: true });
  ann = await switchOn(port);
  till = await morning(2);
  await sell('cup', 'sales/2/noon');
  await until(() => till.stock('products/cup').get() === 28 && stockOf(ann, 'cup').share === 28);
  await till.synced();
  await ann.close();

  const dir = join(temporaryDir(), 'restored');
  const restored = await run(['restore', '--lost-cluster', usb, '--dir', dir, '--recovery-window', '1d', '--yes'], {
    env,
  });
  expect(restored.code, restored.err).toBe(0);
  expect(restored.err).toContain(`--dir ${dir} --port ${port}`);
  await started(['--dir', dir, '--port', String(port)]);
  await until(() => till.status().sync === 'in sync' && (till.status().leaf?.savedOn ?? 0) > 0);
  await eventually(async () => {
    const { out } = await run(['ls', 'sales/', '--keys', '--url', url]);
    expect(out.trim().split('\n')).toEqual(['sales/1/closing', 'sales/1/noon', 'sales/2/noon']);
  });
  for (const [id, left] of [
    ['cup', 28],
    ['jam', 29],
  ] as const)
    expect([await new Client(url).stock(`products/${id}`).get(), stockOf(till, id).get()]).toEqual([left, left]);
});

test.for(['ann', 'bob'])('the start command has the port of %s, whose backup is restored', async (name) => {
  const usb = temporaryDir();
  const member = (own: string, others: string[]): Promise<Store> =>
    openStore({
      storage: 'memory',
      key,
      name: own,
      listen: { port: 0 },
      join: others,
      ...(own === name && { backups: { dir: usb } }),
    });
  const ann = await member('ann', []);
  await ann.ready();
  const bob = await member('bob', [ann.address as string]);
  const backedUp = name === 'ann' ? ann : bob;
  const { port } = backedUp;
  await until(() => backedUp.status().members.filter(({ addresses }) => addresses.length > 0).length === 2);
  await backedUp.backups.take();
  await Promise.all([ann.close(), bob.close()]);
  const dir = join(temporaryDir(), 'restored');
  const { err } = await run(['restore', '--lost-cluster', usb, '--dir', dir, '--yes'], { env });
  expect(err).toContain(`--port ${port}`);
});

test('a directory with two chains restores its newest state in both forms, and --yes opens no window', async () => {
  const usb = await backupsOf(30);
  const all = readdirSync(usb).map((name) => join(usb, name));
  const [plain, listed, cluster] = [temporaryDir(), temporaryDir(), temporaryDir()];
  await run(['restore', usb, '--dir', plain]);
  await run(['restore', ...all, '--dir', listed]);
  const { out } = await run(['restore', '--lost-cluster', usb, '--dir', cluster, '--yes', '--json'], { env });
  expect(JSON.parse(out)).toMatchObject({ isRecoveryOpen: false, plan: { key: 'matches', isComplete: true } });
  expect([await hourIn(plain), await hourIn(listed), await hourIn(cluster)]).toEqual(['30', '30', '30']);
  const { url } = await started(['--dir', cluster]);
  expect(await new Client(url).status()).not.toHaveProperty('recovery');
});

test('without a confirmation, with a wrong key or with a damaged chain, it says why and changes nothing', async () => {
  const [usb, dir] = [await backupsOf(3), join(temporaryDir(), 'restored')];
  const restore = (args: readonly string[], variables = env) =>
    run(['restore', '--lost-cluster', usb, '--dir', dir, ...args], { env: variables });
  expect(await restore([])).toMatchObject({ code: 2, out: expect.stringMatching(/data +as of \d{4}-/) });
  const wrong = await restore(['--yes'], { HEARSAY_KEY: generateKey().text() });
  expect(wrong).toMatchObject({ code: 1, err: expect.stringMatching(/WrongKey.*--skip-key-check/s) });
  const last = readdirSync(usb).sort().at(-1) as string;
  truncateSync(join(usb, last), 100);
  const damaged = await restore(['--yes']);
  expect(damaged).toMatchObject({ code: 1, err: expect.stringMatching(/BackupIncomplete.*--allow-incomplete/s) });
  expect(damaged.out).toMatch(new RegExp(`warning: .*${last} is truncated.*falls back`, 's'));
  expect(await run(['restore', usb, '--dir', dir, '--yes'])).toMatchObject({ code: 2 });
  expect(existsSync(dir)).toBe(false);
  await restore(['--yes', '--allow-incomplete']);
  expect(await hourIn(dir)).toBe('2');
});

test('after a kill, the directory does not start, and the same command finishes the restore', async () => {
  const usb = await backupsOf(1, async (store) => {
    for (let i = 0; i < 40; i++) await store.register(`big${i}`).set(randomBytes(500_000));
  });
  const dir = temporaryDir();
  mkdirSync(join(dir, 'lost+found'));
  const args = ['restore', '--lost-cluster', usb, '--dir', dir, '--yes'];
  const killed = new Running(args, { env });
  await killed.errorLine('restoring');
  expect((await killed.stop('SIGKILL')).signal).toBe('SIGKILL');
  expect((await run(['start', '--dir', dir, '--port', '0'])).err).toContain('has not finished');
  expect((await run(args, { env })).code).toBe(0);
  expect([await hourIn(dir), existsSync(join(dir, '.restoring'))]).toEqual(['1', false]);
});
