/** The table (table.ts) as a collection of hearsay. The library is passed in, so this runs with any build, and in a page. */
import type * as Collections from '../../../src/app/collections/index.ts';
import type { Space, Store } from '../../../src/index.ts';
import type { Table } from './table.ts';

export const SYNC_TIMEOUT = { timeoutMs: 60_000 } as const;

type Library = Pick<typeof Collections, 'collection' | 'defineCollection'>;

export const defineTasks = ({ defineCollection }: Library, name = 'tasks') =>
  defineCollection(name, { title: '', done: false, rank: 0, owner: '' });

export function hearsayTable(library: Library, store: Store | Space, name?: string): Table {
  const tasks = library.collection(store, defineTasks(library, name));
  return {
    insertTogether: (rows) => store.batch(() => rows.forEach((row) => void tasks.insert(row))),
    insert: (row) => tasks.insert(row),
    setTitle: (id, title) => tasks.update(id, { title }),
    count: () => tasks.query().get().length,
    watchTitle(id, listener) {
      const row = tasks.row(id);
      row.subscribe(() => listener(row.get()?.title));
      listener(row.get()?.title);
    },
    watchCount(listener) {
      const all = tasks.query();
      all.subscribe(() => listener(all.get().length));
      listener(all.get().length);
    },
    isConnected: () => store.status().links.length > 0,
    synced: () => store.synced(SYNC_TIMEOUT),
  };
}
