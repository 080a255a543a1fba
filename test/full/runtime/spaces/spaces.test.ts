/** Spaces on real members in one process: the library's API, the driver and the lanes. The simulator covers faults. */
import { describe, expect, test, vi } from 'vitest';
import { HearsayError } from '../../../../crdts/errors/error.ts';
import type { ApiSpaces } from '../../../../src/api/types/api-spaces.ts';
import type { Space, Store } from '../../../../src/index.ts';
import { Lanes } from '../../../../src/runtime/mesh/lanes.ts';
import type { Channel } from '../../../../src/core/spaces/contract.ts';
import { CopyStore } from '../../../../src/core/spaces/copy-store.ts';
import { memoryStorage } from '../../../../src/platform/storage/memory.ts';
import { LoggedStorage } from '../../../../src/platform/storage/wal/logged-storage.ts';
import { allSettled, holdersOf, openCluster, openMember, spacesOption } from '../../../support/features/spaces.ts';
import { afterEachTidy, codeThrown, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const code = (name: string): object => ({ code: name });
const localOf = (store: Store) => store.spaces.placement().local;
const idOf = (store: Store): string => store.status().node;
const has = (store: Store, name: string): boolean => (store.spaces as ApiSpaces).has(name);

async function openSingle(options: Parameters<typeof openStore>[0] = { storage: 'memory' }): Promise<Store> {
  const store = await openStore({ spaces: spacesOption(), ...options });
  await store.spaces.enable();
  return store;
}

async function using<Result>(store: Store, name: string, use: (space: Space) => Result): Promise<Awaited<Result>> {
  const space = await store.space(name);
  try {
    return await use(space);
  } finally {
    await space.close();
  }
}

describe('on one member', () => {
  test('a session or a watch cursor resumes only in its own space', async () => {
    const store = await openSingle();
    await using a = await store.space('a');
    await using b = await store.space('b');
    const places = [store, a, b];
    for (const place of places) {
      const session = await place.session();
      await session.register('x').set(1);
      const token = await session.token();
      await using listing = place.watch('', { since: 'start' });
      await listing.next();
      const since = (await listing.next()).value?.clock;
      for (const other of places.filter((each) => each !== place)) {
        await expect(other.session({ token })).rejects.toMatchObject(code('InvalidSession'));
        expect(codeThrown(() => other.watch('', { since }))).toBe('InvalidClock');
      }
      await place.session({ token });
      await using resumed = place.watch('', { since });
      expect((await resumed.next()).done).toBe(false);
    }
  });

  test('spaces are off until enabled, and bad arguments are refused', async () => {
    const store = await openStore();
    expect(store.spaces.copies).toBeNull();
    await expect(store.space('a')).rejects.toMatchObject(code('SpacesOff'));
    await expect(store.spaces.enable({ copies: 0 })).rejects.toMatchObject(code('InvalidOption'));
    await store.spaces.enable({ copies: 2 });
    await store.spaces.enable({ copies: 2 });
    await expect(store.spaces.enable()).rejects.toMatchObject(code('SpacesRefused'));
    await expect(store.space('')).rejects.toMatchObject(code('InvalidSpace'));
    await expect(store.spaces.list({ limit: 0 })).rejects.toMatchObject(code('InvalidOption'));
    await expect(openStore({ storage: 'memory', spaces: { loadedMax: 0 } })).rejects.toMatchObject(
      code('InvalidOption'),
    );
    const leaf = await openStore({ storage: 'memory', role: 'leaf' });
    await expect(leaf.spaces.list()).rejects.toMatchObject(code('InvalidOption'));
  });

  test('spaces have separate keys, and closing the store keeps writes that were not awaited', async () => {
    const dir = temporaryDir();
    const store = await openSingle({ dir });
    const { cluster } = store.status();
    const [a, b] = [await store.space('a'), await store.space('b')];
    a.register('x').set(1);
    b.register('x').set(2);
    a.on('closing', () => void a.flag('last').enable());
    expect([store.has('x'), a.register('x').get(), b.register('x').get()]).toEqual([false, 1, 2]);
    await store.close();
    expect(codeThrown(() => a.register('x').set(3))).toBe('StorageClosed');

    const again = await openStore({ dir });
    expect(again.status()).toMatchObject({ cluster: expect.any(String), isReady: true });
    expect(again.status().cluster).toBe(cluster);
    expect(await using(again, 'a', (space) => [space.register('x').get(), space.flag('last').get()])).toEqual([
      1,
      true,
    ]);
    expect(await using(again, 'b', (space) => space.synced().then(() => space.register('x').get()))).toBe(2);
  });

  test('a member with spaces never joins another cluster', async () => {
    const other = await openMember({ cluster: 'c'.repeat(32) });
    const store = await openSingle();
    const { cluster } = store.status();
    store.join(other.address as string);
    await until(() => JSON.stringify(store.status().peers).includes('ClusterMismatch'));
    expect(store.status().cluster).toBe(cluster);
  });

  test('[list-durable] holder lists are fsynced under relaxed durability, and data is not', async () => {
    const sync = vi.spyOn(LoggedStorage.prototype, 'sync');
    const store = await openSingle({ dir: temporaryDir(), durability: 'relaxed' });
    expect(sync).toHaveBeenCalled();
    sync.mockClear();
    await using(store, 'a', (space) => space.register('x').set(1));
    expect(sync).not.toHaveBeenCalled();
    sync.mockRestore();
  });

  test('[copy-actor] 200 reloads leave one actor', async () => {
    const store = await openSingle({ storage: 'memory', spaces: { loadedMax: 1 } });
    for (let i = 0; i < 200; i++) await using(store, i % 2 ? 'a' : 'b', (space) => space.counter('n').add(1));
    expect(localOf(store).counts['load: opened']).toBe(200);
    expect(await using(store, 'a', (space) => [space.counter('n').get(), space.status().actors])).toEqual([100, 1]);
  });

  test('at the limit, opening waits for a space to be closed', async () => {
    const store = await openSingle({ storage: 'memory', spaces: { loadedMax: 2 } });
    const [a] = [await store.space('a'), await store.space('b')];
    await expect(store.space('c', { timeoutMs: 10 })).rejects.toMatchObject(code('Overloaded'));
    const c = store.space('c');
    a.register('x').set(1);
    await a.close();
    await (await c).close();
    expect(await using(store, 'a', (space) => space.register('x').get())).toBe(1);
  });

  test('handles share a copy, and closing one ends only its own watches and views', async () => {
    const store = await openSingle();
    const [one, two] = [await store.space('a'), await store.space('a')];
    const [ended, open, view] = [one.watch(), two.watch(), one.with({ w: 1 })];
    await one.close();
    expect(await ended.next()).toMatchObject({ done: true });
    expect(codeThrown(() => view.register('x').set(1))).toBe('StorageClosed');
    expect([one.status().state, two.status().state, two.status().sync]).toEqual(['closed', 'open', 'in sync']);
    await two.register('x').set(2);
    expect((await open.next()).value).toMatchObject({ key: 'x', value: 2 });
    await two.close();
    await until(() => localOf(store).loaded === 0);
  });

  test('a batch cannot write to a second space, but can to another store', async () => {
    const [store, other] = [await openSingle(), await openStore()];
    const [a, alsoA, b] = [await store.space('a'), await store.space('a'), await store.space('b')];
    for (const [outer, inner] of [
      [a, b],
      [a, store],
      [store, a],
    ] as const) {
      const write = (): unknown => [outer.counter('n').add(1), inner.counter('n').add(1)];
      expect(codeThrown(() => outer.batch(write))).toBe('CrossSpaceBatch');
      expect(codeThrown(() => outer.batch(() => inner.batch(() => inner.counter('n').add(1))))).toBe('CrossSpaceBatch');
    }
    await a.batch(() => [alsoA.counter('n').add(1), other.counter('n').add(1)]);
    expect([a, b, store, other].map((each) => each.counter('n').get())).toEqual([1, 0, 0, 1]);
  });

  test('the options w, validate and journal of the store apply in a space', async () => {
    const validate = (): string => 'No.';
    const store = await openSingle({ storage: 'memory', w: 2, journal: { entries: 5 }, validate });
    const space = await store.space('a');
    expect(codeThrown(() => space.register('x').set(0))).toBe('QuorumImpossible');
    for (const value of [1, 2]) await space.with({ w: 1 }).register('x').set(value);
    expect(JSON.stringify(await space.inspect().explain('x'))).toContain('"value":1');
    const overHttp = space.with({ w: 1, scope: { token: null } });
    expect(codeThrown(() => overHttp.register('x').set(3))).toBe('WriteRefused');
  });

  test('a failure in one space fails only that space, and it reopens with its committed data', async () => {
    const store = await openSingle();
    const [a, b] = [await store.space('a'), await store.space('b')];
    await a.register('x').set(1);
    const failed = new Promise((resolve) => a.on('error', resolve));
    const inFlight = a.counter('n').add(1);
    // The space closes its batch at the end of this turn, and the store commits it in the next.
    await new Promise((resolve) => setImmediate(resolve));
    const lost = a.register('x').set(2);
    vi.spyOn(CopyStore.prototype, 'put').mockImplementationOnce(() => {
      throw new Error('a bug');
    });
    expect(() => a.register('y').set(1)).toThrow('a bug');
    vi.restoreAllMocks();
    await inFlight;
    // A batch may close early, so either outcome is possible, but it must be the true one.
    const expected = await lost.then(
      () => 2,
      () => 1,
    );
    expect(await failed).toMatchObject(code('StorageFailed'));
    await Promise.all([b.register('x').set(3), store.register('x').set(4)]);
    expect(await using(store, 'a', (space) => [space.counter('n').get(), space.register('x').get()])).toEqual([
      1,
      expected,
    ]);
    expect(codeThrown(() => a.register('x').get())).toBe('StorageFailed');
  });

  test('a failure of the shared storage fails every space', async () => {
    const storage = memoryStorage();
    const store = await openSingle({ storage });
    store.on('error', () => {});
    const [a, b] = [await store.space('a'), await store.space('b')];
    vi.spyOn(storage, 'commit').mockRejectedValueOnce(new HearsayError('StorageFull', 'The disk is full.'));
    await expect(a.register('x').set(1)).rejects.toMatchObject(code('StorageFull'));
    expect(codeThrown(() => b.register('x').set(1))).toBe('StorageFull');
    await expect(store.space('c')).rejects.toMatchObject(code('StorageFull'));
  });
});

describe('in a cluster', () => {
  const NAMES = Array.from({ length: 8 }, (_, i) => `team:${String(i).padStart(2, '0')}`);

  const fill = (store: Store): Promise<unknown> =>
    Promise.all(
      NAMES.map((name) =>
        using(store, name, (space) => space.with({ w: 'quorum', timeoutMs: 60_000 }).register('x').set(name)),
      ),
    );

  async function expectOnOwners(stores: readonly Store[]): Promise<void> {
    await allSettled(stores);
    for (const name of NAMES) {
      const { holders } = holdersOf(stores, name);
      expect(holders).toHaveLength(3);
      await until(() => holders.every((store) => has(store, name)));
      expect(stores.filter((store) => has(store, name))).toEqual(holders);
      for (const store of holders) expect(await using(store, name, (space) => space.register('x').get())).toBe(name);
    }
  }

  test('spaces sync, also after their channels were idle; list, watch and delete cover the cluster', async () => {
    const [a, b] = (await openCluster(2)) as [Store, Store];
    const changes = b.spaces.watch({ prefix: 'team:00' })[Symbol.asyncIterator]();
    await fill(a);
    expect((await changes.next()).value).toEqual({ name: 'team:00', isDeleted: false });
    const first = await b.spaces.list({ prefix: 'team:', limit: 5 });
    const rest = await b.spaces.list({ prefix: 'team:', after: first.next as string });
    expect([first.names, rest]).toEqual([NAMES.slice(0, 5), { names: NAMES.slice(5), next: null }]);

    const [here, there] = [await a.space('team:00'), await b.space('team:00')];
    await until(() => localOf(b).loaded === 1 && there.status().links.length === 0);
    expect(there.status().sync).toBe('in sync');
    await there.synced();
    here.counter('n').add(1);
    await here.synced();
    expect(there.counter('n').get()).toBe(1);

    const heard = new Promise((resolve) => there.on('presence', ({ number }) => resolve(number)));
    here.share({ path: Uint8Array.of(0x6b), author: new Uint8Array(8), number: 7, body: Uint8Array.of(1) });
    expect(await heard).toBe(7);

    const session = await here.session();
    await session.counter('n').add(1);
    const token = await session.token();
    expect((await there.session({ token })).counter('n').get()).toBe(2);
    await expect(b.session({ token })).rejects.toMatchObject(code('InvalidSession'));

    const ended = there
      .watch()
      .next()
      .catch((error: unknown) => error);
    await a.spaces.delete('team:00');
    expect(await ended).toMatchObject(code('SpaceDeleted'));
    for (const space of [here, there]) expect(codeThrown(() => space.counter('n').get())).toBe('SpaceDeleted');
    await expect(b.space('team:00')).rejects.toMatchObject(code('SpaceDeleted'));
    expect((await changes.next()).value).toEqual({ name: 'team:00', isDeleted: true });
    expect((await b.spaces.list()).names).toEqual(NAMES.slice(1));
  });

  test('a member that restarts loads only the spaces that it missed', async () => {
    const dir = temporaryDir();
    const limits = { scrubMs: 60_000, dueMs: 60_000 };
    const [a, b] = (await openCluster(2, { limits, each: (i) => (i === 1 ? { dir } : {}) })) as [Store, Store];
    await fill(a);
    await until(() => localOf(a).loaded + localOf(b).loaded === 0);
    await b.close();
    await using(a, 'team:03', (space) => space.register('x').set('new'));
    const again = await openMember({ dir, limits }, [a]);
    expect((await again.spaces.watch()[Symbol.asyncIterator]().next()).value).toMatchObject({ name: 'team:03' });
    await allSettled([a, again]);
    const loads = Object.entries(localOf(again).counts).filter(([name]) => name.startsWith('load: '));
    expect(loads).toEqual([[expect.any(String), 1]]);
  });

  test('a guest copy reads, writes and is erased; a sloppy write reaches a holder that returns', async () => {
    const dirs = [temporaryDir(), temporaryDir(), temporaryDir()];
    const stores = await openCluster(3, { copies: 2, each: (i) => ({ dir: dirs[i], durability: 'relaxed' }) });
    const { holders, others } = holdersOf(stores, 'a');
    const [up, down, guest] = [...holders, ...others] as [Store, Store, Store];
    await using(up, 'a', (space) => space.register('x').set(1));
    await using(guest, 'a', async (space) => {
      await space.synced();
      expect(space.register('x').get()).toBe(1);
      const { acknowledged, isSloppy } = await space.with({ w: 'all' }).register('x').set(2);
      expect([acknowledged.toSorted(), isSloppy]).toEqual([holders.map(idOf).toSorted(), undefined]);
      expect(codeThrown(() => space.with({ w: 3 }).register('x').set(3))).toBe('QuorumImpossible');
    });
    await until(() => !has(guest, 'a'));

    await down.close();
    await using(up, 'a', async (space) => {
      await expect(space.with({ w: 2, timeoutMs: 50 }).register('x').set(3)).rejects.toMatchObject(
        code('QuorumNotReached'),
      );
      expect(await space.with({ w: 2, sloppy: true }).register('x').set(4)).toMatchObject({ isSloppy: true });
    });
    await up.close();
    const back = await openMember({ dir: dirs[stores.indexOf(down)] }, [guest]);
    await using(back, 'a', (space) => until(() => space.register('x').get() === 4));
  });

  test('[leave-spaces] spaces end on exactly their owners after a join, a leave and a removal', async () => {
    const stores = await openCluster(3, { copies: 3 });
    const [a, b] = stores as [Store, Store, Store];
    await fill(a);
    await expect(b.leave()).rejects.toMatchObject(code('LeaveFailed'));
    for (const name of ['m3', 'm4']) {
      const joined = await openMember({ name }, stores);
      await joined.ready();
      expect(joined.spaces.copies).toBe(3);
      stores.push(joined);
    }
    await expectOnOwners(stores);

    const space = await b.space('last');
    space.register('x').set(1);
    const left = b.leave();
    expect(codeThrown(() => space.register('x').set(2))).toBe('Leaving');
    await left;
    stores.splice(1, 1);
    await expectOnOwners(stores);
    expect(await using(a, 'last', (each) => each.refresh('x').then(() => each.register('x').get()))).toBe(1);

    const lost = stores.pop() as Store;
    await lost.close();
    await a.remove(idOf(lost), { isForced: true });
    await until(() =>
      stores.every((store) => store.spaces.placement().members.every(({ node }) => node !== idOf(lost))),
    );
    await expectOnOwners(stores);
  });

  test('synced outlasts a change of holders, and a member that leaves as soon as it has joined loses nothing', async () => {
    const [a] = (await openCluster(1, { copies: 1 })) as [Store];
    await fill(a);
    const joined = await openMember({}, [a]);
    await joined.ready();
    const spaces = await Promise.all(NAMES.map((name) => joined.space(name)));
    for (const space of spaces) space.register('y').set(1);
    await Promise.all(spaces.map((space) => space.synced()));
    expect(spaces.map((space) => space.register('x').get())).toEqual(NAMES);
    await joined.leave();
    const hasty = await openMember({}, [a]);
    await hasty.leave();
    await a.spaces.settled();
    for (const name of NAMES) expect(await using(a, name, (space) => [...space.keys()])).toEqual(['x', 'y']);
  });

  test('a new member is ready only once it knows that spaces are enabled', async () => {
    const [a] = (await openCluster(1, { copies: 3 })) as [Store];
    const send = vi.spyOn(Lanes.prototype, 'send').mockImplementation(() => {});
    const joined = await openMember({}, [a]);
    const ready = joined.ready();
    await joined.synced();
    expect(joined.isReady).toBe(false);
    send.mockRestore();
    await ready;
    expect(joined.spaces.copies).toBe(3);
  });

  test('an error in the handler of a tunnel closes only that tunnel', async () => {
    const [a, b] = (await openCluster(2)) as [Store, Store];
    (b.spaces as ApiSpaces).onTunnel('http', (channel) => {
      channel.onMessage = () => {
        throw new Error('a bug');
      };
    });
    const tunnel = (a.spaces as ApiSpaces).tunnel(idOf(b), 'http', Uint8Array.of(1)) as Channel;
    tunnel.send(Uint8Array.of(2));
    expect(await new Promise((resolve) => (tunnel.onClose = resolve))).toBe('InternalError');
    await using(a, 'a', (space) => space.with({ w: 2 }).register('x').set(1));
  });

  test('a voter that is needed for the copies keeps its vote when it tries to leave', async () => {
    const stores = await openCluster(4, { copies: 4, each: () => ({ dir: temporaryDir() }) });
    const [a] = stores as [Store];
    await a.agreement.init();
    const { voters } = a.agreement.status();
    const voter = stores.find((store) => idOf(store) === voters[0]?.node) as Store;
    await expect(voter.leave()).rejects.toMatchObject({ code: 'LeaveFailed', facts: { required: 4, remaining: 3 } });
    expect(voter.agreement.status().voters.map(({ node }) => node)).toContain(idOf(voter));
  });

  test('a leave that runs out of time is undone', async () => {
    const [a, b] = (await openCluster(2, { copies: 1 })) as [Store, Store];
    await b.close();
    const space = await a.space('a');
    await expect(a.leave({ timeoutMs: 20 })).rejects.toMatchObject(code('LeaveFailed'));
    await Promise.all([space.register('x').set(1), a.register('x').set(1)]);
    await until(() => a.spaces.placement().members.every(({ owned, draining }) => owned > 0 && draining === 0));
  });
});
