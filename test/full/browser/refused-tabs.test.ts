/** Refused writes in the tabs of a page, over an IndexedDB in memory. */
import 'fake-indexeddb/auto';
import { describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { z } from 'zod';
import { refusedWrites } from '../../../src/app/accounts/index.ts';
import { collection, counter, defineCollection, ref, set } from '../../../src/app/collections/index.ts';
import { undoHistory } from '../../../src/app/live/index.ts';
import { open } from '../../../src/browser/index.ts';
import type { Store } from '../../../src/index.ts';
import { fakeLocalStorage } from '../../support/browser/local-storage.ts';
import { afterEachTidy, later, openStore, until } from '../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

test.each([0, 1])('all tabs revert and list a refused batch of tab %i, which can dismiss it', async (index) => {
  const member = await openStore({
    storage: 'memory',
    listen: { port: 0 },
    validate: ({ key }) => key !== 'b' || 'Not b.',
  });
  const options = { name: `refused tabs ${index}`, join: [member.address as string] };
  const tabs = [await open(options), await open(options)];
  for (const tab of tabs) later(() => tab.close());
  const lengths = [0, 0];
  for (const [at, tab] of tabs.entries()) later(refusedWrites(tab).subscribe(({ length }) => (lengths[at] = length)));
  const tab = tabs[index] as Store;
  await tab.batch(() => {
    for (const key of 'ab') void tab.register(key).set(key);
  });
  await until(() => lengths.every((length) => length === 2) && tabs.every((each) => [...each.keys()].length === 0));
  const [first, second] = refusedWrites(tab).get();
  expect(first).toMatchObject({ key: 'a', value: 'a', reason: 'Not b.', batchSize: 2 });
  await refusedWrites(tab).dismiss(first?.id as string);
  await until(() => lengths.every((length) => length === 1));
  for (const each of tabs) expect(refusedWrites(each).get()).toEqual([second]);
  expect([...member.keys()]).toEqual([]);
});

const tasks = defineCollection('tasks', { title: '' });
const comments = defineCollection('comments', {
  task: ref(tasks, { onDelete: 'cascade' }),
  likes: counter(),
  tags: set(z.string()),
});

const twice = (remove: (store: Store) => unknown) => [remove, remove] as const;
const removeComment = (store: Store) => collection(store, comments).delete('c');
/** What the leader and the follower remove. */
const REMOVALS = {
  register: twice((store) => store.register('r').delete()),
  counter: twice((store) => store.counter('n').reset()),
  element: twice((store) => store.set('s').remove('x')),
  row: twice(removeComment),
  cascade: [removeComment, (store: Store) => collection(store, tasks).delete('t')],
} as const;

const fill = (store: Store) =>
  store.batch(() => {
    store.register('r').set(1);
    store.counter('n').add(2);
    store.set('s').add('x');
    collection(store, tasks).insert({ id: 't' });
    collection(store, comments).insert({ id: 'c', task: 't', likes: 3, tags: ['x'] });
  });
/** An undo marks its rows as edited and restored. */
const contentsOf = (store: Store) =>
  Array.from(store.scan(), ({ key, type, value }) => [
    key,
    type === 'map' ? { ...(value() as object), '~edited': undefined, '~trashed': undefined } : value(),
  ]);

async function openTabs(name: string) {
  const validate = ({ key }: { key: string }) => !key.startsWith('spam') || 'No spam.';
  const member = await openStore({ storage: 'memory', listen: { port: 0 }, validate });
  const options = { name, join: [member.address as string] };
  const tabs = [await open(options), await open(options)] as Store[];
  for (const tab of tabs) later(() => tab.close());
  return { member, tabs };
}

describe.each(Object.entries(REMOVALS))('two tabs remove one %s at once', (name, removals) => {
  const cases = ['member', 'page'].flatMap((writer) =>
    ['', '0', '1', '01'].map((refused) => [writer, refused] as const),
  );
  test.each(cases)('each accepted removal counts (written by the %s, refused tabs: "%s")', async (writer, refused) => {
    const { member, tabs } = await openTabs(`removals ${name} ${writer} ${refused}`);
    const expected = await openStore({ storage: 'memory' });
    const settled = async () => {
      for (const tab of tabs) await tab.synced();
      await vi.waitFor(() => {
        for (const store of [member, ...tabs]) expect(contentsOf(store)).toEqual(contentsOf(expected));
      }, 20_000);
    };
    await Promise.all([fill(expected), fill(writer === 'member' ? member : tabs[0]!)]);
    await settled();

    const history = undoHistory(tabs[1]!);
    const writes = tabs.map((tab, at) =>
      tab.batch(() => {
        removals[at]!(tab);
        if (refused.includes(String(at))) tab.register(`spam ${at}`).set(true);
        else removals[at]!(expected);
      }),
    );
    await Promise.all(writes);
    await settled();

    if (refused.includes('1')) return;
    // Another writer's reset overrides this one, as on two devices.
    if (name === 'counter') return expect(history.undo()?.skipped).toEqual(['n']);
    await history.undo();
    // The other tab has deleted the comment by itself, so it does not return with its task.
    if (name === 'cascade' && refused === '') {
      await tabs[1]!.synced();
      expect(collection(member, comments).get('c')).toBeUndefined();
      await collection(tabs[1]!, comments).restore('c');
    }
    for (const key of [...expected.keys()]) await expected.delete(key);
    await fill(expected);
    await settled();
  });
});

test.each([true, false])('a removal leaves what only a refused tab had seen (earlier values: %s)', async (isFilled) => {
  const { member, tabs } = await openTabs(`unseen removals ${isFilled}`);
  const [leader, follower] = tabs as [Store, Store];
  if (isFilled) await fill(leader);
  for (const tab of tabs) await tab.synced();
  await until(() => follower.register('r').get() === leader.register('r').get());
  await Promise.all([
    leader.register('r').set('new'),
    leader.batch(() => [leader.register('r').delete(), leader.register('spam').set(true)]),
    follower.register('r').delete(),
  ]);
  for (const tab of tabs) await tab.synced();
  expect([member, leader].map((store) => store.register('r').get())).toEqual(['new', 'new']);
});
