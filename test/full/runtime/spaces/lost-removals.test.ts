/** A restore does not give back a right that was taken away after the backup, once a device has returned its note of that. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { type Authorization, generateKey, issueToken, restoreCluster } from '../../../../src/index.ts';
import { noteCipherOf } from '../../../../src/runtime/keys/note-cipher.ts';
import { Keyring } from '../../../../src/runtime/keys/keyring.ts';
import { eventually } from '../../../support/eventually.ts';
import { openMember } from '../../../support/features/spaces.ts';
import { freePort } from '../../../support/network/ports.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { afterEachTidy, codeOf, openStore, QUICK, temporaryDir } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const IN_BACKUP: Record<string, Authorization> = { 'bob team': 'write', 'cat team': 'write' };

/** An app whose table of rights goes back to the backup with the data. Ann's device has no right to any of it. */
async function startApp() {
  const [dir, port] = [temporaryDir(), await freePort()];
  const url = `http://127.0.0.1:${port}`;
  const authorize = ({ user, space }: { user: string; space: string }): Authorization => app.rights[`${user} ${space}`];
  const options = { key, authorize, listen: { port, console: false }, limits: { slotCount: 1024 } };
  const device = (user = 'ann') =>
    openStore({
      role: 'leaf',
      dir: join(dir, user),
      join: [url],
      token: issueToken(key, { user }),
      pace: QUICK,
    });
  const app = {
    url,
    device,
    rights: { ...IN_BACKUP },
    member: await openMember(options),
    /** Resolves to the plan, or to the code of the error. */
    read: (user: string, token = issueToken(key, { user })) =>
      new Client(url, { token }).space('team').register('plan').get().catch(codeOf),
    /** Ann's device connects before and after. */
    async restore(returnsFirst?: () => Promise<void>) {
      {
        await using ann = await device();
        await ann.synced();
      }
      await app.member.close();
      await restoreCluster({ dir: join(dir, 'restored'), from: [join(dir, 'all.backup')], key });
      app.rights = { ...IN_BACKUP };
      app.member = await openMember({ ...options, dir: join(dir, 'restored') });
      await returnsFirst?.();
      await (await device()).synced();
    },
  };
  await app.member.spaces.enable({ copies: 1 });
  await (await app.member.space('team')).register('plan').set('secret');
  await writeFile(join(dir, 'all.backup'), app.member.backup());
  return app;
}

test.each([{ user: 'bob' }, { user: 'bob', space: 'team' }, { space: 'team' }])(
  'a user who was removed with reauthorize(%j) is suspended until the operator decides',
  async (call) => {
    const app = await startApp();
    await using bob = await openStore({
      role: 'leaf',
      storage: 'memory',
      join: [app.url],
      token: issueToken(key, { user: 'bob' }),
    });
    // A call that names no user is noted only for the users whose answers it changes.
    if (call.user === undefined) await (await bob.space('team')).synced();
    app.rights['bob team'] = null;
    await app.member.spaces.reauthorize(call);
    await bob.close();
    await app.restore();

    expect([await app.read('bob'), await app.read('cat')]).toEqual(['AuthorizeFailed', 'secret']);
    expect(app.member.status().suspended).toMatchObject([{ user: 'bob', space: call.space ?? '' }]);
    await app.member.spaces.reauthorize({ user: 'bob' });
    expect(await app.read('bob')).toBe('AuthorizeFailed');
    await app.member.recovery.resume('bob');
    expect([await app.read('bob'), app.member.status().suspended]).toEqual(['secret', undefined]);
  },
);

test('a removal is not pushed out by a hundred other changes, and is settled once the app repeats it', async () => {
  const app = await startApp();
  await app.member.spaces.reauthorize({ user: 'bob', space: 'team' });
  for (let i = 0; i < 100; i++) await app.member.spaces.reauthorize({ user: `new ${i}`, space: 'team' });
  await app.restore();
  expect(await app.read('bob')).toBe('AuthorizeFailed');
  app.rights['bob team'] = null;
  expect(await app.read('bob')).toBe('NotPermitted');
  expect(app.member.status().suspended?.filter(({ user }) => user === 'bob')).toEqual([]);
});

