/** ⚑ history-kept: a cluster that has lost history cannot make a device erase what that history had confirmed. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { Client } from '../../../../src/api/client/index.ts';
import { ConfirmedEvents } from '../../../../src/core/spaces/confirmed-events.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import {
  type Authorization,
  generateKey,
  issueToken,
  type OpenOptions,
  type RecoveryOptions,
  restoreCluster,
  type Space,
  type Store,
} from '../../../../src/index.ts';
import { run } from '../../../support/processes/cli-process.ts';
import { eventually } from '../../../support/eventually.ts';
import { freePort } from '../../../support/network/ports.ts';
import { allSettled, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, openStore, QUICK, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const keysOf = (space: Space | Store): string[] => [...space.keys()];
const pairsOf = (member: Store): string[] =>
  (member.status().turnedAway ?? []).map((each) => `${each.user} ${each.space}`);

/** An app that knows nothing of restores. Its table of rights, by `user space`, goes back to the backup with the data. */
async function startApp(rightsInBackup: Record<string, Authorization> = {}) {
  const [dir, port] = [temporaryDir(), await freePort()];
  const options: OpenOptions = {
    key,
    authorize: ({ user, space }): Authorization => app.rights[`${user} ${space}`],
    listen: { port, console: false },
  };
  const limits = { slotCount: 1024 };
  const app = {
    rights: { ...rightsInBackup },
    member: await openMember({ ...options, limits, backups: { dir: join(dir, 'backups') } }),
    device: (user: string, more: OpenOptions = {}): Promise<Store> =>
      openStore({
        role: 'leaf',
        dir: join(dir, user),
        join: [`http://127.0.0.1:${port}`],
        token: issueToken(key, { user }),
        pace: QUICK,
        ...more,
      }),
    async write(user: string, name: string, keys: string[], more?: OpenOptions) {
      await using device = await app.device(user, more);
      const space = more?.space ? device : await device.space(name);
      for (const each of keys) await space.register(each).set(user);
      await space.synced();
    },
    async allow(user: string, space: string, right: Authorization) {
      app.rights[`${user} ${space}`] = right;
      await app.member.spaces.reauthorize({ user, space });
    },
    async restore(recovery?: RecoveryOptions) {
      await app.member.close();
      const restored = temporaryDir();
      await restoreCluster({ dir: restored, from: [join(dir, 'copy')], key, recovery });
      app.rights = { ...rightsInBackup };
      app.member = await openMember({ ...options, limits, dir: restored });
    },
    async startEmpty(more: OpenOptions) {
      await app.member.close();
      app.member = await openMember({ ...options, limits, ...more });
    },
    addMember: (): Promise<Store> => openMember({ key, authorize: options.authorize, limits }, [app.member]),
  };
  await app.member.spaces.enable({ copies: 1 });
  await (await app.member.space('old')).register('a').set('server');
  await app.member.backups.take();
  cpSync(join(dir, 'backups'), join(dir, 'copy'), { recursive: true, filter: (path) => !path.endsWith('.part') });
  return app;
}

const turnedAwayOn = (device: Store): Promise<void> =>
  until(() => device.status().device?.failure?.code === 'HistoryLost');

test.each(['with the restore', 'after the device has connected', 'never'])(
  '[history-kept] a device keeps a space that is newer than the backup, and returns it (the window opens %s)',
  async (when) => {
    const app = await startApp();
    await app.allow('ann', 'new', 'write');
    await app.write('ann', 'new', ['task']);
    await app.restore(when === 'with the restore' ? {} : undefined);

    // The space is closed on the device.
    const first = await app.device('ann');
    await turnedAwayOn(first);
    expect(first.status().device).toMatchObject({ isSaved: false, failure: { space: 'new' } });
    expect(await first.device.list()).toMatchObject([{ name: 'new', state: 'held', isTurnedAway: true, unsent: 1 }]);
    expect(pairsOf(app.member)).toEqual(['ann new']);
    expect(await app.member.spaces.list()).toMatchObject({ names: ['old'] });
    await first.close();
    {
      await using offline = await app.device('ann', { join: [] });
      const space = await offline.space('new');
      expect([keysOf(space), space.status().space?.refusal?.code]).toEqual([['task'], 'HistoryLost']);
      expect(await offline.device.drop('new').catch(codeOf)).toBe('WritesUnsent');
      expect(await offline.destroy().catch(codeOf)).toBe('WritesUnsent');
    }

    if (when === 'after the device has connected') await app.member.recovery.open();
    await app.allow('ann', 'new', 'write');
    const ann = await app.device('ann');
    await ann.device.saved();
    await eventually(async () => expect(keysOf(await app.member.space('new'))).toEqual(['task']));
    expect([ann.status().device?.failure, pairsOf(app.member)]).toEqual([undefined, []]);

    // Once the cluster has everything again, a removal erases.
    {
      await using space = await ann.space('new');
      await space.synced();
      // A device notes once a second which events are lost for good.
      using notes = vi.spyOn(ConfirmedEvents.prototype, 'noteLost');
      await eventually(() => expect(notes).toHaveBeenCalled());
    }
    await app.allow('ann', 'new', null);
    await eventually(async () => expect(await ann.device.list()).toEqual([]));
    expect(pairsOf(app.member)).toEqual([]);
  },
);

