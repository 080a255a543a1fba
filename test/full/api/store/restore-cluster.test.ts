/** `restoreCluster` on real directories. test/daily/e2e/processes/lost-cluster.test.ts runs the command and the guide. */
import { randomBytes } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import {
  type ClusterKey,
  generateKey,
  type OpenOptions,
  openReadOnly,
  planClusterRestore,
  restore,
  restoreCluster,
  type Space as NamedSpace,
  type Store,
} from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { smallDisk } from '../../../support/storage/small-disk.ts';
import { allSettled, openCluster, openMember } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

type Space = NamedSpace | Store;

const key = generateKey();
/** A restore opens the store without the limits of tests. */
const limits = { slotCount: 1024 };
const newDir = (): string => join(temporaryDir(), 'restored');
const idOf = (store: Store): string => store.status().node;
const valuesOf = (space: Pick<Store, 'scan'>): unknown =>
  Object.fromEntries(Array.from(space.scan(), (item) => [item.key, item.value()]));
const filesIn = (dir: string): string[] =>
  readdirSync(dir)
    .sort()
    .map((name) => join(dir, name));

const member = (options: OpenOptions, others: readonly Store[] = []): Promise<Store> =>
  openMember({ key, limits, ...options }, others);

/** Takes a backup, and returns a copy of the directory, which later backups do not change. */
async function backedUp(store: Store, usb: string): Promise<string> {
  await store.backups.take();
  const copy = temporaryDir();
  cpSync(usb, copy, { recursive: true, filter: (path) => !path.endsWith('.part') });
  return copy;
}

/** A member that has set `hour` to 1, 2, … before each of its backups, and is gone. */
async function lostMember(hours: number, options: OpenOptions = {}): Promise<string> {
  const usb = temporaryDir();
  await using store = await member({ name: 'ann', backups: { dir: usb }, ...options });
  for (let hour = 1; hour < hours; hour++) {
    await store.register('hour').set(hour);
    await store.backups.take();
  }
  await store.register('hour').set(hours);
  return await backedUp(store, usb);
}

async function hourIn(dir: string): Promise<unknown> {
  await using store = await openReadOnly({ dir });
  return store.register('hour').get();
}

async function findingsOf(store: Store): Promise<unknown> {
  let last: unknown;
  for await (const { data } of store.inspect().verify()) last = data;
  return (last as { findings: unknown }).findings;
}

function corrupt(file: string): void {
  const bytes = readFileSync(file);
  bytes[bytes.length - 20] = (bytes[bytes.length - 20] as number) ^ 1;
  writeFileSync(file, bytes);
}

