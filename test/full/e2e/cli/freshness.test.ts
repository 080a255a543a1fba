/** What a member that has missed writes tells its callers: readiness, the commands that read many keys, and backups. */
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { backupInfo, planClusterRestore, type Store } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

/** Members that have met, and a function that starts one again. */
async function shop(...names: string[]) {
  const cwd = temporaryDir();
  const start = (name: string, others: Store[] = []): Promise<Store> =>
    openMember({ name, dir: join(cwd, name), backups: { dir: join(cwd, `backups-${name}`) } }, others);
  const stores: Store[] = [];
  for (const name of names) stores.push(await start(name, stores));
  const hasHeardAll = (store: Store): boolean =>
    store.status().members.filter(({ peer }) => peer?.link === 'equal' && peer.heardMs).length === names.length - 1;
  await until(() => stores.every(hasHeardAll));
  return { cwd, start, stores: stores as [Store, Store, Store] };
}

const script = (store: Store, cwd: string, ...lines: string[]) =>
  run(['shell', '--keep-going', '--url', `http://127.0.0.1:${store.port}`], { input: lines.join('\n'), cwd });

test('a stale member warns in each listing, and its backups have the time of their data', async () => {
  const { cwd, start, stores } = await shop('ann', 'bob');
  await stores[0].register('sales/a').set(1);
  await stores[0].close();
  await until(() => stores[1].status().freshness?.isRestSwitchedOff === true);
  await stores[1].register('sales/b').set(2);
  const writtenMs = Date.now();
  expect((await script(stores[1], cwd, 'export --require-current', 'ls')).err).toBe('');
  await stores[1].close();

  const lack = /may lack writes of the member bob after \d{4}-/;
  const stored = await run(['export', '--dir', 'ann'], { cwd });
  expect(stored).toMatchObject({ code: 0, err: expect.stringMatching(lack) });
  const ann = await start('ann');
  await until(() => ann.status().freshness?.state === 'stale');
  const commands = ['export', 'ls', 'find large', 'stock ls', 'files ls', 'backup one'];
  const { code, err } = await script(ann, cwd, ...commands);
  expect(code).toBe(0);
  expect(err.split('\n').filter((line) => line.startsWith('warning: ann') && lack.test(line))).toHaveLength(6);
  const strict = await script(ann, cwd, 'export --require-current');
  expect(strict).toMatchObject({ code: 1, out: '', err: expect.stringContaining('[NotReady]') });
  const { out } = await script(ann, cwd, 'backups now', 'backups list', 'status');
  expect(out).toMatch(/COMPLETE AS OF[^]*\(bob\)[^]*current +no: [^]*bob +joined +off/);
  expect(out).not.toMatch(/^! .*bob/m);
  await ann.close();

  expect((await backupInfo(join(cwd, 'one'))).unheard).toMatchObject([{ name: 'bob' }]);
  const planOf = (...from: string[]) =>
    planClusterRestore({ dir: join(cwd, 'new'), from: from.map((name) => join(cwd, `backups-${name}`)) });
  expect((await planOf('ann')).asOfMs).toBeLessThanOrEqual(writtenMs);
  expect((await planOf('ann', 'bob')).asOfMs).toBeGreaterThanOrEqual(writtenMs);
  expect(await planOf('bob')).toMatchObject({ unheard: [] });
});

test('the member that stopped last warns that the others may have run since', async () => {
  const { cwd, stores } = await shop('ann', 'bob');
  await stores[0].register('sales/a').set(1);
  await stores[0].close();
  await until(() => stores[1].status().freshness?.isRestSwitchedOff === true);
  await stores[1].close();
  const { err } = await run(['ls', '--dir', 'bob'], { cwd });
  expect(err).toMatch(
    /^warning: bob was off for a time, and cannot know of any writes of the member ann after its shutdown.*\n$/,
  );
});

test('two members that return together are ready only when they have what the third wrote', async () => {
  const { start, stores } = await shop('ann', 'bob', 'cem');
  await Promise.all([stores[0].close(), stores[1].close()]);
  await Promise.all(Array.from({ length: 2_000 }, (_, at) => stores[2].register(`k${at}`).set('x'.repeat(300))));
  const ann = await start('ann');
  const bob = await start('bob', [ann]);
  const readWhenReady = (store: Store) => store.ready().then(() => store.register('k1999').get());
  expect(await Promise.all([ann, bob].map(readWhenReady))).toEqual(['x'.repeat(300), 'x'.repeat(300)]);
});

test('a deadline ends the wait for a silent member without an error', async () => {
  const { start, stores } = await shop('ann', 'bob', 'cem');
  const { port } = stores[2];
  await Promise.all([stores[0].close(), stores[2].close()]);
  const silent = createServer((socket) => later(() => socket.on('error', () => {}).destroy()));
  await new Promise<void>((resolve) => silent.listen(port!, '127.0.0.1', resolve));
  later(() => silent.close());
  const ann = await start('ann', [stores[1]]);
  await until(() => ann.status().sync !== 'cut off');
  expect(ann.isReady).toBe(false);
  await ann.ready({ timeoutMs: 1 });
  expect(ann.status()).toMatchObject({ isReady: true, freshness: { state: 'catching up' } });
});
