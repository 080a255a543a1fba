/**
 * The data on which the group `calls` times a call, and the ways in which that data is varied.
 *
 * A scene has a little of everything, and much of the one thing that is varied. This file also runs in a page, so it gets
 * hearsay's modules as an argument.
 */
import type * as Y from 'yjs';
import type { Client } from '../../src/api/client/index.ts';
import type * as Accounts from '../../src/app/accounts/index.ts';
import type * as Collections from '../../src/app/collections/index.ts';
import type * as Yjs from '../../src/app/documents/yjs.ts';
import type * as Expiry from '../../src/app/expiry/index.ts';
import type * as Files from '../../src/app/files/index.ts';
import type * as Live from '../../src/app/live/index.ts';
import type { Space, Store } from '../../src/index.ts';

/** The exports of these entry points are merged into one object, a `Kit`. */
export const ENTRY_POINTS = ['accounts', 'collections', 'expiry', 'files', 'live', 'yjs'].map(
  (name) => `hearsay/${name}`,
);

export type Kit = typeof Accounts &
  typeof Collections &
  typeof Expiry &
  typeof Files &
  typeof Live &
  typeof Yjs &
  Pick<typeof Y, 'Doc'>;

export function definitionsOf({ defineCollection, counter, ref, set, unique }: Kit) {
  const projects = defineCollection('projects', { name: '' });
  const fields = { title: '', text: '', code: unique(''), rank: 0, votes: counter(), tags: set<string>() };
  const tasks = defineCollection(
    'tasks',
    { ...fields, project: ref(projects, { onDelete: 'cascade' }) },
    { indexes: ['rank', ['project', 'rank']], search: ['title'], documents: ['body'], files: ['files'] },
  );
  const cards = defineCollection(
    'cards',
    { title: '', above: ref('self', { onDelete: 'cascade' }) },
    { isOrdered: true },
  );
  return { projects, tasks, cards };
}

export type Definitions = ReturnType<typeof definitionsOf>;

export interface Opened {
  readonly store: Store;
  /** Where the data is. The default is the store. */
  readonly space?: Space;
  readonly client?: Client;
  /** Finishes the work that calls have left to other replicas. */
  readonly settle?: () => Promise<unknown>;
}

export function sceneOf(kit: Kit, definitions: Definitions, opened: Opened) {
  // A space has all methods of a store that are called on `data`.
  const data = (opened.space ?? opened.store) as Store;
  const doc = new kit.Doc();
  return {
    ...opened,
    kit,
    definitions,
    data,
    projects: kit.collection(data, definitions.projects),
    tasks: kit.collection(data, definitions.tasks),
    cards: kit.collection(data, definitions.cards),
    files: kit.filesOf(data),
    text: doc.getText(),
    provider: new kit.HearsayProvider(data, 'note', doc),
  };
}

export type Scene = ReturnType<typeof sceneOf>;

export const BYTES = new Uint8Array(100);
export const idOf = (i: number): string => String(i).padStart(6, '0');

/** Calls `write` with 0 … count − 1, in batches. */
async function each({ data }: Scene, count: number, write: (id: string, i: number) => unknown): Promise<void> {
  for (let at = 0; at < count; at += 250)
    await data.batch(() => {
      for (let i = at; i < Math.min(count, at + 250); i++) write(idOf(i), i);
    });
}

async function inTurn(count: number, act: (id: string, i: number) => unknown): Promise<void> {
  for (let i = 0; i < count; i++) await act(idOf(i), i);
}

const addTasks = (s: Scene, count: number, prefix: string, project: string): Promise<void> =>
  each(s, count, (id, rank) =>
    s.tasks.insert({ id: prefix + id, title: `Task ${prefix}${id}`, code: prefix + id, rank, project }),
  );

const addKeys = (s: Scene, count: number, prefix: string): Promise<void> =>
  each(s, count, (id) => s.data.register(`key/${prefix}${id}`).set(id));

