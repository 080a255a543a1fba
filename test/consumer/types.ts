/**
 * Imports every export of the package as an app does. test/daily/project/package.test.ts compiles it with the strictest
 * settings and without Node's types.
 */
import { type ListenOptions, open, type OpenOptions, type Store } from 'hearsay';
import { Client } from 'hearsay/client';
import { actorFrom, Replica } from 'hearsay/crdts';
import { testConvergence } from 'hearsay/testing';

export const listen: ListenOptions = { port: 0 };
export const opened = async (options: OpenOptions): Promise<Store> => {
  await using store = await open(options);
  return store;
};
/** What a library may hand on: its own declarations name these types. */
export const todosOf = (store: Store) => store.list<string>('todos');
export const todoIn = (store: Store) => store.list('todos').add();
export const client = new Client(new URL('http://127.0.0.1:7717'), { signal: AbortSignal.timeout(1_000) });
export const replica = new Replica({ actor: actorFrom(new Uint8Array(8)), nowMs: Date.now });
export const tested = (): unknown => testConvergence({ actions: { add: () => {} }, read: () => null });
