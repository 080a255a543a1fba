/**
 * Agreement in a page, loaded on first use. Each tab has its own gateway. They share the saved view, in an IndexedDB
 * database beside the store's, because tabs load that one into memory.
 *
 * A *gateway* carries a leaf's agreement calls to a member (src/runtime/coordination/leaf/gateway.ts). The app calls
 * the *stand-ins* of stand-ins.ts. The names of the database and its object store are a stored format. `viewsOf`
 * (src/browser/storage/stored.ts) and `spacesAmong` (space-names.ts) repeat the database's name.
 */
import { Reader } from '../../../crdts/encoding/bytes.ts';
import { LeafGateway } from '../../runtime/coordination/leaf/gateway.ts';
import type { ViewStorage } from '../../runtime/coordination/leaf/views.ts';
import { answered } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import { removeUnlessStoreExists } from '../../platform/storage/indexeddb/side-database.ts';
import { callsThrough, refuseInBatch } from '../../api/store/features/coordinating.ts';
import type { AgreementCalls } from '../../api/store/features/feature.ts';
import type { SpaceContext } from '../../api/store/space/context.ts';
import type { Store } from '../../api/store/store.ts';
import type { Coordinating } from '../../runtime/coordination/coordination.ts';
import type { LeafDial } from '../../api/access/features.ts';

const TABLE = 'views';

export interface AgreementParts {
  readonly context: SpaceContext;
  /** The name of the store, if the browser keeps it. */
  readonly name: string | false;
  readonly dial: LeafDial;
}

/** `store[kind](...parameters)`, or `store[kind](...parameters)[method](...values)`. */
export type PageCall = [kind: keyof Coordinating, parameters: unknown[], method?: string | symbol, values?: unknown[]];

export interface PageAgreement extends AgreementCalls {
  /** Carries out the call of a stand-in. A handle's stand-in has every method, and those that the handle lacks do nothing. */
  invoke(wasInBatch: boolean, call: PageCall): unknown;
  readonly fork: () => PageAgreement;
}

type Methods = Readonly<Record<string, (...values: unknown[]) => unknown>>;

export function startAgreement({ context, name, dial }: AgreementParts): PageAgreement {
  const store = context.space as Store;
  const storage = name === false ? null : storageOf(name, context);
  const gateway = new LeafGateway({ store, dial, finish: () => agreement.release(), storage });
  const agreement: AgreementCalls = callsThrough(store, async () => gateway);
  return invoking(agreement);
}

function invoking(agreement: AgreementCalls): PageAgreement {
  return {
    ...agreement,
    fork: () => invoking(agreement.fork()),
    invoke: (wasInBatch, [kind, parameters, method, values]) => {
      refuseInBatch(wasInBatch);
      const result = (agreement.calls as unknown as Methods)[kind]!(...parameters);
      return values === undefined ? result : (result as Methods)[method as string]?.(...values);
    },
  };
}

const revisionOf = (value: Uint8Array): number => new Reader(value).varint();

function storageOf(store: string, context: SpaceContext): ViewStorage {
  /** The database is open only during a transaction, so that it never blocks `destroy` in another tab. */
  async function transact<T>(mode: IDBTransactionMode, work: (table: IDBObjectStore) => Promise<T>): Promise<T> {
    const request = indexedDB.open(`hearsay agreed: ${store}`, 1);
    let isNew = false;
    request.onupgradeneeded = () => {
      // Only a save creates the database, and none brings it back after `destroy`.
      if (mode === 'readonly' || context.isDestroyed) return request.transaction?.abort();
      isNew = true;
      request.result.createObjectStore(TABLE);
    };
    const database = await answered(request);
    try {
      if (isNew) await removeUnlessStoreExists(database, store);
      return await work(database.transaction(TABLE, mode).objectStore(TABLE));
    } finally {
      database.close();
    }
  }
  return {
    load: () =>
      transact('readonly', async (table) => {
        const [keys, values] = await Promise.all([
          answered(table.getAllKeys()),
          answered<Uint8Array[]>(table.getAll()),
        ]);
        return keys.map((key, i) => [key as string, values[i]!] as const);
      }),
    save: (values) =>
      transact('readwrite', async (table) => {
        for (const [key, value] of values) {
          const saved = value && (await answered<Uint8Array | undefined>(table.get(key)));
          if (value === null) table.delete(key);
          else if (!saved || revisionOf(saved) <= revisionOf(value)) table.put(value, key);
        }
      }),
  };
}
