/** Refused work is listed as unsaved whole, once per action, and before the store says that it is saved. */
import { expect, test } from 'vitest';
import { endOfPrefix } from '../../../../crdts/encoding/path.ts';
import { liveEntries } from '../../../../crdts/records/record.ts';
import { describeWithheld, refusedActions, refusedWrites, withheldWrites } from '../../../../src/app/accounts/index.ts';
import { issueToken } from '../../../../src/platform/auth/issuer.ts';
import { NOTICES } from '../../../../src/core/cluster/notices.ts';
import { collection, counter, defineCollection, set, storedAs } from '../../../../src/app/collections/index.ts';
import { generateKey, type OpenOptions, type Rule, type Store } from '../../../../src/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { startDeadEnd, startValve } from '../../../support/network/valve.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, later, openStore, temporaryDir, until } from '../../../support/stores.ts';

afterEachTidy();

const todos = defineCollection(
  'todos',
  { title: storedAs('name', ''), votes: counter(), tags: set<string>() },
  { isOrdered: true },
);

const openMember = async (validate: Rule): Promise<Store> =>
  openStore({ storage: 'memory', listen: { port: 0 }, addresses: [await startDeadEnd()], validate });

async function openLeaf(url: string | null, options: OpenOptions = { storage: 'memory' }): Promise<Store> {
  const leaf = await openStore({ role: 'leaf', join: [url as string], ...options });
  await leaf.synced();
  return leaf;
}

const noticeCount = (store: Store): number =>
  [...hostOf(store).scan(NOTICES, endOfPrefix(NOTICES))].filter(([, entries]) => liveEntries(entries, 0).length > 0)
    .length;

test.each([undefined, 'team:7'])('each action is one item in the terms of the schema, in space %s', async (space) => {
  const key = generateKey();
  let isLocked = false;
  const [member] = (await openCluster(1, { key, validate: () => !isLocked || 'Locked.' })) as [Store];
  const token = issueToken(key, { user: 'ann', write: [''], spaces: [{ prefix: 'team:', mode: 'write' }] });
  const leaf = await openLeaf(member.address, { storage: 'memory', token, space });
  const rows = collection(leaf, todos.under('ann/'));
  for (const id of 'abc') void rows.insert({ id, title: id, votes: 1, tags: ['old'] });
  await leaf.synced();
  isLocked = true;
  const actions = [
    () => rows.insert({ id: 'd', title: 'Tea', votes: 2, tags: ['x'] }),
    () => rows.update('a', { votes: { add: 3 }, tags: { add: ['new'], remove: ['old'] } }),
    () => rows.move('a', { after: 'c' }),
    () =>
      leaf.batch(() => {
        void rows.delete('b');
        void leaf.counter('total').add(-1);
      }),
  ];
  for (const action of actions) {
    await action();
    await leaf.synced();
  }
  const row = { collection: 'todos', prefix: 'ann/' };
  const items = refusedActions(leaf, [todos]).get();
  expect(items.map(({ rows, writes }) => [...rows, ...writes])).toEqual([
    [{ ...row, id: 'd', kind: 'insert', values: { title: 'Tea', votes: 2, tags: ['x'] } }],
    [{ ...row, id: 'a', kind: 'update', values: { votes: { add: 3 }, tags: { add: ['new'], remove: ['old'] } } }],
    [{ ...row, id: 'a', kind: 'move', values: {} }],
    [
      { ...row, id: 'b', kind: 'delete', values: {} },
      { key: 'total', fields: [], type: 'counter', value: -1 },
    ],
  ]);
  for (const item of items) expect(item).toMatchObject({ reason: 'Locked.', batchCount: 1, missingCount: 0 });
  expect(refusedActions(leaf, [todos]).get()).toBe(items);

  await refusedActions(leaf, [todos]).dismiss(items[0]?.id as string);
  expect(refusedActions(leaf, [todos]).get()).toEqual(items.slice(1));
  expect(
    refusedWrites(leaf)
      .get()
      .some(({ key }) => key === 'ann/todos/d'),
  ).toBe(false);
});

test('a refused addition after a reset is not summed with the refused additions before it', async () => {
  let isLocked = false;
  const member = await openMember(() => !isLocked || 'Locked.');
  const leaf = await openLeaf(member.address);
  const count = leaf.counter('n');
  await count.add(10);
  await leaf.synced();
  isLocked = true;
  const resetAndAdd = () => leaf.batch(() => void [count.reset(), count.add(1)]);
  for (const action of [() => count.add(1), () => count.add(2), resetAndAdd]) {
    await action();
    await leaf.synced();
  }
  const items = refusedActions(leaf, []).get();
  expect(items.flatMap(({ writes }) => writes.map(({ value }) => value))).toEqual([3, 1]);
});

test('successive refusals of the same fields are one item, and every refused dot stays known', async () => {
  let isLocked = false;
  const member = await openMember(() => !isLocked || 'Locked.');
  const leaf = await openLeaf(member.address);
  const rows = collection(leaf, todos);
  await rows.insert({ id: 'a' });
  await leaf.synced();
  isLocked = true;
  const patches = [{ title: 'T' }, { title: 'Te' }, { title: 'Tea' }, { votes: { add: 1 } }, { votes: { add: 2 } }];
  const dots = [];
  for (const patch of patches) {
    dots.push(...leaf.batch(() => void rows.update('a', patch)).dots);
    await leaf.synced();
  }
  const list = refusedActions(leaf, [todos]);
  expect(list.get()).toMatchObject([
    { batchCount: 3, rows: [{ values: { title: 'Tea' } }] },
    { batchCount: 2, rows: [{ values: { votes: { add: 3 } } }] },
  ]);
  await Promise.all(list.get().map(({ id }) => list.dismiss(id)));
  expect(refusedWrites(leaf).get()).toEqual([]);
  expect(dots.filter(({ actor, n }) => !hostOf(leaf).shared.refusals.dots.has(actor, n))).toEqual([]);
});

