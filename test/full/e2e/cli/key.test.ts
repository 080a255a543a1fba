/** `hearsay key` with real processes, whose supervisor keeps passing the first key. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { generateKey } from '../../../../src/index.ts';
import { run, type StartedNode, startNode } from '../../../support/cli-process.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

test('a rotation survives killed members, and a replacement needs no restart', async () => {
  const home = temporaryDir();
  const first = generateKey().text();
  const start = async (name: string, ...args: string[]): Promise<StartedNode> => {
    const node = await startNode(['--dir', join(home, name), '--name', name, ...args], { env: { HEARSAY_KEY: first } });
    later(() => node.stop('SIGKILL'));
    expect(await node.line()).toContain('"ready"');
    return node;
  };
  const at = (node: StartedNode, ...args: string[]) => run([...args, '--url', node.url]);
  const keyOf = (name: string): string => readFileSync(join(home, name, 'cluster.key'), 'utf8').trim();

  const ann = await start('ann', '--new');
  let bob = await start('bob', '--join', ann.url);
  const token = (await at(ann, 'token', 'create', 'script')).out.trim();
  await bob.stop('SIGKILL');
  const blocked = await at(ann, 'key', 'rotate', '--timeout', '1s');
  expect(blocked).toMatchObject({ code: 1, err: expect.stringContaining('waits for: bob (is unreachable)') });
  bob = await start('bob');
  expect(await at(bob, 'key', 'rotate')).toMatchObject({
    code: 0,
    out: expect.stringContaining('old key still works'),
  });
  expect(keyOf('ann')).not.toBe(first);
  expect(keyOf('bob')).toBe(keyOf('ann'));
  expect((await at(ann, 'doctor')).out).toContain('hearsay key retire');
  expect((await at(ann, 'key', 'status')).out).toMatch(/script \w+: not seen with the new key/);
  expect(await at(ann, 'key', 'retire')).toMatchObject({ code: 2, err: expect.stringContaining('would lock out') });
  const exchanged = await run(['token', 'exchange', '--url', ann.url], { env: { HEARSAY_TOKEN: token } });
  const retired = await at(ann, 'key', 'retire', '--yes');
  expect(retired).toMatchObject({ code: 0, out: expect.stringContaining('accept no other') });
  expect((await run(['ls', '--url', bob.url], { env: { HEARSAY_TOKEN: exchanged.out } })).code).toBe(0);

  const file = join(home, 'new.key');
  await run(['key', 'create', file]);
  expect((await at(ann, 'key', 'replace', file)).code).toBe(0);
  await bob.stop('SIGKILL');
  expect((await run(['key', 'replace', file, '--dir', join(home, 'bob')])).code).toBe(0);
  bob = await start('bob');
  expect((await at(bob, 'set', 'x', '1', '--w', '2')).code).toBe(0);
  expect([keyOf('ann'), keyOf('bob')]).toEqual(Array(2).fill(readFileSync(file, 'utf8').trim()));
});
