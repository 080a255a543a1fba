/** The recovery window on real stores. test/quick/core/replica/recovery.test.ts has the protocol, and `testApp` the law. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import type { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { collection, defineCollection } from '../../../../src/app/collections/index.ts';
import { expiringKey } from '../../../../src/app/expiry/index.ts';
import {
  generateKey,
  issueToken,
  type OpenOptions,
  type open,
  type ReadingRule,
  restoreCluster,
  type Store,
} from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { freePort } from '../../../support/network/ports.ts';
import { buildRelease, hasRelease } from '../../../support/releases/released.ts';
import { openMember, PATIENT } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();

/** Only the server writes tasks. A comment needs its task. */
const validate: ReadingRule = ({ key: name, newValue }, reader) => {
  if (name.startsWith('task/') || newValue === 'forbidden') return false;
  return !name.startsWith('comment/') || reader.register(name.replace('comment', 'task')).get() !== undefined;
};

const tokenOf = (user: string): string =>
  issueToken(key, { user, write: [''], spaces: [{ prefix: 'team:', mode: 'write' }] });

/** A member with backups, whose successor listens at the same address. */
async function cluster(options: OpenOptions = {}) {
  const [usb, copy, port] = [temporaryDir(), temporaryDir(), await freePort()];
  const start = (more: OpenOptions): Promise<Store> =>
    openMember({ key, validate, limits: { slotCount: 1024 }, listen: { port, console: false }, ...options, ...more });
  const member = await start({ backups: { dir: usb } });
  return {
    member,
    leaf: (user: string, dir: string) =>
      ({
        role: 'leaf',
        name: user,
        dir,
        join: [`http://127.0.0.1:${port}`],
        token: tokenOf(user),
        ...PATIENT,
      }) as const,
    backUp: async () => {
      await member.backups.take();
      cpSync(usb, copy, { recursive: true, filter: (path) => !path.endsWith('.part') });
    },
    restore: async (more: OpenOptions = {}) => {
      await member.close();
      const dir = join(temporaryDir(), 'restored');
      await restoreCluster({ dir, from: [copy], key, recovery: {} });
      return start({ dir, ...more });
    },
  };
}

test('a device returns the spaces that the app does not open, and the member logs and reports that', async () => {
  const { member, leaf, backUp, restore } = await cluster();
  await member.spaces.enable();
  const [annOptions, bobOptions] = [leaf('ann', temporaryDir()), leaf('bob', temporaryDir())];
  for (const options of [annOptions, bobOptions]) {
    await using device = await openStore(options);
    await using space = await device.space('team:1');
    await space.counter('visits').add(1);
    await device.device.saved();
    await device.synced();
  }
  await backUp();
  const names = ['team:1', 'team:2'];
  {
    await using ann = await openStore(annOptions);
    for (const name of names) {
      await using there = await member.space(name);
      await there.register('task/1').set(name);
      await using here = await ann.space(name);
      await until(() => here.register('task/1').get() === name);
    }
  }

  const lines: object[] = [];
  const warn = (fields: object, message: string): unknown => lines.push({ ...fields, message });
  const restored = await restore({ logger: { debug() {}, info() {}, warn, error() {} } });
  expect(restored.status().recovery).toMatchObject({ isOpen: true, returnedCount: 0, awaitedCount: 2 });
  await openStore(annOptions);
  await until(() => restored.status().recovery?.devices[0]?.recordCount === 2);
  expect(restored.status().recovery?.devices).toMatchObject([
    { name: 'ann', user: 'ann', state: 'returned', recordCount: 2 },
    { name: 'bob', user: 'bob', state: 'awaited' },
  ]);
  for (const name of names) {
    await using space = await restored.space(name);
    expect(space.register('task/1').get()).toBe(name);
  }
  const returns = lines.filter((line) => Object.values(line).includes('a device has returned its data'));
  expect(returns).toEqual(
    expect.arrayContaining(names.map((space) => expect.objectContaining({ space, user: 'ann', records: 1 }))),
  );
});

test.each([{}, { space: 'team:1' }])('two devices with one name and user are both awaited: %j', async (more) => {
  const { member, leaf, backUp, restore } = await cluster();
  await member.spaces.enable();
  const devices = [temporaryDir(), temporaryDir()].map((dir) => ({ ...leaf('ann', dir), ...more }));
  for (const options of devices) {
    await using device = await openStore(options);
    const space = 'space' in more ? device : await device.space('team:1');
    await space.counter('visits').add(1);
    await space.synced();
  }
  await backUp();
  const restored = await restore();
  const states = (): unknown => restored.status().recovery?.devices.map(({ state }) => state);
  expect(states()).toEqual(['awaited', 'awaited']);
  for (const [i, options] of devices.entries()) {
    await openStore(options);
    await eventually(() => expect(states()).toEqual(['returned', i === 0 ? 'awaited' : 'returned']));
  }
});