test('more refusals than members hold, a wide batch and the largest value all come back, and survive a restart', async () => {
  let mostHeld = 0;
  // Sampled at each validation result. The leaf's status events may all fall where the member holds no notice.
  const member: Store = await openMember(() => {
    mostHeld = Math.max(mostHeld, noticeCount(member));
    return 'No.';
  });
  const dir = temporaryDir();
  const large = 'x'.repeat(2 ** 20 - 2);
  const offline = await openStore({ dir, role: 'leaf' });
  for (let n = 0; n < 700; n++) void offline.register(`one/${n}`).set(n);
  void offline.batch(() => {
    for (let n = 0; n < 50; n++) void offline.register(`wide/${n}`).set(n);
  });
  void offline.register('large').set(large);
  await offline.close();

  const leaf = await openStore({ dir, role: 'leaf', join: [member.address as string] });
  await leaf.synced();
  const items = refusedActions(leaf).get();
  expect(items.slice(0, 700).map(({ writes }) => writes[0]?.value)).toEqual([...Array(700).keys()]);
  expect(items.slice(700).map(({ writes }) => writes.length)).toEqual([50, 1]);
  expect(items.at(-1)?.writes[0]?.value === large).toBe(true);
  expect(mostHeld).toBeGreaterThan(0);
  expect(mostHeld).toBeLessThan(520);

  await refusedActions(leaf).dismiss(items[0]?.id as string);
  await until(() => noticeCount(member) === 0);
  await leaf.close();
  const again = await openLeaf(member.address, { dir });
  expect(
    refusedActions(again)
      .get()
      .map(({ id }) => id),
  ).toEqual(items.slice(1).map(({ id }) => id));
  const shown = refusedActions(again);
  let length = -1;
  later(shown.subscribe((list) => (length = list.length)));
  await expect(again.destroy()).rejects.toMatchObject({ code: 'WritesUnsent' });
  await again.destroy({ isForced: true });
  expect([shown.get(), length]).toEqual([[], 0]);
  expect(refusedActions(await openStore({ dir, role: 'leaf' })).get()).toEqual([]);
}, 60_000);

test('a write is not saved while its notice is on its way, also after a restart', async () => {
  const member = await openMember(({ newValue }) => newValue !== 'bad');
  const [valve, dir] = [await startValve(member), temporaryDir()];
  let leaf = await openLeaf(valve.url, { dir });
  await leaf.register('a').set('good');
  await leaf.synced();
  let isAnnounced = false;
  valve.holdFrom((message) => (isAnnounced ||= message?.type === 'refusal') && message?.type === 'records');
  const write = await leaf.register('a').set('bad');
  const seen: number[] = [];
  leaf.synced().then(
    () => seen.push(refusedWrites(leaf).get().length),
    () => {},
  );
  // The member has acknowledged the write.
  await until(() => valve.isHolding && leaf.status().links[0]?.eventsToSend === 0);
  await expect(write.replicated({ copies: 1, timeoutMs: 1 })).rejects.toMatchObject({ code: 'QuorumNotReached' });
  expect([leaf.status().leaf?.onlyHere, leaf.status().sync, seen]).toEqual([1, 'catching up', []]);
  await expect(leaf.destroy()).rejects.toMatchObject({ code: 'WritesUnsent' });
  await leaf.close();

  valve.open();
  valve.holdFrom((message) => message?.type === 'records');
  leaf = await openStore({ dir, role: 'leaf', join: [valve.url] });
  await until(() => valve.isHolding && leaf.isReady);
  expect(leaf.status().leaf?.onlyHere).toBe(1);
  let told = 0;
  later(refusedWrites(leaf).subscribe(({ length }) => (told = length)));
  valve.open();
  await leaf.synced();
  expect([told, leaf.register('a').get()]).toEqual([1, 'good']);
  await until(() => leaf.status().leaf?.onlyHere === 0);
});

test('withheld writes are described as rows too', async () => {
  const [key, dir] = [generateKey(), temporaryDir()];
  const tokenFor = (prefix: string): string => issueToken(key, { user: 'ann', write: [prefix] });
  const before = await openStore({ dir, role: 'leaf', token: tokenFor('team/') });
  await collection(before, todos.under('team/')).insert({ id: 'a', title: 'Tea', votes: 2, tags: ['x'] });
  await before.close();
  const after = await openStore({ dir, role: 'leaf', token: tokenFor('ann/') });
  expect(describeWithheld(withheldWrites(after).get(), [todos])).toEqual({
    rows: [
      {
        collection: 'todos',
        prefix: 'team/',
        id: 'a',
        kind: 'insert',
        values: { title: 'Tea', votes: 2, tags: ['x'] },
      },
    ],
    documents: [],
    files: [],
    writes: [],
  });
});

test('a leaf of three members lists each refusal once, and all of them drop its notices', async () => {
  const members = await openCluster(3, { validate: () => 'No.' });
  const leaf = await openStore({
    storage: 'memory',
    role: 'leaf',
    join: members.map(({ address }) => address as string),
  });
  await leaf.synced();
  for (let n = 1; n <= 5; n++) {
    await leaf.counter('votes').add(1);
    await until(() => leaf.status().leaf?.onlyHere === 0);
    expect(refusedActions(leaf).get()).toMatchObject([{ batchCount: n, writes: [{ key: 'votes', value: n }] }]);
  }
  await until(() => members.every((member) => noticeCount(member) === 0));
});
