/** The contract of the entry points for apps. */
import { expect } from 'vitest';
import * as Y from 'yjs';
import {
  childCount,
  collection,
  counter,
  defineCollection,
  not,
  oneOf,
  type Query,
  ref,
  unique,
} from '../../src/app/collections/index.ts';
import { document } from '../../src/app/documents/automerge.ts';
import { presence } from '../../src/app/documents/presence.ts';
import { HearsayProvider } from '../../src/app/documents/yjs.ts';
import { type Live, live, undoHistory } from '../../src/app/live/index.ts';
import { eventually } from '../support/eventually.ts';
import { awaited, type Feature, failureOf, NEEDS_REPLICA } from './feature.ts';
import type { Local } from './places.ts';

export const APP: readonly Feature[] = [
  {
    name: '[Live values](../apps/COLLECTIONS.md#live-values)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const seen: number[] = [];
      const stop = live(here.counter(p)).subscribe((value) => seen.push(value));
      await here.counter(p).add(1);
      await witness.counter(p).add(10);
      await eventually(() => expect(seen.slice(-2)).toEqual([1, 11]));
      stop();
    },
  },
  {
    name: '[Collections and queries](../apps/COLLECTIONS.md)',
    async check({ here, witness, p }) {
      const todos = defineCollection('todos', { title: '', done: false, votes: counter() }).under(p);
      const [mine, theirs] = [collection(here, todos), collection(witness, todos)];
      const open = async (): Promise<unknown> => {
        const [result] = await awaited(mine.query({ where: { done: false }, orderBy: 'title', limit: 5 }));
        return Array.isArray(result) ? result : (result as Query<unknown>).get();
      };
      await mine.insert({ id: 'tea', title: 'Tea' });
      await theirs.insert({ id: 'milk', title: 'Milk', done: true });
      await eventually(async () =>
        expect(await awaited(theirs.get('tea'), mine.get('milk'))).toMatchObject([{ title: 'Tea' }, { done: true }]),
      );
      expect(await failureOf(() => mine.insert({ id: 'milk' }))).toBe('RowExists');
      await Promise.all([mine, theirs].map((each) => each.update('tea', { votes: { add: 1 } })));
      await eventually(async () => expect(await open()).toEqual([{ id: 'tea', title: 'Tea', done: false, votes: 2 }]));
      // A vote that the delete had not seen would be listed as unsaved.
      await eventually(() => expect(theirs.get('tea')?.votes).toBe(2));
      await Promise.all([theirs.delete('tea'), mine.delete('milk')]);
      await eventually(async () => expect([await open(), theirs.get('milk')]).toEqual([[], undefined]));
    },
  },
  {
    name: '[Live queries](../apps/QUERIES.md)',
    gaps: [
      {
        where: NEEDS_REPLICA.where,
        reason: "A client's query returns a promise of the rows. To follow changes, use `watch` or open a leaf.",
        instead: async ({ remote, p }) =>
          expect(await collection(remote!, defineCollection(p, {})).query()).toEqual([]),
      },
    ],
    async check({ here, witness, p }) {
      const todos = defineCollection('todos', { title: '', done: false }).under(p);
      const [mine, theirs] = [collection(here, todos), collection(witness, todos)];
      const open = mine.query({ where: ({ done }) => !done });
      const stop = open.subscribe(() => {});
      await theirs.insert({ id: 'tea', title: 'Tea' });
      await eventually(() => expect(open.get()).toEqual([{ id: 'tea', title: 'Tea', done: false }]));
      await mine.update('tea', { done: true });
      await eventually(() => expect(open.get()).toEqual([]));
      stop();
    },
  },
  {
    name: '[Filters, pages, counts and sums](../apps/QUERIES.md)',
    async check({ here, witness, p }) {
      const tasks = defineCollection('tasks', { done: false, rank: 0 }, { indexes: [['done', 'rank']] }).under(p);
      const [mine, theirs] = [collection(here, tasks), collection(witness, tasks)];
      const read = async <T>(result: Live<T>): Promise<T> => (result instanceof Promise ? await result : result.get());
      const filter = { where: { done: false }, range: { rank: { gt: 0 } } };
      const some = { where: { done: not(true), rank: oneOf([1, 2, 4]) } };
      const pages = async (): Promise<unknown> => {
        const first = await read(mine.page({ ...filter, orderBy: 'rank', limit: 2 }));
        const second = await read(mine.page({ ...filter, orderBy: 'rank', limit: 2, after: first.next }));
        const ids = [first, second].map(({ rows }) => rows.map(({ id }) => id).join(''));
        return [...ids, second.next, await read(mine.count(filter)), await read(mine.sum('rank', some))];
      };
      for (const [rank, id] of ['e', 'd', 'c', 'b', 'a'].entries()) await theirs.insert({ id, rank });
      await eventually(async () => expect(await pages()).toEqual(['dc', 'ba', undefined, 4, 7]));
      await mine.update('c', { done: true });
      await eventually(async () => expect(await pages()).toEqual(['db', 'a', undefined, 3, 5]));
    },
  },
  {
    name: '[Relations, unique fields and search](../apps/RELATIONS.md)',
    async check({ here, witness, p }) {
      const base = defineCollection('tasks', { title: unique('') }, { search: ['title'] });
      const comments = defineCollection('comments', { task: ref(base, { onDelete: 'cascade' }) }).under(p);
      const [mine, theirs] = [collection(here, base.under(p)), collection(witness, base.under(p))];
      const found = async (): Promise<unknown> => {
        const [result] = await awaited(mine.query({ search: 'the', include: { count: childCount(comments) } }));
        return Array.isArray(result) ? result : (result as Query<unknown>).get();
      };
      await Promise.all([theirs.insert({ id: 'a', title: 'Thé vert' }), theirs.insert({ id: 'b', title: 'Rice' })]);
      for (const task of ['a', 'a', 'b']) await collection(witness, comments).insert({ task });
      await eventually(async () => expect(await found()).toEqual([{ id: 'a', title: 'Thé vert', count: 2 }]));
      expect(await failureOf(() => mine.insert({ title: 'Thé vert' }))).toBe('InvalidRow');
      await mine.delete('a');
      await eventually(() => expect([...witness.keys(`${p}comments/`)]).toHaveLength(1));
    },
  },
  {
    name: '[Undo](../apps/UNDO.md)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const history = undoHistory(here, { prefixes: [p], groupMs: 0 });
      const read = (space: Local) => [space.register(p).get(), space.counter(p).get()];
      await here.batch(() => [here.register(p).set('mine'), here.counter(p).add(1)]);
      await witness.counter(p).add(10);
      await eventually(() => expect(read(here)).toEqual(['mine', 11]));
      await history.undo();
      await eventually(() => expect(read(witness)).toEqual([undefined, 10]));
      await history.redo();
      await eventually(() => expect(read(witness)).toEqual(['mine', 11]));
      history.close();
    },
  },
  {
    name: '[Yjs documents](../apps/DOCUMENTS.md)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const providers = [here, witness].map((space) => new HearsayProvider(space, p, new Y.Doc()));
      const texts = providers.map(({ doc }) => doc.getText('text'));
      texts[0]!.insert(0, 'Tea');
      await eventually(() => expect(texts[1]!.toJSON()).toBe('Tea'));
      texts[1]!.insert(3, 'pot');
      await eventually(() => expect(texts[0]!.toJSON()).toBe('Teapot'));
      for (const provider of providers) provider.destroy();
    },
  },
  {
    name: '[Automerge documents](../apps/DOCUMENTS.md)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const documents = [here, witness].map((space) => document<Record<string, number>>(space, p));
      for (const [at, each] of documents.entries()) each.change((draft) => void (draft[`from ${at}`] = at));
      for (const each of documents) await eventually(() => expect(each.value).toEqual({ 'from 0': 0, 'from 1': 1 }));
      for (const each of documents) each.close();
    },
  },
  {
    name: '[Presence](../apps/DOCUMENTS.md)',
    gaps: [NEEDS_REPLICA],
    async check({ here, witness, p }) {
      const [mine, theirs] = [presence(here, p), presence(witness, p)];
      mine.set('here');
      theirs.set('there');
      await eventually(() => expect([...mine.others.values(), ...theirs.others.values()]).toEqual(['there', 'here']));
      mine.close();
      await eventually(() => expect(theirs.others.size).toBe(0));
      theirs.close();
    },
  },
];