test.skipIf(!hasRelease('0.4.0'))(
  'a device of 0.4.0 returns the write of the server and its own that builds on it, but not a forbidden one',
  async () => {
    const released = await buildRelease('0.4.0').load<{ open: typeof open; refusedWrites: typeof refusedWrites }>(
      'hearsay',
      'hearsay/accounts',
    );
    const { member, leaf, backUp, restore } = await cluster();
    const ann = await released.open(leaf('ann', temporaryDir()));
    later(() => ann.close());
    await member.register('old').set(1);
    await backUp();
    await member.register('old').delete();
    await member.register('task/1').set('Dig');
    await until(() => ann.register('task/1').get() === 'Dig');
    await ann.register('comment/1').set('Done');
    await ann.device.saved();
    await member.close();
    await ann.register('title').set('forbidden');

    const restored = await restore();
    const keysOf = (store: Store): string[] => Array.from(store.scan(), (item) => item.key);
    await eventually(() => {
      for (const store of [restored, ann]) expect(keysOf(store)).toEqual(['comment/1', 'task/1']);
      expect(ann.status().sync).toBe('in sync');
      expect(restored.status().recovery?.devices).toMatchObject([{ user: 'ann', state: 'returned' }]);
    });
    expect(released.refusedWrites(ann).get()).toMatchObject([{ key: 'title' }]);
  },
);

test('a row in the trash and an expired key wait for the devices, which have restored and extended them', async () => {
  const notesWith = (retentionMs: number) => defineCollection('notes', { text: '' }, { trash: { retentionMs } });
  const notes = notesWith(300_000);
  const pace = { ...PATIENT.pace, sweepMs: 20, expiryGraceMs: 0 };
  const { member, leaf, backUp, restore } = await cluster({ validate: undefined, pace });
  const options = leaf('ann', temporaryDir());
  const ann = await openStore(options);
  await collection(ann, notes).insert({ id: 'kept', text: 'Kept' });
  await collection(ann, notes).delete('kept');
  await ann.synced();
  const session = expiringKey(member, 'session');
  await member.batch(() => {
    session.counter().add(1);
    session.expire(600_000);
  });
  await backUp();
  await session.persist();
  await collection(ann, notes).restore('kept');
  await until(() => ann.counter('session').get() === 1 && expiringKey(ann, 'session').ttlMs() === undefined);
  await ann.synced();
  await ann.close();

  const { now } = Date;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 600_000);
  later(() => clock.mockRestore());
  const restored = await restore();
  const rows = collection(restored, notesWith(1_000));
  expect(restored.counter('session').get()).toBe(0);
  // These two are due last. So once they are gone, the member has passed over the earlier ones.
  await rows.insert({ id: 'new' });
  await rows.delete('new');
  await restored.batch(() => {
    restored.counter('new').add(1);
    expiringKey(restored, 'new').expire(1);
  });
  await until(() => rows.trashed.get().length < 2 && 'expiry: keys removed' in restored.status().counts);

  await openStore(options);
  await eventually(() => expect([rows.get('kept')?.text, restored.counter('session').get()]).toEqual(['Kept', 1]));
});

test('opening an open window changes its end and its users, and a closed one is opened anew', async () => {
  const member = await openMember({ key });
  expect(member.status().recovery).toBeUndefined();
  await member.recovery.close();
  await member.recovery.open();
  const first = member.status().recovery!;
  expect(first).toMatchObject({ isOpen: true, users: null, closesAtMs: first.openedAtMs + 7 * 86_400_000 });
  await member.recovery.open({ durationMs: 60_000, users: ['ann', 'ann'] });
  expect(member.status().recovery).toMatchObject({ isOpen: true, users: ['ann'], openedAtMs: first.openedAtMs });
  await member.recovery.close();
  expect(member.status().recovery?.isOpen).toBe(false);
  await until(() => Date.now() > first.openedAtMs);
  await member.recovery.open({ durationMs: 1 });
  expect(member.status().recovery?.openedAtMs).toBeGreaterThan(first.openedAtMs);
  await until(() => member.status().recovery?.isOpen === false);
});

test('only a member has a window, and it checks its options', async () => {
  const member = await openMember({ key });
  const wrong = [{ durationMs: 0 }, { durationMs: 91 * 86_400_000 }, { users: [] }, { users: 'ann' }, { user: 'ann' }];
  for (const options of wrong)
    await expect(member.recovery.open(options as object)).rejects.toMatchObject({ code: 'InvalidOption' });
  expect(member.status().recovery).toBeUndefined();
  const leaf = await openStore({ storage: 'memory', role: 'leaf' });
  expect(() => leaf.recovery).toThrow(expect.objectContaining({ code: 'NotPermitted' }));
});
