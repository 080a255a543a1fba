/** `hearsay start --backups`: what it says of the cluster key, and its backup at a stop. */
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { generateKey } from '../../../../src/index.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

async function start(env: Record<string, string> = {}) {
  const backups = temporaryDir();
  const node = await startNode(['--dir', temporaryDir(), '--backups', backups], { env });
  later(() => node.stop('SIGKILL'));
  const client = new Client(node.url);
  await client.request('POST', '/v1/backups', { body: {} });
  await client.register('order').set('tea');
  return { node, backups, doctor: () => run(['doctor', '--url', node.url]) };
}

test.skipIf(process.platform === 'win32')('SIGTERM takes a backup, which is said to lack the cluster key', async () => {
  const { node, backups, doctor } = await start({ HEARSAY_KEY: generateKey().text() });
  expect(await doctor()).toMatchObject({ code: 0, out: expect.stringContaining('The cluster key is in no backup') });
  const { code, out, err } = await node.stop('SIGTERM');
  expect([code, out + err]).toEqual([0, expect.stringMatching(/key is in no backup.*took a backup before stopping/s)]);
  const dir = join(temporaryDir(), 'restored');
  const files = readdirSync(backups).sort();
  await run(['restore', ...files.map((name) => join(backups, name)), '--dir', dir]);
  expect((await run(['get', 'order', '--dir', dir])).out).toContain('tea');
});

test.runIf(process.platform === 'linux')('a node stops although a read of its backups never returns', async () => {
  const { node, backups, doctor } = await start();
  expect((await doctor()).out).not.toContain('in no backup');
  // Opening a pipe blocks as a hung disk does.
  execFileSync('mkfifo', [join(backups, readdirSync(backups).sort()[0]!.replace('-000001-', '-000009-'))]);
  const { err } = await node.stop('SIGTERM');
  expect([node.child.signalCode, err]).toEqual(['SIGTERM', expect.stringMatching(/without a last backup.*stopped/s)]);
});