describe('the restored member', () => {
  test('starts by itself with the spaces, agreed keys and stocks of three members, and others join it', async () => {
    const usb = temporaryDir();
    const old = await openCluster(3, { key, limits, copies: 2, backups: { dir: usb } });
    const [ann] = old as [Store];
    await ann.agreement.init();
    await ann.agreed('leader').set('ann');
    await ann.stock('cup').add(9);
    const names = Array.from({ length: 8 }, (_, i) => `shop:${i}`);
    for (const name of names) {
      await using space = await ann.space(name);
      await space.with({ w: 'all', timeoutMs: 60_000 }).stock('jam').add(6);
    }
    await ann.spaces.delete(names.pop() as string);
    await ann.synced();
    for (const store of old) await store.backups.take();
    const oldIds = old.map(idOf);
    await Promise.all(old.map((store) => store.close()));

    const dir = newDir();
    const ofOne = filesIn(usb).filter((file) => file.includes(oldIds[0]?.slice(0, 8) as string));
    await expect(restoreCluster({ dir, from: ofOne, key })).rejects.toMatchObject({ code: 'BackupIncomplete' });
    const { plan, node, spaceCount } = await restoreCluster({ dir, from: [usb], key });
    expect(plan).toMatchObject({ isComplete: true, hasAgreement: true, key: 'matches', spaces: { copies: 2 } });
    expect([plan.chains.length, spaceCount]).toEqual([3, 7]);

    const dan = await member({ dir });
    expect(dan.isReady).toBe(true);
    expect(dan.status().members.filter(({ status }) => status !== 'removed')).toMatchObject([{ node }]);
    expect(dan.stock('cup').share).toBe(9);
    expect((await dan.agreed('leader').get())?.value).toBe('ann');
    await dan.agreed('leader').set('dan');
    expect((await dan.spaces.list()).names).toEqual(names);
    for (const name of names) {
      await using space = await dan.space(name);
      await space.with({ w: 'quorum' }).stock('jam').take(5);
    }
    expect(await findingsOf(dan)).toEqual([]);

    const all = [dan, await member({}, [dan]), await member({}, [dan])];
    await allSettled(all);
    await dan.agreement.setVoters(all.map(idOf));
    for (const name of names) {
      await using space = await (all[2] as Store).space(name);
      await space.synced();
      await space.stock('jam').take(1);
      expect(space.stock('jam').get()).toBe(0);
    }
  });

  test('has what a sync of two separated members would have left', async () => {
    const [usbs, dirs] = [0, 1].map(() => [temporaryDir(), temporaryDir()]) as [[string, string], [string, string]];
    const start = (i: 0 | 1, others: Store[] = []): Promise<Store> =>
      member({ dir: dirs[i], backups: { dir: usbs[i] }, alone: others.length === 0 }, others);
    const fill = async (space: Space, by: number, round: number): Promise<void> => {
      await space.batch(() => {
        for (let i = 0; i < 300; i++) {
          const choice = round === 0 ? 0 : Math.floor(i / 4 ** by) % 4;
          if (choice === 3) continue;
          if (choice === 2) for (const kind of 'rcs') space.key(`${kind}${i}`).delete();
          else {
            space.register(`r${i}`).set(`${by} ${round}`);
            space.counter(`c${i}`).add(1 + by + choice);
            space.set(`s${i}`).add(`${by} ${round}`);
          }
        }
      });
    };
    const fillBoth = async (store: Store, by: number, round: number): Promise<void> => {
      await using space = await store.space('team');
      for (const each of [store, space]) await fill(each, by, round);
    };
    const ann = await start(0);
    const bob = await start(1, [ann]);
    await bob.ready();
    await ann.spaces.enable();
    await allSettled([ann, bob]);
    await fillBoth(ann, 0, 0);
    await using team = await bob.space('team');
    await until(() => [bob, team].every((space) => space.counter('c299').get() === 1));
    await Promise.all([ann.close(), bob.close()]);
    const from: string[] = [];
    for (const i of [0, 1] as const) {
      await using store = await start(i);
      await fillBoth(store, i, 1);
      from.push(await backedUp(store, usbs[i]));
    }

    const dir = newDir();
    await restoreCluster({ dir, from, key });
    const merged = await member({ dir });
    const first = await start(0);
    await start(1, [first]);
    const [ownTeam, twinTeam] = [await merged.space('team'), await first.space('team')];
    await eventually(() => expect([first, twinTeam].map(valuesOf)).toEqual([merged, ownTeam].map(valuesOf)));
    // One has deleted and the other has added, one has deleted alone, and both have added.
    expect(['c2', 'c14', 'c0'].map((name) => ownTeam.counter(name).get())).toEqual([2, 0, 4]);
    expect(await findingsOf(merged)).toEqual([]);
  });
});

