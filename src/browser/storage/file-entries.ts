/** Reads the tables of a page's files (src/app/files/page-database.ts) without `hearsay/files`. It creates no database. */
import { answered, denied } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import type { OutboxReader } from '../../api/access/features.ts';

export const filesOf = (name: string): string => `hearsay files: ${name}`;

export const outboxOf = (name: string): OutboxReader => ({
  channel: filesOf(name),
  read: () => fileEntries(name, 'uploads'),
});

export async function fileEntries<Entry>(name: string, table: 'uploads' | 'cached'): Promise<Entry[]> {
  const request = indexedDB.open(filesOf(name));
  let isMissing = false;
  request.onupgradeneeded = () => {
    isMissing = true;
    request.transaction?.abort();
  };
  let database: IDBDatabase | undefined;
  try {
    database = await answered(request);
    return await answered<Entry[]>(database.transaction(table).objectStore(table).getAll());
  } catch (error) {
    if (isMissing) return [];
    throw denied(name, 'IndexedDB', error);
  } finally {
    database?.close();
  }
}
