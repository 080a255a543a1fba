/**
 * Reads what a browser keeps of a store or a space, without opening it. That takes nothing from a tab that has it open,
 * and creates no database.
 *
 * docs/reference/FORMATS.md describes the database, with its log, segments and blocks. A space is *lost* if its user
 * may no longer read it (`Tally` in src/api/types/device.ts).
 */
import { refusedCountIn, withheldCountIn } from '../../api/store/destroying.ts';
import { withheldIn } from '../../api/store/space/withheld-items.ts';
import { countUploads, type UploadState } from '../../app/files/withheld.ts';
import { savedIdentity } from '../../core/cluster/identity.ts';
import { PendingRemovals } from '../../core/replica/data/pending-removals.ts';
import { Database, denied, isCleared } from '../../platform/storage/indexeddb/indexeddb-frames.ts';
import { userOf } from '../../runtime/leaves/sign-in.ts';
import { UnsentWrites } from '../../runtime/leaves/unsent-writes.ts';
import { lastCopyCountIn } from '../../core/replica/recovery/kept-data.ts';
import { Mirror } from '../follower/mirror.ts';
import { fileEntries } from './file-entries.ts';
import { rescued } from './rescue.ts';
import { spacesAmong } from '../spaces/space-names.ts';
import { ownerOf } from '../spaces/space-owner.ts';
import { tabChannel } from '../tabs/tabs.ts';

/** How long to wait for a leader tab's status. Without an answer, the count on the disk applies. */
const LEADER_MS = 1_000;
/** In the place of a tab's name, for what is not a tab. */
export const NO_TAB = '-';

/** The name of the database with agreement's saved views. src/browser/store/agreement.ts repeats it. */
export const viewsOf = (name: string): string => `hearsay agreed: ${name}`;

/** Returns the spaces of the store `name` that have a database, whichever user and release made it. */
export async function storedSpaces(name: string): Promise<string[]> {
  try {
    const databases = (await indexedDB.databases?.()) ?? [];
    return spacesAmong(
      name,
      databases.map((each) => each.name ?? ''),
    );
  } catch (error) {
    throw denied(name, 'IndexedDB', error);
  }
}

export interface Stored {
  /** Undefined if no user was ever named, or if the database cannot be read and has no recorded owner. */
  readonly user: string | undefined;
  /** Returns the number of writes and files that are on no member. A database that cannot be read counts as one. */
  unsentCount(): Promise<number>;
}

/** Loads the database `name` for a moment. */
export async function readStored(name: string): Promise<Stored> {
  const mirror = new Mirror({ name, mustExist: true }, () => {});
  let user: string | undefined;
  let written = 0;
  let other = 0;
  let isLost = false;
  try {
    await mirror.catchUp();
    const { engine, marks, storeId } = mirror;
    user = userOf(engine.store);
    // No member acknowledges the writes of a lost space. They count until they are dismissed, as in its tally.
    isLost = savedIdentity(engine.store)?.interests?.length === 0;
    written = (isLost ? 0 : new UnsentWrites(engine, () => false).count) + new PendingRemovals(engine).size;
    other = isLost
      ? [...withheldIn(engine.store)].length
      : withheldCountIn(engine.store) + lastCopyCountIn(engine.store);
    other += refusedCountIn(engine.store);
    for (const { tab, writes } of rescued(name, storeId, NO_TAB))
      other += writes.filter(({ number }) => number > (marks.get(tab) ?? 0)).length;
  } catch (error) {
    if (!isCleared(error)) other++;
    user ??= ownerOf(name);
  } finally {
    mirror.close();
  }
  // A leader saves a member's acknowledgement only after it has reported it to the app.
  const unsentCount = async (): Promise<number> =>
    (written && ((await unsentAtLeader(name)) ?? written)) + other + (await uploadCountOf(name, isLost));
  return { user, unsentCount };
}

function unsentAtLeader(name: string): Promise<number | undefined> {
  return new Promise((resolve) => {
    const end = (count?: number): void => {
      clearTimeout(timer);
      channel.send({ type: 'bye', tab: NO_TAB });
      channel.close();
      resolve(count);
    };
    const timer = setTimeout(end, LEADER_MS);
    const channel = tabChannel(name, (message) => message.type === 'leads' && end(message.status.leaf?.onlyHere));
    channel.send({ type: 'who', tab: NO_TAB });
  });
}

/** Returns the size of the log, the blocks and the files' contents, in bytes. */
export async function bytesOf(name: string): Promise<number> {
  const database = new Database({ name, mustExist: true });
  let bytes = 0;
  try {
    await database.read(
      0,
      (_, frame) => (bytes += frame.length),
      (segments) => (bytes = segments.reduce((sum, each) => sum + each.bytes.length, 0)),
    );
  } catch (error) {
    if (!isCleared(error)) throw database.failureOf(error);
  } finally {
    database.close();
  }
  for (const { size } of await fileEntries<{ size: number }>(name, 'cached')) bytes += size;
  for (const { state, isReturning, description } of await fileEntries<UploadEntry>(name, 'uploads'))
    if (state !== 'deleted' && !isReturning) bytes += description.size;
  return bytes;
}

/** See src/app/files/outbox.ts. */
interface UploadEntry extends UploadState {
  readonly description: { readonly size: number };
}

/** Reads the outbox, even if the page has not loaded `hearsay/files`. */
export const uploadsOf = (name: string): Promise<UploadState[]> => fileEntries(name, 'uploads');

/** Returns the number of uploads and deletes of files that no member has. */
export async function uploadCountOf(name: string, isLost = false): Promise<number> {
  const { unsent, withheld } = countUploads(await uploadsOf(name), isLost);
  return unsent + withheld;
}
