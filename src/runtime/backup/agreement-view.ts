/**
 * Copies the view of the agreement table into a backup's header, and back. Every backup has the whole view, also an
 * incremental one: it is at most about 8 MiB. Builds without agreement ignore it and restore the rest.
 */
import { Reader, refuseUnless, Writer } from '../../../crdts/encoding/bytes.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { VIEW_END, VIEW_KEY } from '../agreement/view-keys.ts';

/** Returns the stored entries in base64url, or '' if there is no view. */
export function packView(store: OrderedStore): string {
  const writer = new Writer();
  for (const [key, value] of store.range(VIEW_KEY, VIEW_END)) {
    writer.byteStringBlob(key);
    writer.blob(value);
  }
  return Buffer.from(writer.view()).toString('base64url');
}

/** Throws `Malformed`. */
export function unpackView(packed: string, store: OrderedStore): void {
  for (const reader = new Reader(Buffer.from(packed, 'base64url')); !reader.done; ) {
    const key = reader.byteStringBlob();
    refuseUnless(key.startsWith(VIEW_KEY), 'a saved view');
    store.put(key, reader.blobCopy());
  }
}
