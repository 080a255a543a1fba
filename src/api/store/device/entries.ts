/**
 * The entries of the durable list of a device's spaces (src/runtime/leaves/space-list.ts). They are stored as JSON.
 *
 * Invariant: a tally in the list is never too low. An entry loses its tally, durably, before its space is loaded, and gets
 * a new one when the space has closed. After a crash, the spaces without a tally are loaded and counted. While the
 * list's storage stalls, `SpaceStorage` must remember the spaces that it loads, for `discover`.
 *
 * A *tally* counts the user's work in a space that is on no member (tally.ts). The field names of `Entry` and `Tally`
 * are stored, so they must not change.
 */
import { decodeUtf8, encodeUtf8 } from '../../../../crdts/encoding/bytes.ts';
import { isCount } from '../../../platform/system/checks.ts';
import { listKeyOf } from '../../../runtime/leaves/space-list.ts';
import type { Tally } from '../../types/device.ts';
import type { LocalSpace } from '../space/local-space.ts';

export interface Entry {
  readonly tally?: Tally | undefined;
  /** What the token said about the space when it was last loaded. Another token may have to evict data. */
  readonly rights?: string | undefined;
  /** The device had a share of a stock in it when it was last loaded. */
  readonly hasShares?: true;
  /** The last recovery window to which the space has returned its data, and the records that it sent. */
  readonly returned?: readonly [window: string, recordCount: number];
  /** The last version that it has fetched because it is kept up to date (kept-spaces.ts). */
  readonly version?: string | undefined;
  /** The space is being removed, and its storage may be incomplete. */
  readonly isErasing?: true;
}

/** A corrupt entry is one without a tally. */
export function entryOf(bytes: Uint8Array): Entry {
  try {
    const entry = JSON.parse(decodeUtf8(bytes)) as Entry;
    const { unsent, withheld, refused } = entry.tally ?? {};
    const isWhole = [unsent, withheld, refused].every((count) => isCount(count, 0, Number.MAX_SAFE_INTEGER));
    return isWhole || entry.isErasing === true ? entry : {};
  } catch {
    return {};
  }
}

/** Stores or deletes an entry. Resolves when that is durable or the storage stalls. It also works while the store is closing. */
export function saveEntry({ node, storage }: LocalSpace, name: string, entry: Entry | undefined): Promise<void> {
  const key = listKeyOf(name);
  node.keepAll(() => (entry === undefined ? storage.delete(key) : storage.put(key, encodeUtf8(JSON.stringify(entry)))));
  return node.flushUnlessStalled();
}
