/**
 * Agreement in a page, loaded on first use. Each tab has its own gateway. They share the saved view, in an IndexedDB
 * database beside the store's, because tabs load that one into memory.
 */
import { Reader } from '../../crdts/bytes.ts';
import { LeafGateway, type LeafParts } from '../runtime/coordination/leaf/gateway.ts';
import type { ViewStorage } from '../runtime/coordination/leaf/views.ts';
import { answered } from '../platform/storage/indexeddb/indexeddb-frames.ts';
import { invoke, type PageCall } from '../api/store/features/coordinating.ts';
import type { ObserverSlot } from '../api/store/space/context.ts';

const TABLE = 'views';

/** Idempotent. */
export function startAgreement(slot: ObserverSlot): void {
  if (slot.agreement !== undefined) return;
  const { name, dial } = slot.files!;
  const gateway = new LeafGateway({
    store: slot.store as LeafParts['store'],
    dial: dial!,
    finish: () => slot.coordination?.close(),
    storage: typeof name === 'string' ? storageOf(`hearsay agreed: ${name}`, slot) : null,
  });
  slot.agreement = async () => gateway;
}

/** Carries out the call of a stand-in. */
export function carryOut(slot: ObserverSlot, wasComposing: boolean, call: PageCall): unknown {
  startAgreement(slot);
  return invoke(slot.store!, wasComposing, call);
}

const revisionOf = (value: Uint8Array): number => new Reader(value).varint();

function storageOf(name: string, slot: ObserverSlot): ViewStorage {
  /** The database is open only during a transaction, so that it never blocks `destroy` in another tab. */
  async function transact<T>(mode: IDBTransactionMode, work: (table: IDBObjectStore) => Promise<T>): Promise<T> {
    const request = indexedDB.open(name, 1);
    request.onupgradeneeded = () => {
      // Only a save creates the database, and none brings it back after `destroy`.
      if (mode === 'readonly' || slot.isDestroyed) request.transaction?.abort();
      else request.result.createObjectStore(TABLE);
    };
    const database = await answered(request);
    try {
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
