/** Defaults and restored values beside concurrent edits, on real leaves and a member. */
import { describe, expect, test } from 'vitest';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { Client } from '../../../../src/api/client/index.ts';
import { refusedWrites } from '../../../../src/app/accounts/index.ts';
import { collection, counter, defineCollection, field, rowRules, set } from '../../../../src/app/collections/index.ts';
import { generateKey, issueToken, type Store } from '../../../../src/index.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, QUICK } from '../../../support/stores.ts';

afterEachTidy();

const key = generateKey();
const fields = { text: '', mood: 0, due: field<number | undefined>(undefined), votes: counter(), tags: set<string>() };
const days = defineCollection('days', fields, { isOrdered: true });
const rowsOf = (store: Store) => collection(store, days);

/** Cutting the proxy takes Bob offline. */
async function setUp(hasRules: boolean) {
  const lock = { isOn: false };
  const allow = (): boolean => !lock.isOn;
  const validate = hasRules
    ? rowRules(days, {
        insert: allow,
        update: ({ before, after }) => allow() && (after.tags.includes('fixed') || !before.tags.includes('fixed')),
        delete: allow,
      })
    : undefined;
  const { member, proxy } = await openProxied({ key, pace: QUICK, ...(validate && { validate }) });
  const as = (user: string) => ({ token: issueToken(key, { user, write: [''] }) });
  const [ann, bob] = [await openLeaf(`ws://127.0.0.1:${member.port}`, as('ann')), await openLeaf(proxy.url, as('bob'))];
  const settle = async (): Promise<void> => {
    proxy.mend();
    for (const store of [ann, bob, ann, bob]) await store.synced();
    for (const store of [ann, bob])
      await expect.poll(() => rowsOf(store).query().get()).toEqual(rowsOf(member).query().get());
  };
  const expectRow = async (row: object): Promise<void> => {
    await settle();
    for (const store of [member, ann, bob])
      await expect.poll(() => ({ due: undefined, ...rowsOf(store).get('a') })).toMatchObject(row);
  };
  const remote = collection(new Client(`http://127.0.0.1:${member.port}`, as('ann')), days);
  return { member, ann, bob, remote, proxy, lock, settle, expectRow };
}

async function deleteAndRestore(store: Store): Promise<void> {
  await rowsOf(store).delete('a');
  await rowsOf(store).restore('a');
}

describe.each([false, true])('with rules: %s', (hasRules) => {
  test.each(['a leaf', 'HTTP'])('the defaults of a later insert by %s lose, and are no conflicts', async (how) => {
    const { member, ann, bob, remote, proxy, settle, expectRow } = await setUp(hasRules);
    await rowsOf(ann).insert({ id: 'b' });
    await settle();
    proxy.cut();
    await rowsOf(bob).insert({ id: 'a', text: 'diary', votes: 2, tags: ['x'] }, { after: null });
    await (how === 'HTTP' ? remote : rowsOf(ann)).insert({ id: 'a', mood: 4 });
    await expectRow({ text: 'diary', mood: 4, votes: 2, tags: ['x'] });
    expect(member.map('days/a').field('text').register().conflicts()).toEqual(['diary']);
    expect((await remote.query()).map(({ id }) => id)).toEqual(['a', 'b']);
  });

  test('offline edits and removals survive a delete and restore', async () => {
    const { ann, bob, proxy, settle, expectRow } = await setUp(hasRules);
    await rowsOf(ann).insert({ id: 'a', text: 'old', due: 1, votes: 5, tags: ['x', 'y'] });
    await settle();
    proxy.cut();
    await rowsOf(bob).update('a', { text: 'new', due: undefined, votes: { add: 1 }, tags: { remove: ['x'] } });
    await deleteAndRestore(ann);
    await ann.synced();
    await expectRow({ text: 'new', due: undefined, votes: 6, tags: ['y'] });
  });

  test('the offline removal of a conflict applies to all its restored values', async () => {
    const { ann, bob, proxy, settle, expectRow } = await setUp(hasRules);
    await rowsOf(ann).insert({ id: 'a', due: 1 });
    await settle();
    proxy.cut();
    await rowsOf(bob).update('a', { due: 2 });
    await rowsOf(ann).update('a', { due: 3 });
    await settle();
    for (const store of [ann, bob]) await expect.poll(() => rowsOf(store).conflicts('a').get().due).toHaveLength(2);
    proxy.cut();
    await rowsOf(bob).update('a', { due: undefined });
    const history = undoHistory(ann);
    await rowsOf(ann).delete('a');
    await history.undo();
    await ann.synced();
    await expectRow({ due: undefined });
  });

  test('two restores count once, also after a refused delete', async () => {
    const { ann, bob, proxy, lock, settle, expectRow } = await setUp(hasRules);
    const row = { id: 'a', text: 'old', votes: 5, tags: ['x'] };
    await rowsOf(ann).insert(row);
    await settle();
    proxy.cut();
    for (const store of [ann, bob]) await deleteAndRestore(store);
    await expectRow(row);
    lock.isOn = true;
    if (hasRules) await rowsOf(ann).delete('a');
    await expectRow(row);
  });
});

test('a refused insert stores nothing, and lists as unsaved only what was entered', async () => {
  const { member, ann, lock, settle } = await setUp(true);
  lock.isOn = true;
  await rowsOf(ann).insert({ id: 'a', mood: 4 });
  await settle();
  expect([...member.keys()]).toEqual([]);
  await expect
    .poll(() =>
      refusedWrites(ann)
        .get()
        .flatMap(({ fields }) => fields)
        .sort(),
    )
    .toEqual(['id', 'mood']);
});

test('a rule is asked about the removal of a value that has been restored meanwhile', async () => {
  const { ann, bob, proxy, settle, expectRow } = await setUp(true);
  await rowsOf(ann).insert({ id: 'a', text: 'old', tags: ['fixed'] });
  await settle();
  proxy.cut();
  await rowsOf(bob).update('a', { tags: { remove: ['fixed'] } });
  await deleteAndRestore(ann);
  await ann.synced();
  await expectRow({ tags: ['fixed'] });
  expect(refusedWrites(bob).get()).not.toEqual([]);
});
