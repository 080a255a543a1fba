/**
 * The process of test/daily/e2e/processes/device-kill.test.ts: an offline leaf that writes to spaces, and ends by SIGKILL. It dies in
 * its `removal`-th removal of a file during `drop` or `destroy`, or else after that call. It prints `finished` in that case.
 */
import { existsSync, promises, rmSync, writeSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { open } from '../../../src/index.ts';

const [dir, action, removal] = process.argv.slice(2) as [string, 'write' | 'drop' | 'destroy', string];
const store = await open({ dir, role: 'leaf', user: 'ann', token: () => new Promise(() => {}) });

await store.register('ann/title').set('home');
for (const name of ['team:closed', 'team:dropped', 'team:open']) {
  const space = await store.space(name);
  await space.register('title').set(name);
  if (name !== 'team:open') await space.close();
}

const { rm } = promises;
let leftCount = Number(removal);
promises.rm = (path, options) => {
  if (--leftCount !== 0) return rm(path, options);
  // A recursive removal is not atomic.
  const data = join(String(path), 'data.mdb');
  if (existsSync(data)) rmSync(data);
  process.kill(process.pid, 'SIGKILL');
  return new Promise(() => {});
};
syncBuiltinESMExports();

if (action === 'drop') await store.device.drop('team:dropped', { isForced: true });
if (action === 'destroy') await store.destroy({ isForced: true });
writeSync(1, 'finished');
process.kill(process.pid, 'SIGKILL');
