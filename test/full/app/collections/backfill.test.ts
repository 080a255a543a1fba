/** A backfill beside users, other members and its own earlier runs. versions.test.ts has the manual's recipes. */
import { beforeEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { Client } from '../../../../src/api/client/index.ts';
import {
  backfill,
  clearable,
  collection,
  converted,
  counter,
  defineCollection,
  ref,
  set,
  stock,
  storedAs,
  unique,
} from '../../../../src/app/collections/index.ts';
import { undoHistory } from '../../../../src/app/live/index.ts';
import type { Store } from '../../../../src/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { openCluster } from '../../../support/features/spaces.ts';
import { afterEachTidy, openStore } from '../../../support/stores.ts';
import { expectRefused, expectRows, openVersions } from '../../../support/features/versions.ts';

afterEachTidy();
beforeEach(() => void vi.spyOn(console, 'warn').mockImplementation(() => {}));

const v1 = defineCollection('jobs', { name: '' });
const v2 = defineCollection('jobs', { name: '', code: clearable(z.string().optional()) });
const fills = { code: ({ name }: { name: string }) => name.toUpperCase() };

type Space = Parameters<typeof backfill>[0];

const seed = (store: Space, ids: Iterable<string>) =>
  store.batch(() => Array.from(ids, (id) => collection(store, v1).insert({ id, name: id })));
const many = Array.from({ length: 450 }, (_, at) => `r${at}`);
const row = (id: string, code?: string) => ({ id, name: id, code });

test.each([undefined, 'team:7'])('it reports progress, stops and resumes (space %s)', async (name) => {
  const [member] = (await openCluster(1)) as [Store];
  const store = name === undefined ? member : await member.space(name);
  await seed(store, many);
  await store.map('jobs/z/notes/1').field('id').register().set('1');
  const history = undoHistory(store);
  const stop = new AbortController();
  const onProgress = (): void => stop.abort(new Error('Enough.'));
  await expect(backfill(store, v2, fills, { signal: stop.signal, onProgress })).rejects.toThrow('Enough.');
  const seen: string[] = [];
  const result = await backfill(store, v2, fills, {
    onProgress: ({ checkedCount, rowCount }) => seen.push(`${checkedCount}/${rowCount}`),
  });
  expect(seen).toEqual(['200/450', '400/450', '450/450']);
  expect(result).toEqual({ rowCount: 450, checkedCount: 450, filledCount: 250, failedCount: 0, failures: [] });
  expect(collection(store, v2).query().get()).toEqual(many.toSorted().map((id) => row(id, id.toUpperCase())));
  expect(history.undo()).toBeUndefined();
  await expect(backfill(store, v2, fills, { onProgress: () => void store.close() })).rejects.toMatchObject({
    code: 'StorageClosed',
  });
});

test('two members at once agree on one value, without a conflict', async () => {
  const members = await openCluster(2);
  await seed(members[0]!, 'ab');
  await expectRows(members[1]!, v2, [row('a'), row('b')]);
  const results = await Promise.all(members.map((store, at) => backfill(store, v2, { code: () => `by ${at}` })));
  expect(results.map(({ filledCount }) => filledCount)).toEqual([2, 2]);
  const [first, second] = members.map((store) => collection(store, v2));
  await eventually(() => expect(first!.query().get()).toEqual(second!.query().get()));
  expect([first!.conflicts('a').get(), second!.conflicts('a').get()]).toEqual([{}, {}]);
});

test.each([true, false])('what users enter, clear and delete wins (rules: %s)', async (hasRules) => {
  const { member, online, away, disconnect, reconnect } = await openVersions(...(hasRules ? [v2] : []));
  await seed(member, 'abcde');
  await disconnect();
  const rows = collection(away, v2);
  await rows.update('a', { code: 'mine' });
  for (const code of ['mine', undefined]) await rows.update('b', { code });
  await rows.delete('c');
  expect(await backfill(member, v2, fills)).toMatchObject({ filledCount: 5 });
  await reconnect();
  await eventually(() => expect([...member.keys('jobs/c')]).toEqual([]));
  await collection(online, v2).update('d', { code: undefined });
  await reconnect();
  expect(await backfill(member, v2, fills)).toMatchObject({ filledCount: 0 });
  for (const store of [member, online, away])
    await expectRows(store, v2, [row('a', 'mine'), row('b'), row('d'), row('e', 'E')]);
  expect([rows.conflicts('a').get(), rows.conflicts('b').get(), rows.problems.get()]).toEqual([{}, {}, []]);
  await expectRefused(away, v2, []);
});

test("undo brings back the user's earlier value, and takes back an insert that was backfilled", async () => {
  const { member, away, disconnect, reconnect } = await openVersions(v2);
  const [rows, history] = [collection(away, v2), undoHistory(away, { groupMs: 0 })];
  await rows.insert(row('b'));
  await rows.insert(row('a'));
  await disconnect();
  for (const code of ['first', 'second']) await rows.update('a', { code });
  await backfill(member, v2, fills);
  await reconnect();
  for (const expected of [[row('a', 'first'), row('b', 'B')], [row('a'), row('b', 'B')], [row('b', 'B')], []]) {
    await history.undo();
    await expectRows(member, v2, expected);
  }
});

test("the undo of a delete that met a backfill brings back the user's value", async () => {
  const { member, online, away, disconnect, reconnect } = await openVersions();
  const [rows, history] = [collection(away, v2), undoHistory(away, { groupMs: 0 })];
  await seed(member, 'a');
  await disconnect();
  await rows.update('a', { code: 'mine' });
  await rows.delete('a');
  await backfill(member, v2, fills);
  // Another device's edit keeps the leftovers in place, until that device returns.
  await collection(online, v2).update('a', { name: 'edited' });
  await online.synced();
  await online.close();
  await reconnect([away]);
  await eventually(() => expect(away.map('jobs/a').get('name')).toBe('edited'));
  await history.undo();
  await expectRows(member, v2, [{ id: 'a', name: 'edited', code: 'mine' }]);
});

test('it fills hidden rows from removed fields, and lists the rows that it cannot fill', async () => {
  const store = await openStore({ storage: 'memory' });
  const lists = defineCollection('lists', {});
  const number = converted({ stored: z.string(), shown: z.number(), toShown: Number, toStored: String });
  const next = defineCollection('jobs', {
    number: storedAs('no', unique(number)),
    list: ref(lists, { onDelete: 'cascade' }),
  });
  await collection(store, lists).insert({ id: 'inbox' });
  await seed(store, ['1', '1.0', '2', '3', '4', 'x']);
  expect(await backfill(store, next, { list: () => 'inbox' })).toMatchObject({ filledCount: 0, failedCount: 6 });
  const { failures } = await backfill(store, next, {
    number: (_, stored) => Number(stored['name']),
    list({ id }) {
      if (id === '3') throw new Error('No list.');
      if (id === '4') return Promise.resolve('inbox') as never;
      return id === '2' ? 'gone' : 'inbox';
    },
  });
  expect(failures.map(({ id, issues: [issue] }) => `${id} ${issue?.field}: ${issue?.message}`)).toEqual([
    '1.0 number: another row has this value',
    '2 list: there is no row with the id gone',
    '3 list: Error: No list.',
    '4 list: the function must be synchronous',
    expect.stringMatching(/^x number: /),
  ]);
  await expectRows(store, next, [{ id: '1', number: 1, list: 'inbox' }]);
  expect(store.map('jobs/1').field('no').register().get()).toBe('1');
});

test('it refuses the fields and places in which it could beat a user', async () => {
  const { member, online } = await openVersions();
  const next = defineCollection('jobs', { votes: counter(), left: stock(), tags: set(), note: z.string().optional() });
  for (const name of ['votes', 'left', 'tags'])
    await expect(backfill(member, next, { [name]: () => 1 } as never)).rejects.toThrow(`${name} cannot be backfilled`);
  await expect(backfill(member, next, { note: () => '' })).rejects.toThrow('clearable()');
  await expect(backfill(member, next, fills as never)).rejects.toThrow('code is not a field');
  for (const store of [online, new Client(`http://127.0.0.1:${member.port}`) as never])
    await expect(backfill(store, v2, fills)).rejects.toThrow("needs a member's store");
});
