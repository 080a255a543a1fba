/** `--at` and `hearsay undelete`, on a node that is killed after the mistake. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { run, startNode } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

test('an operator reads the past and undoes a delete', { timeout: 120_000 }, async () => {
  const home = temporaryDir();
  const start = async () => {
    const flags = ['--backups', join(home, 'backups'), '--backup-every', '2h', '--backup-size', '1GB'];
    const node = await startNode(['--dir', join(home, 'data'), '--name', 'ann', ...flags]);
    later(() => node.stop('SIGKILL'));
    return node;
  };
  let node = await start();
  const hearsay = (...args: string[]) => run(args, { env: { HEARSAY_URL: node.url } });
  const client = new Client(node.url);
  await client.register('p/tea').set(3);
  const { id, createdMs } = JSON.parse((await hearsay('backups', 'now', '--json')).out) as Record<string, string>;
  await client.register('p/tea').delete();
  await node.stop('SIGKILL');
  node = await start();

  const [short, named] = [
    String(id).slice(0, 8),
    expect.stringContaining(`backup ${String(id).slice(0, 8)}, taken by ann`),
  ];
  const at = ['--at', new Date(Number(createdMs)).toISOString()];
  expect(await hearsay('get', 'p/tea', ...at)).toMatchObject({ code: 0, out: '3\n', err: named });
  expect(await hearsay('ls', '--keys', '--at', short)).toMatchObject({ out: 'p/tea\n', err: named });
  expect(await hearsay('export', '--at', 'now')).toMatchObject({ out: expect.stringContaining('"p/tea"'), err: named });
  expect(await hearsay('diff', ...at)).toMatchObject({
    code: 1,
    out: expect.stringMatching(/p\/tea.*3.*absent/),
    err: named,
  });
  const tooEarly = await hearsay('get', 'p/tea', '--at', '2 hours ago');
  expect(tooEarly).toMatchObject({ code: 1, out: '', err: expect.stringContaining('The oldest is') });

  expect(await hearsay('undelete', 'p/')).toMatchObject({ code: 2, out: expect.stringContaining('  p/tea\n') });
  expect((await hearsay('undelete', 'p/', '--yes')).out).toContain('Brought back 1 key.');
  expect((await hearsay('undelete', 'p/', '--yes')).out).toContain('Nothing to bring back');
  expect(await new Client(node.url).register('p/tea').get()).toBe(3);

  // A small delete after the mistake must not pass for it.
  const again = new Client(node.url);
  const take = async () =>
    (await again.request<{ id: string }>('POST', '/v1/backups', { body: {} })).json.id.slice(0, 8);
  for (const key of ['q/a', 'q/b', 'q/c']) await again.register(key).set(1);
  const good = await take();
  for (const key of ['q/a', 'q/b']) await again.register(key).delete();
  await take();
  await again.register('q/c').delete();
  const doubtful = await hearsay('undelete', 'q/', '--yes');
  expect(doubtful).toMatchObject({ code: 2, err: expect.stringContaining(`Choose it with --at ${good}`) });
  expect((await hearsay('undelete', 'q/', '--yes', '--at', good)).out).toContain('Brought back 3 keys.');

  // A total that was entered again must not double.
  for (const key of ['r/a', 'r/b']) await again.counter(key).add(5);
  await take();
  for (const key of ['r/a', 'r/b']) await again.counter(key).reset();
  for (const key of ['r/a', 'r/b']) await again.counter(key).add(5);
  await again.counter('r/a').reset();
  expect(await hearsay('undelete', 'r/', '--yes')).toMatchObject({
    code: 0,
    out: expect.stringMatching(/To leave the new amount in 1 key.*\n  r\/b/),
  });
  expect([await again.counter('r/a').get(), await again.counter('r/b').get()]).toEqual([5, 5]);
  await hearsay('undelete', 'r/', '--yes', '--add-counters');
  expect([await again.counter('r/a').get(), await again.counter('r/b').get()]).toEqual([5, 10]);
  expect((await hearsay('status')).out).toMatch(/backups +the last good one is .* old; \d kept/);
  expect((await hearsay('doctor')).out).toMatch(/backups .*the last good one is/);
});