test('a device that is turned away sends and receives nothing, and keeps the work of others too', async () => {
  const app = await startApp();
  for (const user of ['ann', 'bob']) await app.allow(user, 'old', 'write');
  await app.write('bob', 'old', ['of-bob']);
  await app.write('ann', 'old', []);
  await app.restore({});
  const onMember = await app.member.space('old');
  await onMember.register('secret').set(1);
  const ann = await app.device('ann');
  const space = await ann.space('old');
  await space.register('late').set(1);
  await turnedAwayOn(ann);
  expect([keysOf(space), keysOf(onMember)]).toEqual([
    ['a', 'late', 'of-bob'],
    ['a', 'secret'],
  ]);
  expect(space.status().space).toMatchObject({ state: 'refused', refusal: { code: 'HistoryLost' } });

  await ann.device.drop('old', { isForced: true });
  expect(ann.status().device).toMatchObject({ isSaved: true, spaces: 0 });
});

test('a user who could only read at the time of the backup keeps what they wrote since', async () => {
  const app = await startApp({ 'ann old': 'read' });
  await app.allow('ann', 'old', 'write');
  await app.write('ann', 'old', ['task'], { space: 'old' });
  await app.restore({});
  {
    await using ann = await app.device('ann', { space: 'old' });
    await until(() => ann.status().space?.refusal?.code === 'HistoryLost');
    expect([keysOf(ann), ann.status().unsaved]).toEqual([['a', 'task'], { unsent: 1, withheld: 0, refused: 0 }]);
    expect(await ann.destroy().catch(codeOf)).toBe('WritesUnsent');
  }
  await app.allow('ann', 'old', 'write');
  await app.device('ann', { space: 'old' });
  await eventually(async () => expect(keysOf(await app.member.space('old'))).toEqual(['a', 'task']));
});

test('a removal erases after a restore, if the device has nothing that the cluster lacks', async () => {
  const app = await startApp();
  await app.allow('ann', 'old', 'read');
  await app.write('ann', 'old', []);
  await app.restore();
  const ann = await app.device('ann');
  await eventually(async () => expect(await ann.device.list()).toEqual([]));
  expect(pairsOf(app.member)).toEqual([]);
});

test('events that stay lost do not keep a device from erasing, once the operator has given them up', async () => {
  const app = await startApp({ 'ann old': 'read' });
  await (await app.member.space('old')).register('lost').set(1);
  await app.write('ann', 'old', []);
  await app.restore();
  await app.member.recovery.decline();
  {
    await using ann = await app.device('ann');
    const space = await ann.space('old');
    await until(() => hostOf(space).context?.observed?.engine.store.get('h\0\0sk') !== undefined);
    expect(keysOf(space)).toEqual(['a', 'lost']);
  }
  await app.allow('ann', 'old', null);
  const ann = await app.device('ann');
  await eventually(async () => expect(await ann.device.list()).toEqual([]));
});

/** Ann's device has a task of Bob and a key of the server, which she may only read. It has returned them with the space closed. */
async function afterReturn() {
  const app = await startApp();
  const right = { read: [''], write: ['tasks/'] };
  for (const user of ['ann', 'bob']) await app.allow(user, 'old', right);
  await (await app.member.space('old')).register('role').set('editor');
  await app.write('bob', 'old', ['tasks/1']);
  await app.write('ann', 'old', []);
  await app.restore({});
  await app.allow('ann', 'old', right);
  await using _ = await app.device('ann');
  await until(() => app.member.status().recovery?.devices.some(({ state }) => state === 'returned') === true);
  expect(keysOf(await app.member.space('old'))).toEqual(['a', 'tasks/1']);
  return app;
}

