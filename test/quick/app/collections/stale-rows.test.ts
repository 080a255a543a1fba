/** A write from a row that is out of date, or to one that is missing, loses nobody's work. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { Client } from '../../../../src/api/client/index.ts';
import { refusedActions } from '../../../../src/app/accounts/index.ts';
import { collection, counter, defineCollection, set, stock } from '../../../../src/app/collections/index.ts';
import { eventually } from '../../../support/eventually.ts';
import { freePort } from '../../../support/network/ports.ts';
import { afterEachTidy, codeThrown, openStore } from '../../../support/stores.ts';

afterEachTidy();

const fields = () => ({ title: '', done: false, votes: counter(), tags: set(), left: stock() });
const tasks = defineCollection('tasks', fields(), { isOrdered: true });
const newMember = () => openStore({ storage: 'memory', listen: { port: 0 } });
const newLeaf = (address: unknown) => openStore({ storage: 'memory', role: 'leaf', join: [String(address)] });

describe.each(['store', 'client'])('a whole row that is saved through a %s', (way) => {
  async function openForm() {
    const member = await newMember();
    const client = new Client(`http://127.0.0.1:${member.port}`);
    const mine = way === 'store' ? collection(member, tasks) : collection(client, tasks);
    // Another definition has its own rows, like another device.
    const theirs = collection(member, defineCollection('tasks', fields(), { isOrdered: true }));
    for (const id of ['t', 'other']) await theirs.insert({ id, title: 'Roof', tags: ['home', 'old'], left: 5 });
    const row = (await mine.get('t'))!;
    await theirs.update('t', { done: true, votes: { add: 3 }, tags: { add: ['urgent'] }, left: { take: 1 } });
    return { member, mine, theirs, row };
  }

  test('writes only what differs from the row that was read', async () => {
    const { mine, theirs, row } = await openForm();
    await mine.get('other');
    await mine.update('t', { ...row, title: 'Mend', votes: { add: 1 }, tags: { add: ['new'], remove: ['old'] } });
    const tags = ['home', 'new', 'urgent'];
    expect(theirs.get('t')).toEqual({ id: 't', title: 'Mend', done: true, votes: 4, tags, left: 4 });
  });

  test('does not count additions again if it was read elsewhere, and later', async () => {
    const { mine, theirs } = await openForm();
    const posted = structuredClone(theirs.get('t')!);
    await mine.update('t', { ...posted, title: 'Mend' });
    expect(theirs.get('t')).toEqual({ ...posted, title: 'Mend' });
  });

  test('fails if it was read elsewhere, and the row has changed again since', async () => {
    const { mine, theirs } = await openForm();
    const posted = structuredClone(theirs.get('t')!);
    await expect(async () => mine.update('t', { ...posted, done: false })).rejects.toThrow('done: has changed');
    await theirs.update('t', { votes: { add: 1 } });
    await expect(async () => mine.update('t', { ...posted, title: 'Mend' })).rejects.toThrow('votes: has changed');
    expect(theirs.get('t')).toEqual({ ...posted, votes: 4 });
  });

  test('counts once if it is saved twice, and can be changed and saved again', async () => {
    const { mine, theirs, row } = await openForm();
    const form = { ...row, tags: ['home', 'new'] };
    for (const _ of [1, 2]) await mine.update('t', form);
    form.tags.pop();
    await mine.update('t', { ...form, title: 'Mend' });
    expect(theirs.get('t')).toMatchObject({ title: 'Mend', done: true, votes: 3, tags: ['home', 'urgent'] });
  });

  test('counts once after a double click', async () => {
    const { mine, theirs, row } = await openForm();
    await Promise.all([1, 2].map(async () => mine.update('t', { ...row, votes: row.votes + 1 })));
    expect(theirs.get('t')?.votes).toBe(4);
  });

  test('sets back only own changes if it is unchanged', async () => {
    const { mine, theirs, row } = await openForm();
    await expect(async () => mine.update('t', { ...row })).rejects.toThrow('done: has changed');
    expect(theirs.get('t')).toMatchObject({ done: true, votes: 3 });
    const other = (await mine.get('other'))!;
    await mine.update('other', { ...other });
    await mine.update('other', { title: 'Mend' });
    await mine.update('other', { ...other });
    expect(theirs.get('other')).toEqual(other);
  });

  test('can be saved unchanged although a field has the value of a newer app', async () => {
    const { mine, member } = await openForm();
    await collection(member, defineCollection('tasks', { done: '' })).update('other', { done: 'nearly' });
    const row = (await mine.get('other'))!;
    await mine.update('other', { title: 'Mend' });
    await mine.update('other', { ...row });
    expect(await mine.get('other')).toEqual(row);
  });

  test.each([{}, { title: 'Mend' }])('writes dates and bytes that were changed in place, with %j', async (more) => {
    const member = await newMember();
    const define = () =>
      defineCollection('c', {
        title: '',
        done: false,
        due: z.date(),
        scan: z.object({ bytes: z.instanceof(Uint8Array) }),
      });
    const client = new Client(`http://127.0.0.1:${member.port}`);
    const mine = way === 'store' ? collection(member, define()) : collection(client, define());
    const theirs = collection(member, define());
    await theirs.insert({ id: 't', due: new Date(1), scan: { bytes: Uint8Array.of(1) } });
    const row = (await mine.get('t'))!;
    await theirs.update('t', { done: true });
    row.due.setTime(2);
    row.scan.bytes[0] = 2;
    await mine.update('t', { ...row, ...more });
    const { due, done, scan } = theirs.get('t')!;
    expect([+due, scan.bytes[0], done]).toEqual([2, 2, true]);

    const saved = (await mine.get('t'))!;
    await theirs.update('t', { due: new Date(3) });
    await mine.update('t', { ...saved, title: 'Again' });
    expect(theirs.get('t')).toMatchObject({ title: 'Again', due: new Date(3) });
  });

  test('is not found after a purge', async () => {
    const { mine, theirs, row } = await openForm();
    await theirs.delete('t');
    await theirs.purge('t');
    await expect(async () => mine.update('t', { ...row })).rejects.toMatchObject({ code: 'NotFound' });
  });

  test('does not revert the save of an overlapping handler', async () => {
    const { mine, theirs, row } = await openForm();
    await mine.update('t', { ...row, title: 'Mend' });
    await expect(async () => mine.update('t', { ...row, tags: [] })).rejects.toThrow('title: has changed');
    expect(theirs.get('t')?.title).toBe('Mend');
  });

  test('may come from a query', async () => {
    const { mine, theirs } = await openForm();
    const found = await mine.query({ where: { id: 'other' } });
    const [row] = 'get' in found ? found.get() : found;
    await theirs.update('other', { done: true });
    await mine.update('other', { ...row!, title: 'Mend' });
    expect(theirs.get('other')).toMatchObject({ title: 'Mend', done: true });
  });

  test('can toggle a field back and forth', async () => {
    const { mine, theirs } = await openForm();
    for (const done of [false, true, false]) {
      await mine.update('t', { ...(await mine.get('t'))!, done });
      expect(theirs.get('t')).toMatchObject({ done, votes: 3 });
    }
  });

  test('fails if a newer version has been read, because it may also mean to set that back', async () => {
    const { mine, theirs, row } = await openForm();
    await mine.get('t');
    await nextTurn();
    for (const _ of [1, 2])
      await expect(async () => mine.update('t', { ...row, title: 'Mend' })).rejects.toThrow('done: has changed');
    expect(theirs.get('t')).toMatchObject({ title: 'Roof', done: true });
  });

  test('can set back a change in a later turn, if it has another from the same version', async () => {
    const { mine, theirs, row } = await openForm();
    const fresh = (await mine.get('t'))!;
    await nextTurn();
    await mine.update('t', { ...fresh, done: row.done, title: 'Again' });
    expect(theirs.get('t')).toMatchObject({ title: 'Again', done: false, votes: 3 });
  });

  test('does not decide for an update that names its fields', async () => {
    const { mine, theirs } = await openForm();
    const values = { id: 't', done: false, title: 'Again' };
    await mine.update('t', values);
    expect(theirs.get('t')).toMatchObject({ title: 'Again', done: false, votes: 3 });
  });
});

test.each([true, false])('a copy that a query has overtaken reverts nothing (read again: %s)', async (isRead) => {
  const store = await openStore({ storage: 'memory' });
  const [mine, theirs] = [collection(store, tasks), collection(store, defineCollection('tasks', fields()))];
  await mine.insert({ id: 'a' });
  const old = mine.get('a')!;
  await theirs.update('a', { done: true });
  if (isRead) mine.get('a');
  await nextTurn();
  expect([mine.count({ where: { done: true } }).get(), mine.query({ where: { title: 'Tea' } }).get()]).toEqual([1, []]);
  expect(codeThrown(() => mine.update('a', { ...old, title: 'Mend' }))).toBe('InvalidRow');
  expect(theirs.get('a')?.done).toBe(true);
});

test('an instance that fills a cache is not changed', async () => {
  class Day {
    cache = '';
    readonly text: string;
    constructor(date: Date) {
      this.text = date.toISOString();
    }
    toJSON(): string {
      return this.text;
    }
  }
  const columns = { title: '', due: z.date().transform((date) => new Day(date)) };
  const rows = collection(await openStore({ storage: 'memory' }), defineCollection('c', columns));
  await rows.insert({ id: 't', due: new Date(1) });
  const row = rows.get('t')!;
  row.due.cache = 'Thursday';
  await rows.update('t', { ...row, title: 'Mend' });
  expect(rows.get('t')?.title).toBe('Mend');
});

describe('a write to a missing row', () => {
  test('throws while the row may still arrive, unless it is known to be gone', async () => {
    const leaf = await newLeaf(`ws://127.0.0.1:${await freePort()}`);
    const rows = collection(leaf, tasks);
    const calls = [
      () => rows.update('t', { done: true }),
      () => rows.delete('t'),
      () => rows.move('t', { after: null }),
    ];
    expect(calls.map(codeThrown)).toEqual(['NotFound', 'NotFound', 'NotFound']);
    await rows.insert({ id: 't' });
    await rows.delete('t');
    await rows.delete('t');
    await rows.move('t', { after: null });
    await expect(leaf.close()).rejects.toMatchObject({ code: 'WritesUnsent' });
  });

  test('throws on a leaf that does not hold the row', async () => {
    const join = [String((await newMember()).address)];
    const leaf = await openStore({ storage: 'memory', role: 'leaf', join, interests: ['notes/'] });
    await eventually(() => expect(leaf.status().catchUp?.state).toBe('caught up'));
    expect(codeThrown(() => collection(leaf, tasks).delete('t'))).toBe('NotFound');
  });

  test('is harmless as a delete, and throws as an update, where no row can arrive', async () => {
    const leaf = await newLeaf((await newMember()).address);
    await eventually(() => expect(leaf.status().catchUp?.state).toBe('caught up'));
    for (const store of [leaf, await newMember(), await openStore({ storage: 'memory', role: 'leaf' })]) {
      const rows = collection(store, tasks);
      await rows.delete('t');
      expect(codeThrown(() => rows.update('t', { done: true }))).toBe('NotFound');
      expect([...store.keys()]).toEqual([]);
    }
  });

  test('is listed as unsaved if the row is in the trash, and a restore shows it', async () => {
    const member = await newMember();
    const leaf = await newLeaf(member.address);
    const [mine, theirs, refused] = [collection(leaf, tasks), collection(member, tasks), refusedActions(leaf, [tasks])];
    await mine.insert({ id: 't', title: 'Roof', votes: 2, tags: ['a', 'b'] });
    const row = mine.get('t')!;
    await leaf.synced();
    await theirs.delete('t');
    await eventually(() => expect(mine.get('t')).toBeUndefined());
    await mine.update('t', { ...row, title: 'Mend', tags: ['b'] });
    await eventually(() => expect(refused.get()).toMatchObject([{ rows: [{ id: 't', values: { title: 'Mend' } }] }]));
    expect(mine.get('t')).toBeUndefined();
    await theirs.restore('t');
    await eventually(() =>
      expect([mine.get('t'), refused.get()]).toEqual([{ ...row, title: 'Mend', tags: ['b'] }, []]),
    );
    expect(mine.conflicts('t').get()).toEqual({});
  });
});