describe.each([
  [undefined, {}],
  ['shop', {}],
  [undefined, undefined],
])('stocks in the space %s, with the window %j', (name, recovery) => {
  const inSpace = async (store: Store): Promise<Space> => (name === undefined ? store : store.space(name));
  const sharesOf = async (space: Space): Promise<unknown> =>
    (await space.inspect().stock('cup'))?.shares.map(({ state, share, overdraft }) => [state, share, overdraft]).sort();

  /** The backup has 10 cups. `afterBackup` runs before the member is lost. Returns its successor, and a way to start the till. */
  async function lostShop(afterBackup: (ann: Space, till: Space) => Promise<unknown>) {
    const [usb, tillDir] = [temporaryDir(), temporaryDir()];
    const ann = await member({ backups: { dir: usb } });
    if (name !== undefined) await ann.spaces.enable();
    const token = await ann.issueToken({ user: 'till', write: [''], spaces: [{ name: 'shop', mode: 'write' }] });
    const startTill = async ({ address }: Store): Promise<Store> =>
      openStore({ dir: tillDir, role: 'leaf', token, join: [address as string] });
    const [shop, device] = [await inSpace(ann), await startTill(ann)];
    const till = await inSpace(device);
    await shop.stock('cup').add(10);
    await till.synced();
    const from = [await backedUp(ann, usb)];
    await afterBackup(shop, till);
    await eventually(() => expect(valuesOf(till)).toEqual(valuesOf(shop)));
    await till.synced();
    await device.close();
    await ann.close();
    const restored = async () => {
      const dir = newDir();
      await restoreCluster({ dir, from, key, recovery });
      const dan = await member({ dir });
      const returnDevice = async (): Promise<[Store, Space]> => {
        const back = await startTill(dan);
        const space = await inSpace(back);
        // A device reconnects after its return, and cannot be asked for its share meanwhile.
        if (recovery !== undefined) await until(() => dan.status().recovery?.returnedCount === 1);
        return [back, space];
      };
      return { dan, shop: await inSpace(dan), returnDevice, returnTill: async () => (await returnDevice())[1] };
    };
    return { ...(await restored()), restored };
  }

  test.runIf(recovery)(
    'after a second restore from the same backup, the member of the first holds nothing',
    async () => {
      const first = await lostShop(async (ann) => ann.stock('cup').take(2));
      const [device, till] = await first.returnDevice();
      await until(() => first.shop.stock('cup').share === 8);
      await first.shop.stock('cup').take(1);
      await until(() => till.stock('cup').get() === 7);
      await till.synced();
      for (const store of [device, first.dan]) await store.close();
      const { dan, shop, returnTill } = await first.restored();
      await returnTill();
      await eventually(async () => expect(await sharesOf(shop)).toEqual([['self', 7, 0]]));
      expect(dan.status().stock).toBeUndefined();
    },
  );

  test('what the old member had sold and given away is refunded, and is no overdraft', async () => {
    const { dan, shop, returnTill } = await lostShop(async (ann, till) => {
      await ann.stock('cup').take(2);
      await till.stock('cup').reserve(4);
      await till.stock('cup').take(1);
    });
    expect(shop.stock('cup').share).toBe(10);
    const till = await returnTill();
    await eventually(async () =>
      expect(await sharesOf(shop)).toEqual([
        ['reachable', 3, 0],
        ['self', 4, 0],
      ]),
    );
    expect(dan.status().stock).toBeUndefined();
    await till.synced();
    // The member reports a link before it is ready.
    await eventually(() => shop.stock('cup').take(7));
    await expect(shop.stock('cup').take(1)).rejects.toMatchObject({ code: 'SoldOut' });
    await until(() => till.stock('cup').get() === 0);
  });

  test('what the old member had added can be sold', async () => {
    const { shop, returnTill } = await lostShop(async (ann) => [
      await ann.stock('cup').add(5),
      await ann.stock('jam').add(2),
    ]);
    await returnTill();
    await eventually(() => expect([shop.stock('cup').share, shop.stock('jam').share]).toEqual([15, 2]));
    expect(await sharesOf(shop)).toEqual([['self', 15, 0]]);
  });

  test('items that were sold again before the till returned are reported as an overdraft', async () => {
    const { dan, shop, returnTill } = await lostShop(async (ann) => ann.stock('cup').take(3));
    await shop.stock('cup').take(9);
    await returnTill();
    await eventually(() => expect(dan.status().stock).toMatchObject({ overdrawn: 1, unpaid: 1 }));
    expect(await sharesOf(shop)).toEqual([['removed', 0, 2]]);
  });
});

