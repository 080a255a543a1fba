/** Readers in the writer's process, on any thread, leave its locks on LMDB's reader table alone. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { open as openRaw } from 'lmdb';
import { expect, test } from 'vitest';
import { openReadOnly, type Store } from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, openStore, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const BUNDLE = new URL('../../../../dist/node/index.js', import.meta.url).href;

/** Opens and closes the store a few times, reports the value, and keeps the last view open until it gets a message. */
const READER = `
  import { parentPort, workerData as dir } from 'node:worker_threads';
  import { openReadOnly } from '${BUNDLE}';
  for (let i = 0; i < 5; i++) await (await openReadOnly({ dir })).close();
  const view = await openReadOnly({ dir });
  parentPort.once('message', () => view.close());
  parentPort.postMessage(view.register('k').get());`;

async function readInWorker(dir: string): Promise<Worker> {
  const worker = new Worker(new URL(`data:text/javascript,${encodeURIComponent(READER)}`), { workerData: dir });
  later(() => worker.terminate());
  expect(await once(worker, 'message')).toEqual([1]);
  return worker;
}

async function finish(worker: Worker): Promise<void> {
  worker.postMessage('close');
  await once(worker, 'exit');
}

async function written(dir: string): Promise<Store> {
  const store = await openStore({ dir });
  await store.register('k').set(1);
  return store;
}

test.each<[string, (dir: string) => Promise<unknown>]>([
  ['a reader on its thread', async (dir) => (await openReadOnly({ dir })).close()],
  ['readers in several workers', (dir) => Promise.all([1, 2, 3].map(() => readInWorker(dir).then(finish)))],
  ['a reader in a terminated worker', async (dir) => (await readInWorker(dir)).terminate()],
])('a writer keeps working after %s', async (_, read) => {
  const dir = temporaryDir();
  const store = await written(dir);
  await read(dir);
  // Another process resets the reader table if nobody has a lock on it.
  expect(await run(['verify', '--dir', dir])).toMatchObject({ code: 0 });
  expect(store.register('other').get()).toBeUndefined();
  await store.register('other').set(2);
  expect([...store.keys()]).toEqual(['k', 'other']);
  await store.close();
});

test('a store that a worker has open read-only opens for writing once the worker closes it', async () => {
  const dir = temporaryDir();
  await (await written(dir)).close();
  const worker = await readInWorker(dir);
  await expect(written(dir)).rejects.toMatchObject({ code: 'StorageLocked' });
  await finish(worker);
  expect((await written(dir)).register('k').get()).toBe(1);
});

test.runIf(spawnSync('unshare', ['--pid', '--fork', 'true']).status === 0)(
  'a process removes the reader entries of a killed one that had its pid',
  async () => {
    const dir = temporaryDir();
    await (await written(dir)).close();
    // While this process has the table open, no other one resets it.
    const table = openRaw({ path: dir, noSubdir: false, readOnly: true });
    later(() => table.close());
    const source = `
      globalThis.view = await (await import('${BUNDLE}')).openReadOnly({ dir: process.argv[1] });
      console.log('open');
      process.stdin.resume();`;
    const entriesAfterKill = async (): Promise<number> => {
      const node = [process.execPath, '--input-type=module', '-e', source, dir];
      const child = spawn('unshare', ['--pid', '--fork', '--kill-child', ...node]);
      await once(child.stdout, 'data');
      child.kill('SIGKILL');
      await once(child, 'close');
      return table.readerList().match(/^ *1 /gm)?.length ?? 0;
    };
    const count = await entriesAfterKill();
    expect(count).toBeGreaterThan(0);
    expect(await entriesAfterKill()).toBe(count);
  },
);