test('after a closed space has returned all that it may, a removal erases it', async () => {
  const app = await afterReturn();
  await app.allow('ann', 'old', null);
  const ann = await app.device('ann');
  await eventually(async () => expect(await ann.device.list()).toEqual([]));
});

test('what a device has returned is kept after a second restore too', async () => {
  const app = await afterReturn();
  await app.restore({});
  const ann = await app.device('ann');
  await turnedAwayOn(ann);
  expect(keysOf(await ann.space('old'))).toContain('tasks/1');
});

test('[history-kept] a token with fewer prefixes hides saved keys after a restore, and a wider one returns them', async () => {
  const app = await startApp();
  const tokenOf = (user: string, write: string[]) => ({ token: issueToken(key, { user, write }) });
  for (const user of ['bob', 'ann']) {
    await using device = await app.device(user, tokenOf(user, ['home/', 'team/']));
    await device.register(`team/${user}`).set(1);
    await device.synced();
  }
  await app.restore({});
  {
    await using ann = await app.device('ann', tokenOf('ann', ['home/']));
    await eventually(() => expect(pairsOf(app.member)).toEqual(['ann ']));
    expect([keysOf(ann), keysOf(app.member)]).toEqual([[], []]);
  }
  await app.device('ann', tokenOf('ann', ['home/', 'team/']));
  await eventually(() => expect([keysOf(app.member), pairsOf(app.member)]).toEqual([['team/ann', 'team/bob'], []]));
});

test('a device that is turned away keeps the space when its token is revoked', async () => {
  const app = await startApp();
  const wide = () => ({ token: issueToken(key, { user: 'ann', spaces: [{ name: 'new', mode: 'write' }] }) });
  await app.write('ann', 'new', ['task'], wide());
  await app.restore();
  {
    await using ann = await app.device('ann');
    const space = await ann.space('new');
    await turnedAwayOn(ann);
    await app.member.revokeUser('ann');
    await until(() => JSON.stringify(ann.status()).includes('TokenRevoked'));
    expect(keysOf(space)).toEqual(['task']);
  }
  await app.device('ann', wide());
  await eventually(async () => expect(keysOf(await app.member.space('new'))).toEqual(['task']));
});

test('a device with the last copy of a key that it may only read is not destroyed by accident', async () => {
  const app = await startApp();
  await app.member.register('price').set(4);
  const reader = { token: issueToken(key, { user: 'ann', read: [''] }) };
  {
    await using ann = await app.device('ann', reader);
    await ann.synced();
  }
  await app.restore();
  {
    await using ann = await app.device('ann', reader);
    await until(() => ann.status().device?.isSaved === false);
    await ann.synced();
  }
  {
    await using offline = await app.device('ann', { ...reader, join: [] });
    expect(await offline.destroy().catch(codeOf)).toBe('WritesUnsent');
  }
  await app.member.recovery.decline();
  const ann = await app.device('ann', reader);
  await ann.device.saved();
  await ann.destroy();
});

test.each([1, 2])(
  '[history-kept] a closed space resends its saved work after restore %i from one backup',
  async (count) => {
    const app = await startApp({ 'ann old': 'write' });
    await app.write('ann', 'old', ['task']);
    await using ann = await app.device('ann');
    for (let i = 0; i < count; i++) {
      await app.restore();
      await eventually(async () => expect(keysOf(await app.member.space('old'))).toEqual(['a', 'task']));
      await ann.device.saved();
    }
    await ann.destroy();
  },
);

test('[history-kept] a closed space with the last copy of a key that it may only read is not destroyed', async () => {
  const app = await startApp({ 'ann old': 'read' });
  await (await app.member.space('old')).register('price').set(4);
  await app.write('ann', 'old', []);
  await app.restore();
  const ann = await app.device('ann');
  await ann.synced();
  expect(ann.status().device?.isSaved).toBe(false);
  await eventually(() => expect(pairsOf(app.member)).toEqual(['ann old']));
  expect(await ann.destroy().catch(codeOf)).toBe('WritesUnsent');
  await app.member.recovery.decline();
  await ann.device.saved();
  await ann.destroy();
});

