/** `hearsay key` with real processes, whose supervisor keeps passing the first key. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import type { Status } from '../../../../src/api/types/responses.ts';
import { generateKey } from '../../../../src/index.ts';
import { run, type StartedNode, startNode } from '../../../support/processes/cli-process.ts';
import { LanMember } from '../../../support/network/lan-member.ts';
import { Lan, lanProblem } from '../../../support/network/lan.ts';
import { mkcert } from '../../../support/network/mkcert.ts';
import { afterEachTidy, later, temporaryDir } from '../../../support/stores.ts';
import { hasTool, needs } from '../../../support/tools.ts';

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
  expect((await at(ann, 'doctor')).out).toContain(` key retire --url ${ann.url}`);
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
  expect((await at(bob, 'token', 'list')).out).toMatch(/script.*ended/);
  expect([keyOf('ann'), keyOf('bob')]).toEqual(Array(2).fill(readFileSync(file, 'utf8').trim()));
});

test.skipIf(!needs('an isolated LAN', lanProblem() === null) || !['mkcert', 'curl'].every(hasTool))(
  'after a rotation, two new members that meet each other first find their cluster on the LAN',
  { timeout: 180_000 },
  async () => {
    const home = temporaryDir();
    const names = ['ann', 'bob', 'cem', 'dan'];
    const lan = await Lan.start(names);
    later(() => lan.stop());
    const certificates = mkcert(home, ['localhost', ...names.map((name) => lan.addressOf(name))]);
    const memberOf = (name: string): LanMember => new LanMember(lan, name, { dir: join(home, name), certificates });
    const [ann, bob, cem, dan] = [memberOf('ann'), memberOf('bob'), memberOf('cem'), memberOf('dan')];
    const knows = (member: LanMember, count: number): Promise<void> =>
      vi.waitFor(async () => expect((await member.get<Status>('/v1/status')).members).toHaveLength(count), {
        timeout: 90_000,
        interval: 500,
      });
    const first = generateKey().text();
    await Promise.all([ann.start(['--new'], first), dan.start([], first)]);
    await knows(ann, 2);
    await ann.run('key', 'rotate');
    await ann.run('key', 'retire');
    const invitation = await ann.run('invite', '--dir', join(home, 'ann'));
    const [, key, flags = ''] = /^HEARSAY_KEY=(\S+) .* start (.*) --lan\n/.exec(invitation) ?? [];
    expect(flags).toBe(`--cluster-id ${(await ann.get<Status>('/v1/status')).cluster}`);

    await dan.stop();
    await lan.plug('ann', false);
    await Promise.all([bob, cem].map((member) => member.start(flags.split(' '), key)));
    await knows(bob, 2);
    await lan.plug('ann', true);
    await Promise.all([ann, bob, cem].map((member) => knows(member, 4)));
  },
);