describe('a member that starts empty beside the backups of its cluster', () => {
  const validate: OpenOptions['validate'] = ({ key: written }) => written !== 'price';

  /** The till holds a price that only the server may write. Resolves when the empty member has started. */
  async function emptyShop(options: OpenOptions) {
    const [usb, dir] = [temporaryDir(), temporaryDir()];
    const ann = await member({ name: 'ann', validate, backups: { dir: usb } });
    const token = await ann.issueToken({ user: 'till', write: [''] });
    const tillAt = ({ address }: Store): Promise<Store> =>
      openStore({ dir, role: 'leaf', token, join: [address as string] });
    for (let price = 20; price >= 3; price--) await ann.register('price').set(price);
    const till = await tillAt(ann);
    await till.register('sale').set(1);
    await till.synced();
    for (const store of [till, ann]) await store.close();
    return { usb, token, tillAt, empty: await member({ name: 'empty', ...options, backups: { dir: usb } }) };
  }

  test('lists their devices, and the restore then loses nothing', async () => {
    const { usb, tillAt, empty } = await emptyShop({ validate });
    const till = await tillAt(empty);
    await eventually(() => expect(empty.status().turnedAway).toMatchObject([{ user: 'till' }]));
    expect([valuesOf(empty), valuesOf(till)]).toEqual([{ sale: 1 }, { price: 3, sale: 1 }]);
    await empty.backups.take();
    for (const store of [till, empty]) await store.close();

    const dir = newDir();
    const { plan } = await restoreCluster({ dir, from: [usb], key, recovery: {} });
    expect(plan.chains.map(({ name }) => name).toSorted()).toEqual(['ann', 'empty']);
    const dan = await openStore({ dir, key, validate, listen: { port: 0 } });
    const back = await tillAt(dan);
    await until(() => dan.status().recovery?.returnedCount === 1);
    await back.synced();
    for (const store of [dan, back]) expect(valuesOf(store)).toEqual({ price: 3, sale: 1 });
  });

  test('serves new devices and old ones, which keep what the rules refuse', async () => {
    const { token, tillAt, empty } = await emptyShop({ validate });
    const tablet = await openStore({ storage: 'memory', role: 'leaf', token, join: [empty.address as string] });
    await tablet.register('new').set(1);
    await until(() => empty.register('new').get() === 1);
    const till = await tillAt(empty);
    await eventually(() => expect(valuesOf(tablet)).toEqual({ new: 1, sale: 1 }));
    await eventually(() => expect(valuesOf(till)).toEqual({ new: 1, price: 3, sale: 1 }));
  });

  test('and the restored member serves those new devices', async () => {
    const { usb, token, empty } = await emptyShop({ validate });
    const [dir, tabletDir] = [newDir(), temporaryDir()];
    const tabletAt = ({ address }: Store): Promise<Store> =>
      openStore({ dir: tabletDir, role: 'leaf', token, join: [address as string] });
    const first = await tabletAt(empty);
    await first.synced();
    for (const store of [first, empty]) await store.close();
    await restoreCluster({ dir, from: [usb], key });
    const tablet = await tabletAt(await member({ dir, validate, backups: { dir: usb } }));
    await until(() => tablet.register('price').get() === 3);
  });

  test('is refilled by them if it has no rules', async () => {
    const { tillAt, empty } = await emptyShop({});
    await tillAt(empty);
    await eventually(() => expect(valuesOf(empty)).toEqual({ price: 3, sale: 1 }));
  });
});