const addElements = (s: Scene, count: number, prefix: string): Promise<void> =>
  each(s, count, (id) => [
    s.data.set('set').add(prefix + id),
    s.data.map('map').set(prefix + id, id),
    s.data.list('list').push(id),
  ]);

/** Writes what every scene has. Its names sort after those that a variation adds, so a scan meets the latter first. */
export async function fill(s: Scene): Promise<void> {
  for (const id of ['main', 'other', 'parent']) await s.projects.insert({ id });
  await s.tasks.insert({ id: 'row', title: 'Unusual', code: 'row', project: 'main' });
  await s.cards.insert({ id: 'card' });
  await addTasks(s, 30, 'z', 'main');
  await addKeys(s, 30, 'z');
  await addElements(s, 30, 'z');
  await s.data.stock('stock').add(1_000_000);
  await s.files.put('file', BYTES);
}

interface Variation {
  /** In the small scene. */
  readonly count: number;
  readonly add: (scene: Scene, count: number) => Promise<unknown>;
}

export const VARIATIONS = {
  keys: { count: 2_000, add: (s, count) => addKeys(s, count, 'a') },
  elements: { count: 1_000, add: (s, count) => addElements(s, count, 'a') },
  rows: {
    count: 500,
    add: (s, count) => Promise.all([addTasks(s, count, 'a', 'other'), each(s, count, (id) => s.cards.insert({ id }))]),
  },
  children: { count: 50, add: (s, count) => addTasks(s, count, 'c', 'parent') },
  /** A member is switched off, so that they stay. */
  tombstones: {
    count: 500,
    async add(s, count) {
      await addKeys(s, count, 'a');
      await addElements(s, count, 'a');
      await each(s, count, (id) => [
        s.data.delete(`key/a${id}`),
        s.data.set('set').remove(`a${id}`),
        s.data.map('map').delete(`a${id}`),
        s.data.list('list').delete(-1),
      ]);
    },
  },
  trash: {
    count: 300,
    async add(s, count) {
      await addTasks(s, count, 'a', 'main');
      await each(s, count, (id) => s.tasks.delete(`a${id}`));
    },
  },
  /** No call changes what they show. */
  subscribers: {
    count: 100,
    add: ({ kit, data, tasks }, count) =>
      inTurn(count, (id) => {
        const values = [
          kit.live(data.register(`idle/${id}`)),
          kit.live(data, `idle/${id}/`),
          tasks.row(id),
          tasks.query({ where: { project: id }, orderBy: 'rank', limit: 20 }),
        ];
        for (const value of values) value.subscribe(() => {});
        data
          .watch(`idle/${id}`)
          .next()
          .catch(() => {});
      }),
  },
  unsent: { count: 500, add: (s, count) => s.store.pauseSync().then(() => addTasks(s, count, 'a', 'other')) },
  'row-text': { count: 50_000, add: (s, count) => s.tasks.update('row', { text: 'x'.repeat(count) }) },
  'row-set': {
    count: 200,
    add: (s, count) => s.tasks.update('row', { tags: { add: Array.from({ length: count }, (_, i) => idOf(i)) } }),
  },
  edits: { count: 200, add: (s, count) => inTurn(count, (id) => (s.text.insert(0, id), s.provider.saved())) },
  files: { count: 50, add: (s, count) => inTurn(count, (id) => s.files.put(`files/${id}`, BYTES)) },
  /** They stay open. A leaf opens at most 200. */
  spaces: {
    count: 15,
    add: ({ store }, count) => inTurn(count, async (id) => (await store.space(`a:${id}`)).register('key').set(id)),
  },
  jobs: {
    count: 100,
    add: ({ data }, count) =>
      inTurn(count, (id) => Promise.all([data.queue('queue').add(id), data.agreed(id).set(id)])),
  },
} satisfies Record<string, Variation>;

export type Varied = keyof typeof VARIATIONS;
