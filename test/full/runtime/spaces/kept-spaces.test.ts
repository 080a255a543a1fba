/** `device.keepUpToDate`: a device fetches closed spaces when they change, and only then. */
import { expect, test, vi } from 'vitest';
import { ManagedSpace } from '../../../../src/api/store/device/managed-space.ts';
import { generateKey, issueToken, type OpenOptions, type Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { holdersOf, openHiddenCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeOf, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const token = issueToken(key, { user: 'ann', spaces: [{ prefix: 'team:', mode: 'write' }] });

async function write(member: Store, name: string, value: string): Promise<void> {
  await using space = await member.space(name);
  await space.with({ w: 'all' }).register('job').set(value);
}

/** Records the loads of closed spaces. `fetched` lists those that have caught up and are unloaded again. */
function watchLoads() {
  const loads = vi.spyOn(ManagedSpace.prototype, 'load');
  later(() => loads.mockRestore());
  const managedSpaces = () => loads.mock.contexts as ManagedSpace<never>[];
  const isIdle = (): boolean =>
    managedSpaces().every((managed) => managed.loaded === undefined && !managed.isBusy && !managed.isStale);
  return {
    names: () => managedSpaces().map(({ name }) => name),
    until: (count: number) =>
      until(() => managedSpaces().length >= count && managedSpaces().at(-1)!.reportedVersion !== undefined && isIdle()),
  };
}

/** The device reaches only the first member, which holds some of the teams. */
async function setUp() {
  const members = await openHiddenCluster(2, { key, copies: 1 });
  const [member] = members as [Store];
  const names = Array.from({ length: 40 }, (_, i) => `team:${i}`);
  const isHeld = (name: string): boolean => holdersOf([member], name).holders.length > 0;
  const [near, far] = [names.find(isHeld)!, names.find((name) => !isHeld(name))!];
  const dir = temporaryDir();
  const openDevice = (options: OpenOptions = {}) =>
    openStore({ dir, role: 'leaf', join: [member.address as string], token, ...options });
  /** Reads without a connection. */
  const jobsIn = async (device: Store, all: string[]): Promise<unknown[]> => {
    await device.pauseSync();
    const spaces = await Promise.all(all.map((name) => device.space(name)));
    return spaces.map((space) => space.register('job').get());
  };
  return { member, near, far, names, openDevice, jobsIn };
}

test('a device fetches spaces that it has never opened, and their later changes, from any holder', async () => {
  const { member, near, far, openDevice, jobsIn } = await setUp();
  for (const name of [near, far, 'private']) await write(member, name, 'Yesterday');
  const loads = watchLoads();
  const device = await openDevice();
  await device.device.keepUpToDate([near, far, 'private', 'team:empty']);
  await loads.until(2);
  for (const name of [near, far]) await write(member, name, 'Today');
  await loads.until(4);
  expect(loads.names().sort()).toEqual([near, near, far, far].sort());
  expect(await device.device.list()).toMatchObject([near, far].sort().map((name) => ({ name, isFetched: true })));
  expect(await jobsIn(device, [near, far])).toEqual(['Today', 'Today']);
  await device.device.keepUpToDate([near, 'team:new']);
  await device.space('team:new');
  const fetched = Object.fromEntries((await device.device.list()).map(({ name, isFetched }) => [name, isFetched]));
  expect(fetched).toEqual({ [near]: true, [far]: undefined, 'team:new': false });
});

test('a space is offline as soon as sync is paused, or its user has lost it', async () => {
  let mode: 'write' | undefined = 'write';
  const member = await openStore({ storage: 'memory', key, listen: { port: 0 }, authorize: () => mode });
  await member.spaces.enable({ copies: 1 });
  const options = { storage: 'memory', role: 'leaf', token: issueToken(key, { user: 'ann' }) } as const;
  const device = await openStore({ ...options, join: [member.address as string] });
  const space = await device.space('team:1');
  const stateOf = () => space.status().catchUp?.state;
  await until(() => stateOf() === 'caught up');
  void device.pauseSync();
  expect(stateOf()).toBe('offline');
  await device.resumeSync();
  await eventually(() => expect(space.status().peers.targets).toMatchObject([{ state: 'linked' }]));
  await until(() => stateOf() === 'caught up');
  mode = undefined;
  await member.spaces.reauthorize({ user: 'ann' });
  await until(() => space.status().local?.state === 'lost');
  expect(stateOf()).toBe('offline');
});

test('a later run keeps the list, and loads only the space that has changed', async () => {
  const { member, names: all, openDevice, jobsIn } = await setUp();
  const names = all.slice(0, 20);
  for (const name of names) await write(member, name, 'Yesterday');
  const loads = watchLoads();
  const first = await openDevice();
  await first.device.keepUpToDate(names);
  await loads.until(20);
  await first.close();
  await write(member, 'team:7', 'Today');
  const second = await openDevice();
  await loads.until(21);
  expect(loads.names().slice(20)).toEqual(['team:7']);
  expect(await jobsIn(second, ['team:6', 'team:7'])).toEqual(['Yesterday', 'Today']);
});

test('a space that has left the list stays on the device, and is no longer fetched', async () => {
  const { member, near, far, openDevice, jobsIn } = await setUp();
  for (const name of [near, far]) await write(member, name, 'Yesterday');
  const loads = watchLoads();
  const device = await openDevice();
  await device.device.keepUpToDate([near, far]);
  await loads.until(2);
  await device.device.keepUpToDate([far]);
  for (const name of [near, far]) await write(member, name, 'Today');
  await loads.until(3);
  expect(await jobsIn(device, [near, far])).toEqual(['Yesterday', 'Today']);
});

test('a device fetches a space again when it may read more of it', async () => {
  const { member, near, openDevice, jobsIn } = await setUp();
  await write(member, near, 'Today');
  const loads = watchLoads();
  const narrow = issueToken(key, { user: 'ann', spaces: [{ name: near, mode: 'read', keys: ['notes/'] }] });
  const first = await openDevice({ token: narrow });
  await first.device.keepUpToDate([near]);
  await loads.until(1);
  await first.close();
  const second = await openDevice();
  await loads.until(2);
  expect(await jobsIn(second, [near])).toEqual(['Today']);
});

test('an invalid list is refused, and leaves the earlier one', async () => {
  const { member, near, openDevice } = await setUp();
  const device = await openDevice();
  await device.device.keepUpToDate([near]);
  const lists = ['team:1', [''], Array.from({ length: 257 }, (_, i) => `team:${i}`)] as string[][];
  const codes = await Promise.all(lists.map((list) => device.device.keepUpToDate(list).catch(codeOf)));
  expect(codes).toEqual(['InvalidOption', 'InvalidSpace', 'TooManySpaces']);
  await write(member, near, 'Today');
  await eventually(async () => expect(await device.device.list()).toMatchObject([{ name: near }]));
});
