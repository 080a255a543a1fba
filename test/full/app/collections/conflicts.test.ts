/** The conflicts of a row's fields. */
import { createElement } from 'react';
import { renderToString } from 'react-dom/server';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { collection, counter, defineCollection, storedAs, rowRules } from '../../../../src/app/collections/index.ts';
import { StoreProvider, useConflicts } from '../../../../src/app/react/index.ts';
import { openLeaf, openProxied } from '../../../support/features/files.ts';
import { afterEachTidy, codeThrown, later } from '../../../support/stores.ts';
import type { OpenOptions } from '../../../../src/index.ts';

afterEachTidy();

const notes = defineCollection('notes', {
  title: storedAs('t', ''),
  cents: z
    .number()
    .transform((euros) => euros * 100)
    .optional(),
  done: false,
  votes: counter(),
});

/** Two stores that have the row `a`, and are cut off until `meet`. */
async function setUp(options?: OpenOptions) {
  const { member, proxy } = await openProxied(options);
  await collection(member, notes).insert({ id: 'a' });
  const leaf = await openLeaf(proxy.url);
  proxy.cut();
  const meet = async (): Promise<void> => {
    proxy.mend();
    await leaf.synced();
  };
  return { member, leaf, ann: collection(leaf, notes), bob: collection(member, notes), meet };
}

test.each([0, 1])('different values are listed live, until number %i is chosen', async (index) => {
  const { ann, bob, meet } = await setUp();
  const fields: string[] = [];
  later(ann.conflicts('a').subscribe((conflicts) => fields.push(Object.keys(conflicts).join())));
  await ann.update('a', { title: 'tea', cents: 1, done: true, votes: 1 });
  await bob.update('a', { title: 'mate', cents: 2, done: true, votes: 2 });
  await meet();
  const { title = [], cents = [] } = ann.conflicts('a').get();
  expect([title.toSorted(), new Set(cents)]).toEqual([['mate', 'tea'], new Set([100, 200])]);
  expect(ann.get('a')).toMatchObject({ title: title[0], cents: cents[0] });
  await ann.update('a', { ...ann.get('a'), done: false });
  await ann.resolve('a', { title: title[index], done: true });
  await ann.resolve('a', { cents: cents[index] });
  await meet();
  expect(fields).toEqual(['', 'title,cents', 'cents', '']);
  expect(bob.conflicts('a').get()).toEqual({});
  expect(bob.get('a')).toEqual({ id: 'a', title: title[index], cents: cents[index], done: true, votes: 3 });
});

test('a default that has lost is no conflict of its field', async () => {
  const { ann, bob, meet } = await setUp();
  await ann.insert({ id: 'b', title: 'diary' });
  await bob.insert({ id: 'b' });
  await meet();
  expect(ann.conflicts('b').get()).toEqual({ id: ['b', 'b'] });
});

test('two inserts conflict unless they are equal and have no amounts, until anybody resolves that', async () => {
  const { ann, bob, meet } = await setUp({ validate: rowRules(notes, { insert: () => true, update: () => true }) });
  for (const rows of [ann, bob]) {
    await rows.insert({ id: 'equal', title: 'soil' });
    await rows.insert({ id: 'amounts', title: 'soil', votes: 3 });
    await rows.insert({ id: 'optional', title: 'soil', cents: rows === bob ? 1 : undefined });
  }
  await meet();
  await ann.update('equal', { done: true, votes: { add: 1 } });
  const ids = ['equal', 'amounts', 'optional'];
  const reported = (rows: typeof ann) => ids.filter((id) => rows.conflicts(id).get().id !== undefined);
  expect([reported(ann), reported(bob)]).toEqual([ids.slice(1), ids.slice(1)]);
  await ann.resolve('amounts', { id: 'amounts', votes: 3 });
  await ann.resolve('optional', { id: 'optional' });
  await meet();
  expect([reported(ann), reported(bob), bob.get('amounts')?.votes]).toEqual([[], [], 3]);
});

test('resolving two inserts does not beat a concurrent delete', async () => {
  const { ann, bob, leaf, meet } = await setUp();
  for (const rows of [ann, bob]) await rows.insert({ id: 'b', votes: 1 });
  await meet();
  await leaf.pauseSync();
  await ann.resolve('b', { id: 'b' });
  await bob.delete('b');
  await leaf.resumeSync();
  await meet();
  expect([ann.get('b'), bob.get('b')]).toEqual([undefined, undefined]);
});

test('a hook lists a conflict, a new value resolves it, and an invalid one is refused', async () => {
  const { leaf, ann, bob, meet } = await setUp();
  await ann.update('a', { title: 'tea' });
  await bob.update('a', { title: 'mate' });
  await meet();
  const Title = (): string => String(useConflicts(notes, 'a').title?.toSorted());
  expect(renderToString(createElement(StoreProvider, { store: leaf }, createElement(Title)))).toContain('mate,tea');
  expect(codeThrown(() => ann.resolve('a', { title: 1 as never }))).toBe('InvalidRow');
  await ann.resolve('a', { title: 'both' });
  expect(codeThrown(() => ann.resolve('none', { title: 'both' }))).toBe('NotFound');
  expect([ann.get('a')?.title, ann.conflicts('a').get(), ann.conflicts('none').get()]).toEqual(['both', {}, {}]);
  expect(ann.get('none')).toBeUndefined();
});