test('a note that is settled does not cancel a later one that returns after it', async () => {
  const app = await startApp();
  const connectBob = async () => {
    await using bob = await app.device('bob');
    await bob.synced();
  };
  await app.member.spaces.reauthorize({ user: 'bob', space: 'team' });
  expect(await app.read('bob')).toBe('secret');
  await connectBob();
  app.rights['bob team'] = null;
  await app.member.spaces.reauthorize({ user: 'bob', space: 'team' });
  await app.restore(async () => {
    await connectBob();
    expect(await app.read('bob')).toBe('secret');
    await app.member.recovery.resume('bob');
  });
  await eventually(async () => expect(await app.read('bob')).toBe('AuthorizeFailed'));
});

test('a lowered right applies once authorize agrees with it', async () => {
  const app = await startApp();
  app.rights['cat team'] = 'read';
  await app.member.spaces.reauthorize({ user: 'cat', space: 'team' });
  await app.read('cat');
  await app.restore();
  expect(await app.read('cat')).toBe('AuthorizeFailed');
  app.rights['cat team'] = 'read';
  expect([await app.read('cat'), app.member.status().suspended]).toEqual(['secret', undefined]);
});

test('a user who has joined another team after the backup goes on working in the old one', async () => {
  const app = await startApp();
  app.rights['cat new'] = 'write';
  await app.member.spaces.reauthorize({ user: 'cat' });
  expect(await app.read('cat')).toBe('secret');
  await app.restore();
  expect(await app.read('cat')).toBe('secret');
});

test('a lowered right is suspended, and the command lists it', async () => {
  const app = await startApp();
  app.rights['cat team'] = 'read';
  await app.member.spaces.reauthorize({ user: 'cat', space: 'team' });
  expect(await app.read('cat')).toBe('secret');
  await app.restore();
  expect(await app.read('cat')).toBe('AuthorizeFailed');
  const token = await app.member.createToken({ name: 'operator', mode: 'admin' });
  const { out } = await run(['recovery', 'status', '--url', app.url], { env: { HEARSAY_TOKEN: token } });
  expect(out).toMatch(/1 user are suspended[^]*cat +team/);
  const resumed = await run(['recovery', 'resume', 'cat', '--url', app.url], { env: { HEARSAY_TOKEN: token } });
  expect([resumed.out.trim(), await app.read('cat')]).toEqual(['cat is no longer suspended.', 'secret']);
});

test('a revocation takes effect again', async () => {
  const app = await startApp();
  const token = issueToken(key, { user: 'bob' });
  await app.member.revokeUser('bob');
  await app.restore();
  await eventually(async () => expect(await app.read('bob', token)).toBe('TokenRevoked'));
  expect(await app.read('bob')).toBe('secret');
});

test('a device can neither read nor change a note, nor use one of another cluster', () => {
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const cipherOf = (each: typeof key) => noteCipherOf(new Keyring(each, logger));
  const [ours, theirs] = [cipherOf(key), cipherOf(generateKey())];
  const sealed = Buffer.from(ours.seal(Buffer.from('bob was removed')));
  expect([sealed.includes('bob'), Buffer.from(ours.open(sealed) ?? []).toString()]).toEqual([false, 'bob was removed']);
  const changed = Array.from(sealed, (_, at) => sealed.map((byte, each) => (each === at ? byte ^ 1 : byte)));
  const cut = Array.from(sealed, (_, at) => sealed.subarray(0, at));
  expect([theirs.open(sealed), ...[...changed, ...cut].map((each) => ours.open(each))].filter(Boolean)).toEqual([]);
});