describe('old members', () => {
  test('one that joined after the backup needs no removal, and its share can be reclaimed', async () => {
    const [usb, tillDir, dir] = [temporaryDir(), temporaryDir(), newDir()];
    const ann = await member({ backups: { dir: usb } });
    const token = await ann.createToken({ name: 'till', mode: 'write' });
    const tillAt = ({ address }: Store): Promise<Store> =>
      openStore({ dir: tillDir, role: 'leaf', token, join: [address as string] });
    await ann.stock('cup').add(10);
    const from = [await backedUp(ann, usb)];
    const bob = await member({}, [ann]);
    await until(() => bob.stock('cup').share === 5);
    await bob.stock('cup').take(1);
    const [till, bobId] = [await tillAt(ann), idOf(bob)];
    await until(() => till.stock('cup').get() === 9);
    await till.synced();
    for (const store of [till, bob, ann]) await store.close();

    await restoreCluster({ dir, from, key, recovery: {} });
    const dan = await member({ dir });
    await (await tillAt(dan)).synced();
    await eventually(() => expect([dan.stock('cup').get(), dan.stock('cup').share]).toEqual([9, 5]));
    await dan.with({ w: 'all' }).register('x').set(1);
    await dan.reclaimStock(bobId);
    await dan.stock('cup').take(9);
  });

  test('another member takes over their late shares after the restored one has left', async () => {
    const [usb, old, dir] = [temporaryDir(), temporaryDir(), newDir()];
    const ann = await member({ dir: old, backups: { dir: usb } });
    await ann.stock('cup').add(10);
    const from = [await backedUp(ann, usb)];
    await ann.stock('cup').add(4);
    const token = await ann.createToken({ name: 'till', mode: 'write' });
    const options = { dir: temporaryDir(), role: 'leaf', token } as const;
    const till = await openStore({ ...options, join: [ann.address as string] });
    await till.synced();
    for (const store of [till, ann]) await store.close();
    await restoreCluster({ dir, from, key, recovery: {} });
    const dan = await member({ dir });
    const eva = await member({}, [dan]);
    await until(() => eva.stock('cup').share === 5);
    await dan.leave();
    await openStore({ ...options, join: [eva.address as string] });
    await eventually(() => expect(eva.stock('cup').share).toBe(14));
  });

  test.for([key, undefined])('the restore is refused while one answers, but not for a stranger', async (own) => {
    const usb = temporaryDir();
    const ann = await member({ key: own, name: 'ann', backups: { dir: usb } });
    const options = { dir: newDir(), from: [await backedUp(ann, usb)], key: own };
    await expect(restoreCluster(options)).rejects.toMatchObject({ code: 'MemberAlive', facts: { name: 'ann' } });
    expect(existsSync(options.dir)).toBe(false);
    const listen = { port: ann.port as number };
    await ann.close();
    await member({ key: own && generateKey(), listen });
    await restoreCluster(options);
  });

  test('one that is switched on after the plan was made still stops it', async () => {
    const [usb, old] = [temporaryDir(), temporaryDir()];
    const ann = await member({ dir: old, backups: { dir: usb } });
    const options = { dir: newDir(), from: [await backedUp(ann, usb)], key };
    const listen = { port: ann.port as number };
    await ann.close();
    const plan = await planClusterRestore(options);
    await member({ dir: old, listen });
    await expect(restoreCluster({ ...options, plan })).rejects.toMatchObject({ code: 'MemberAlive' });
    expect(existsSync(options.dir)).toBe(false);
  });

  test('one that returns is refused, and brings its newer writes and sales when it rejoins', async () => {
    const [usb, old, dir] = [temporaryDir(), temporaryDir(), newDir()];
    const ann = await member({ dir: old, backups: { dir: usb } });
    await ann.spaces.enable();
    await ann.agreement.init();
    await ann.batch(() => [ann.stock('cup').add(10), ann.register('gone').set(1)]);
    const from = [await backedUp(ann, usb)];
    await ann.batch(() => [ann.stock('cup').take(3), ann.register('late').set(1)]);
    await (await ann.space('team')).register('late').set(2);
    await ann.close();
    await restoreCluster({ dir, from, key });
    const dan = await member({ dir });
    await dan.key('gone').delete();

    const refused = await member({ dir: old }, [dan]);
    await until(() => refused.status().isRemoved);
    await refused.close();
    expect(dan.register('late').get()).toBeUndefined();

    const back = await member({ dir: old, rejoin: true }, [dan]);
    const team = await dan.space('team');
    await until(() => dan.register('late').get() === 1 && team.register('late').get() === 2);
    await until(() => back.register('gone').get() === undefined);
    await eventually(() => expect(dan.stock('cup').share + back.stock('cup').share).toBe(7));
    expect([dan.stock('cup').get(), dan.status().stock]).toEqual([7, undefined]);
    await eventually(() => back.agreed('x').set(1));
  });

  test('the backups of one that an earlier restore has replaced are left out', async () => {
    const usb = await lostMember(3);
    const [first, second] = [newDir(), newDir()];
    // The operator goes back to the state before the last hour.
    const last = filesIn(usb).length - 1;
    await restoreCluster({ dir: first, from: filesIn(usb).slice(0, last), key });
    const hour = await hourIn(first);
    await using dan = await member({ dir: first, backups: { dir: usb } });
    await dan.backups.take();
    await dan.close();
    const { plan } = await restoreCluster({ dir: second, from: [usb], key });
    expect([plan.leftOut.map(({ name }) => name), await hourIn(second)]).toEqual([['ann'], hour]);
    expect(hour).toBeLessThan(3);
  });

  test('a plain restore does not take the newer backup of a replaced one', async () => {
    const [usb, old, first] = [temporaryDir(), temporaryDir(), newDir()];
    const backUp = async (dir: string, hour: number): Promise<void> => {
      await using store = await member({ dir, backups: { dir: usb } });
      await store.register('hour').set(hour);
    };
    await backUp(old, 1);
    await restoreCluster({ dir: first, from: [usb], key });
    await backUp(first, 2);
    await backUp(old, 3);
    await expect(restore({ dir: newDir(), files: [usb] })).rejects.toThrow('lists its member as removed');
  });
});

