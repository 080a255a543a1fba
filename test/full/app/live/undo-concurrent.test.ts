/** An undo or a delete beside the writes and refusals that it has not seen. */
import 'fake-indexeddb/auto';
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { collection, counter, defineCollection, field, set } from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import { hostOf } from '../../../../crdts/handles/host-owner.ts';
import { open as openPage } from '../../../../src/browser/open.ts';
import { generateKey, issueToken, type Rule, type Store } from '../../../../src/index.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { fakeLocalStorage } from '../../../support/browser/local-storage.ts';
import { afterEachTidy, later, QUICK, until } from '../../../support/stores.ts';

Object.assign(globalThis, { localStorage: fakeLocalStorage(), WebSocket });
afterEachTidy();

const key = generateKey();
const fields = { title: '', due: field<number | undefined>(undefined), votes: counter(), tags: set<string>() };
const todos = defineCollection('todos', fields);
const rowsOf = (store: Store) => collection(store, todos);
const as = (user: string) => ({ token: issueToken(key, { user, write: [''] }) });
const refused = (store: Store, write: () => unknown) => store.batch(() => [write(), store.register('m').set('bad')]);
let pageCount = 0;

describe.each(['a leaf', 'a follower tab'])('on %s', (device) => {
  async function setUp(splitMin = 32) {
    const validate: Rule = ({ newValue }) => newValue !== 'bad';
    const { member, proxy } = await openProxied({ key, validate, pace: QUICK });
    const options = { name: `concurrent ${++pageCount}`, join: [proxy.url], ...as('ann') };
    const tabs = device === 'a leaf' ? [] : [await openPage(options), await openPage(options)];
    for (const tab of tabs) later(() => tab.close());
    const ann = tabs[1] ?? (await openLeaf(proxy.url, as('ann')));
    const bob = await openLeaf(`ws://127.0.0.1:${member.port}`, as('bob'));
    for (const store of [member, ann, bob, ...tabs])
      hostOf(store).context!.observed!.engine.counters.splitMin = splitMin;
    let round = 0;
    const settle = async (): Promise<void> => {
      for (const store of [ann, bob]) await store.synced();
      // A connected leaf is in sync with what the member has announced, which may lack the other's last write.
      await member.register('round').set(++round);
      await until(() => [ann, bob].every((store) => store.register('round').get() === round));
      for (const store of [ann, bob]) await store.synced();
    };
    /** Ann's writes reach the member after Bob's. */
    const apart = async (write: () => unknown): Promise<void> => {
      await settle();
      proxy.cut();
      await write();
      await bob.synced();
      proxy.mend();
      await settle();
    };
    const expectAll = async (read: (store: Store) => unknown, expected: unknown): Promise<void> => {
      await settle();
      await expect.poll(() => [member, ann, bob].map(read)).toEqual([expected, expected, expected]);
    };
    await settle();
    const [anns, bobs] = [undoHistory(ann, { groupMs: 0 }), undoHistory(bob, { groupMs: 0 })];
    return { member, ann, bob, anns, bobs, settle, apart, expectAll };
  }

  test('where off wins, an undone on leaves a concurrent on alone', async () => {
    const { ann, bob, anns, apart, expectAll } = await setUp();
    const flagOf = (store: Store) => store.flag('f', { wins: 'off' });
    await flagOf(bob).disable();
    await apart(async () => {
      for (const store of [ann, bob]) await flagOf(store).enable();
      await anns.undo();
      expect(flagOf(ann).get()).toBe(false);
    });
    await expectAll((store) => flagOf(store).get(), true);
  });

  test.each(['delete', 'edit', 'choice of the winner'])(
    'an undone %s brings back all values of a conflict',
    async (act) => {
      const { ann, bob, anns, apart, expectAll } = await setUp();
      const titlesOf = (store: Store) => store.map('todos/a').field('title').register().conflicts();
      await rowsOf(bob).insert({ id: 'a' });
      await apart(() => Promise.all([ann, bob].map((store, i) => rowsOf(store).update('a', { title: `${i}` }))));
      const titles = titlesOf(ann);
      expect(titles).toHaveLength(2);
      if (act === 'delete') await rowsOf(ann).delete('a');
      else if (act === 'edit') await rowsOf(ann).update('a', { title: 'new' });
      else await rowsOf(ann).resolve('a', { title: titles[0] as string });
      const after = titlesOf(ann);
      for (const revert of [anns.undo, anns.redo]) void revert();
      expect(titlesOf(ann)).toEqual(after);
      void anns.undo();
      expect(titlesOf(ann)).toEqual(titles);
      await expectAll(titlesOf, titles);
    },
  );

  test.each(['earlier', 'later'])('an undone delete keeps its %s value beside the edit that met it', async (when) => {
    const { ann, bob, anns, apart, expectAll } = await setUp();
    await rowsOf(bob).insert({ id: 'a' });
    await apart(async () => {
      for (const store of when === 'earlier' ? [ann, bob] : [bob, ann])
        await rowsOf(store).update('a', { title: store === ann ? 'Ann' : 'Bob' });
      await rowsOf(ann).delete('a');
    });
    await anns.undo();
    await expectAll((store) => rowsOf(store).conflicts('a').get(), {
      title: when === 'earlier' ? ['Bob', 'Ann'] : ['Ann', 'Bob'],
    });
  });

  test.each([{ tags: [] }, { due: undefined }])('a delete after the refused edit %o leaves nothing', async (patch) => {
    const { ann, bob, anns, apart, expectAll } = await setUp();
    const row = { id: 'a', title: 'tea', due: 1, votes: 2, tags: ['x'] };
    await rowsOf(bob).insert(row);
    await apart(async () => {
      await refused(ann, () => rowsOf(ann).update('a', patch));
      await rowsOf(ann).delete('a');
    });
    await expectAll((store) => [...store.keys()], ['round']);
    await anns.undo();
    await expectAll((store) => rowsOf(store).get('a'), row);
  });

  test('a reset after a refused one also removes what was refused twice', async () => {
    const { ann, bob, apart, expectAll } = await setUp();
    await bob.counter('n').add(2);
    await refused(bob, () => bob.counter('n').reset());
    const count = ann.counter('n');
    await apart(() => Promise.all([refused(ann, () => count.reset()), count.add(1), count.reset()]));
    await expectAll((store) => store.counter('n').get(), 0);
  });

  describe.each([
    ['small', 32],
    ['split', 1],
  ])('a %s counter', (_, splitMin) => {
    const countOf = (store: Store) => store.counter('n').get();

    test('loses an undone addition after others have added', async () => {
      const { ann, bob, anns, settle, expectAll } = await setUp(splitMin);
      await ann.counter('n').add(3);
      await bob.counter('n').add(4);
      await settle();
      await anns.undo();
      await expectAll(countOf, 4);
    });

    test('keeps what others have added after their reset', async () => {
      const { ann, bob, anns, settle, apart, expectAll } = await setUp(splitMin);
      await ann.counter('n').add(3);
      await apart(() => Promise.all([bob.counter('n').reset(), bob.counter('n').add(4)]));
      await settle();
      expect(anns.undo()?.skipped).toEqual(['n']);
      await expectAll(countOf, 4);
    });

    test.each(['accepted', 'refused', 'refused later'])('loses it once beside a reset that is %s', async (result) => {
      const { member, ann, bob, anns, bobs, settle, apart, expectAll } = await setUp(splitMin);
      const [adder, { undo }, resetter] = result === 'refused later' ? [bob, bobs, ann] : [ann, anns, bob];
      await member.counter('n').add(10);
      await settle();
      for (const amount of [1, 3]) await adder.counter('n').add(amount);
      const reset = () => resetter.counter('n').reset();
      await apart(() => Promise.all([undo(), result === 'accepted' ? reset() : refused(resetter, reset)]));
      await expectAll(countOf, result === 'accepted' ? 0 : 11);
      await refused(resetter, reset);
      await expectAll(countOf, result === 'accepted' ? 0 : 11);
      await reset();
      await expectAll(countOf, 0);
    });

    test('counts each addition once after two restores, and explain agrees', async () => {
      const { member, ann, bob, anns, bobs, apart, expectAll } = await setUp(splitMin);
      await member.counter('n').add(10);
      await apart(async () => {
        for (const store of [ann, bob]) await store.counter('n').add(1);
        for (const store of [ann, bob]) await store.counter('n').reset();
        for (const { undo } of [anns, bobs]) await undo();
      });
      await expectAll(countOf, 12);
      const dots = (await member.inspect().explain('n')).items.flatMap((record) => record.dots);
      expect(dots.reduce((sum, { value = 0 }) => sum + Number(value), 0)).toBe(12);
      expect(dots.filter(({ why }) => why.startsWith('an undo:')).map(({ seen }) => seen)).toEqual([[], []]);
    });
  });
});