test.each([
  [true, 'enables spaces'],
  [false, 'declines'],
])('[history-kept] a space is unsaved on an empty disk (alone: %s) until the operator %s', async (alone, decision) => {
  const app = await startApp({ 'ann old': 'write' });
  await app.write('ann', 'old', ['task']);
  await app.startEmpty({ alone });
  {
    await using ann = await app.device('ann');
    await using space = await ann.space('old');
    await until(() => ann.status().device?.isSaved === false);
    await ann.synced();
    expect([keysOf(space), ann.status().device?.unsent]).toEqual([['a', 'task'], 1]);
  }
  {
    await using offline = await app.device('ann', { join: [] });
    expect(await offline.device.drop('old').catch(codeOf)).toBe('WritesUnsent');
    expect(await offline.destroy().catch(codeOf)).toBe('WritesUnsent');
  }
  if (decision === 'declines') await app.member.recovery.decline();
  else await app.member.spaces.enable({ copies: 1 });
  const ann = await app.device('ann');
  await ann.device.saved();
  if (decision !== 'declines') expect(keysOf(await app.member.space('old'))).toContain('task');
  await ann.destroy();
});

test.each(['new', 'behind'])(
  'a member that is %s and cut off does not keep a device from signing out',
  async (state) => {
    const app = await startApp({ 'ann old': 'write' });
    const dir = temporaryDir();
    const options = { key, dir, limits: { slotCount: 1024 } };
    if (state === 'behind') {
      await using early = await openMember(options, [app.member]);
      await allSettled([app.member, early]);
    }
    const late = await app.addMember();
    await late.ready();
    {
      await using ann = await app.device('ann');
      await ann.space('old');
      await ann.synced();
    }
    await Promise.all([app.member.close(), late.close()]);
    const other = await openMember({ ...options, alone: false });
    const ann = await app.device('ann', { join: [String(other.address)] });
    await ann.synced();
    await until(() => ann.status().catchUp?.state === 'caught up' || state === 'new');
    expect(ann.status().device?.isSaved).toBe(true);
    await ann.destroy();
  },
);

test('a member that does not hold the space asks a holder, and every member lists the device', async () => {
  const names = Array.from({ length: 6 }, (_, i) => `team:${i}`);
  const app = await startApp();
  for (const name of names) {
    await app.allow('ann', name, 'write');
    await app.write('ann', name, ['task']);
  }
  await app.restore({});
  const members = [app.member, await app.addMember()];
  await allSettled(members);
  {
    await using ann = await app.device('ann');
    const listed = names.map((name) => `ann ${name}`);
    await eventually(() => expect(members.map(pairsOf)).toEqual([listed, listed]));
    for (const name of names) expect(keysOf(await ann.space(name))).toEqual(['task']);
  }
  for (const name of names) await app.allow('ann', name, 'write');
  const ann = await app.device('ann');
  await ann.device.saved();
  await until(() => app.member.status().recovery?.awaitedCount === 0 && members.flatMap(pairsOf).length === 0);
  for (const name of names) await app.allow('ann', name, null);
  await eventually(async () => expect(await ann.device.list()).toEqual([]));
});

test('the operator sees who was turned away from which space, and other tokens do not', async () => {
  const app = await startApp();
  await app.allow('ann', 'new', 'write');
  await app.write('ann', 'new', ['task']);
  await app.restore();
  await turnedAwayOn(await app.device('ann'));
  const url = String(app.member.address);
  const env = { HEARSAY_TOKEN: await app.member.createToken({ name: 'operator', mode: 'admin' }) };
  const { out, err } = await run(['recovery', 'status', '--url', url], { env });
  expect(out).toMatch(/The devices of 1 user keep saved data.*\n\nUSER +SPACE +LISTED AT\nann +new +\d{4}-/);
  expect(err).toMatch(/hearsay recovery open.*may only read do not return.*grant it again/s);
  for (const command of ['doctor', 'status'])
    expect((await run([command, '--url', url], { env })).out).toMatch(/devices of 1 user keep.*recovery\s+open/s);
  const script = new Client(url, { token: await app.member.createToken({ name: 'script', mode: 'write' }) });
  expect(await script.status()).not.toHaveProperty('turnedAway');
});