test('a window that was open in the backup is closed, unless the operator opens a new one', async () => {
  const usb = temporaryDir();
  const ann = await member({ backups: { dir: usb } });
  await ann.recovery.open();
  const from = [await backedUp(ann, usb)];
  await ann.close();
  const windowAfter = async (recovery?: { users: string[] }): Promise<unknown> => {
    const dir = newDir();
    await restoreCluster({ dir, from, key, recovery });
    await using dan = await member({ dir });
    return dan.status().recovery;
  };
  expect(await windowAfter()).toBeUndefined();
  expect(await windowAfter({ users: ['eva'] })).toMatchObject({ isOpen: true, users: ['eva'] });
});

describe('a failure changes nothing', () => {
  test('a wrong or missing key', async () => {
    const options = { dir: newDir(), from: [await lostMember(1)] };
    const codeWith = (other: ClusterKey | undefined): Promise<unknown> =>
      restoreCluster({ ...options, key: other }).catch(({ code }) => code);
    expect([await codeWith(generateKey()), await codeWith(undefined)]).toEqual(['WrongKey', 'KeyMissing']);
    expect(existsSync(options.dir)).toBe(false);
    const { plan } = await restoreCluster({ ...options, key: generateKey(), skipsKeyCheck: true });
    expect(plan.key).toBe('unchecked');
  });

  test('a wrong key for a backup whose header names no key', async () => {
    const [old, file] = [temporaryDir(), join(temporaryDir(), 'monday.backup')];
    const ann = await member({ dir: old });
    await ann.createToken({ name: 'till', mode: 'write' });
    await ann.close();
    await using readOnly = await openReadOnly({ dir: old });
    const chunks: Uint8Array[] = [];
    for await (const chunk of readOnly.backup()) chunks.push(chunk);
    writeFileSync(file, Buffer.concat(chunks));
    const options = { dir: newDir(), from: [file] };
    await expect(planClusterRestore({ ...options, key: generateKey() })).rejects.toMatchObject({ code: 'WrongKey' });
    expect((await planClusterRestore({ ...options, key })).key).toBe('matches');
  });

  test.for([
    ['corrupt', corrupt],
    ['truncated', (file: string) => writeFileSync(file, readFileSync(file).subarray(0, 100))],
    ['missing', rmSync],
  ] as const)('a %s file in the newest chain, unless the older state is accepted', async ([, damage]) => {
    const usb = await lostMember(4);
    const options = { dir: newDir(), from: [usb], key };
    const files = filesIn(usb);
    damage(files.at(-2) as string);
    await expect(restoreCluster(options)).rejects.toMatchObject({ code: 'BackupIncomplete' });
    const facts = { files: files.slice(0, -2) };
    await expect(restore({ dir: options.dir, files: [usb] })).rejects.toMatchObject({ code: 'BackupBroken', facts });
    expect(existsSync(options.dir)).toBe(false);
    const { plan } = await restoreCluster({ ...options, allowsIncomplete: true });
    expect([plan.isComplete, plan.chains[0]?.files, await hourIn(options.dir)]).toEqual([false, facts.files, 2]);
  });

  test('no good chain, no backup, or backups of two clusters', async () => {
    const [usb, other] = [await lostMember(2), await lostMember(1, { key: generateKey() })];
    const codeOf = (...from: string[]): Promise<unknown> =>
      restoreCluster({ dir: newDir(), from, key, allowsIncomplete: true }).catch(({ code }) => code);
    expect(await codeOf(usb, other)).toBe('BackupForeign');
    expect(await codeOf(temporaryDir())).toBe('BackupForeign');
    expect(await codeOf(join(usb, 'absent'))).toBe('FileUnreadable');
    corrupt(filesIn(usb)[0] as string);
    expect(await codeOf(usb)).toBe('BackupBroken');
  });

  test('a full disk, whose root is the target', async (context) => {
    const [disk, usb] = [smallDisk(context), temporaryDir()];
    const ann = await member({ backups: { dir: usb } });
    for (let i = 0; i < 10; i++) await ann.register(`big${i}`).set(randomBytes(500_000));
    const options = { dir: disk.root, from: [await backedUp(ann, usb)], key };
    await ann.close();
    const filler = join(disk.root, 'lost+found', 'filler');
    mkdirSync(join(disk.root, 'lost+found'));
    for (const freeBytes of [0, 2e6, 5.5e6]) {
      writeFileSync(filler, new Uint8Array(32 * 2 ** 20 - freeBytes));
      await expect(restoreCluster(options)).rejects.toMatchObject({ code: 'StorageFull', facts: { dir: disk.root } });
      expect(readdirSync(disk.root)).toEqual(['lost+found']);
    }
    rmSync(filler);
    await restoreCluster(options);
    expect([...(await member({ dir: disk.root })).keys()]).toHaveLength(10);
  });

  test('an abort, a directory in use, and what a kill has left', async () => {
    const options = { dir: temporaryDir(), from: [await lostMember(2)], key };
    for (const step of ['verifying', 'restoring', 'taking over']) {
      const abort = new AbortController();
      const onProgress = (progress: { step: string }): void => void (progress.step === step && abort.abort(step));
      await expect(restoreCluster({ ...options, onProgress, signal: abort.signal })).rejects.toBe(step);
      expect(readdirSync(options.dir)).toEqual([]);
    }
    // It was killed while it moved its files into place.
    mkdirSync(join(options.dir, '.restoring/finished'), { recursive: true });
    for (const name of ['.restoring/finished/data.mdb', '.restoring/files', 'cluster.key'])
      writeFileSync(join(options.dir, name), 'cluster.key');
    await expect(member({ dir: options.dir })).rejects.toMatchObject({ code: 'StorageTorn' });
    await restoreCluster(options);
    expect(readFileSync(join(options.dir, 'cluster.key'), 'utf8').trim()).toBe(key.text());
    await expect(restoreCluster(options)).rejects.toMatchObject({ code: 'DirectoryInUse' });
    expect(await hourIn(options.dir)).toBe(2);
  });
});

test('a plain restore takes the newest chain of a directory or of all its files, also into the root of a disk', async () => {
  const usb = await lostMember(30);
  for (const files of [[usb], filesIn(usb)]) {
    const dir = temporaryDir();
    mkdirSync(join(dir, 'lost+found'));
    await restore({ dir, files });
    expect(await hourIn(dir)).toBe(30);
  }
});
