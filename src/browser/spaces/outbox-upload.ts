/**
 * The part of `hearsay/files` that the store's leader runs by itself (uploads.ts). It is loaded on demand.
 *
 * The *outbox* has the files that a page has stored and no member has yet (src/app/files/outbox.ts).
 */
import type { FilesFeature } from '../../api/store/features/feature.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { Cache } from '../../app/files/cache.ts';
import { Members } from '../../app/files/members.ts';
import { Outbox } from '../../app/files/outbox.ts';
import { databaseNameOf, PageDatabase } from '../../app/files/page-database.ts';
import { Uploader } from '../../app/files/uploader.ts';

/** Uploads like one more tab, until `closed` aborts. Resolves once it has read the outbox. */
export function emptyOutbox(name: string, store: SpaceApi, files: FilesFeature, closed: AbortSignal): Promise<void> {
  const database = new PageDatabase(name);
  const members = new Members(store, files);
  const outbox = new Outbox(database, crypto.getRandomValues(new Uint32Array(2)).join('-'));
  const channel = databaseNameOf(name);
  const shownAt = (key: string): { get(): unknown } => store.register(key);
  const uploader = new Uploader({ store, outbox, members, channel, closed, shownAt, uploaded: () => {} });
  closed.addEventListener('abort', () => {
    members.close();
    database.close();
  });
  return uploader.reload();
}

/** Removes the contents that members have. The user's own uploads stay. */
export async function clearCache(name: string, store: SpaceApi): Promise<void> {
  const database = new PageDatabase(name);
  try {
    await new Cache(store, database).keepOnly([]);
  } finally {
    database.close();
  }
}
