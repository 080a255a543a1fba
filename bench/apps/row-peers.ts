/**
 * The rows of rows.ts in TinyBase's mergeable store, with an index, and in Yjs, which has none. Both stay in memory and store
 * nothing. Their first sync encodes the whole state and merges it into an empty replica in the same process.
 */
import { deepStrictEqual } from 'node:assert';
import { createIndexes, createMergeableStore, type MergeableStore } from 'tinybase';
import * as Y from 'yjs';
import { inBatches, rowAt, scatteredRowAt } from './row-tasks.ts';

export const ROW_PEERS = import.meta.url;

type Timed = Record<'insertMs' | 'editMs' | 'indexedSyncMs', number>;

function timed(work: () => void): number {
  const beginMs = performance.now();
  work();
  return performance.now() - beginMs;
}

function indexedStore(): MergeableStore {
  const store = createMergeableStore();
  createIndexes(store).setIndexDefinition('open', 'tasks', 'done', 'rank');
  return store;
}

export function rowsInTinyBase(count: number): Timed {
  const [store, copy] = [indexedStore(), indexedStore()];
  const batch = (work: () => void): void => store.transaction(work);
  const insertMs = timed(() => inBatches(count, batch, (i) => store.setRow('tasks', `r${i}`, rowAt(i, count))));
  const indexedSyncMs = timed(() => copy.setMergeableContent(JSON.parse(JSON.stringify(store.getMergeableContent()))));
  deepStrictEqual(copy.getRowCount('tasks'), count);
  const edit = (i: number): void => {
    const { id, rank } = scatteredRowAt(i, count);
    store.setCell('tasks', id, 'rank', rank + count);
  };
  return { insertMs, indexedSyncMs, editMs: timed(() => inBatches(count, batch, edit)) };
}

export function rowsInYjs(count: number): Timed {
  const [doc, copy] = [new Y.Doc(), new Y.Doc()];
  const tasks = doc.getMap<Y.Map<unknown>>('tasks');
  const batch = (work: () => void): void => doc.transact(work);
  // A provider listens for updates, which makes Yjs encode each batch.
  doc.on('update', () => {});
  const insert = (i: number): unknown => tasks.set(`r${i}`, new Y.Map(Object.entries(rowAt(i, count))));
  const insertMs = timed(() => inBatches(count, batch, insert));
  const indexedSyncMs = timed(() => Y.applyUpdate(copy, Y.encodeStateAsUpdate(doc)));
  deepStrictEqual(copy.getMap('tasks').size, count);
  const edit = (i: number): void => {
    const { id, rank } = scatteredRowAt(i, count);
    tasks.get(id)!.set('rank', rank + count);
  };
  return { insertMs, indexedSyncMs, editMs: timed(() => inBatches(count, batch, edit)) };
}
