/**
 * Returns the contents that a page has and the members have lost. After a restore from a backup, devices resend the
 * descriptions of newer files, but only a page's cache may still have their contents.
 *
 *     ask which are missing ─▶ add them to the outbox ─▶ wait for the descriptions to be sent ─▶ return each
 *
 * The outbox entries keep the blocks from being evicted, and count as unsent work. A member takes contents only for a
 * description that it has, which may have to come from another device. Such a file is left for a later call.
 *
 * src/browser/leader/file-returns.ts decides when to call. This file is loaded on demand, also without `hearsay/files`.
 */
import { hasCode } from '../../../crdts/errors/error.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { Cache } from './cache.ts';
import { Members, type Wait } from './members.ts';
import { type ListedFile, listedFile, missingAmong } from './missing.ts';
import { Outbox } from './outbox.ts';
import { databaseNameOf, HASH_LIST, nameOf, PageDatabase } from './page-database.ts';
import { idOf, sendChunks } from './upload.ts';
import type { FileAccess } from '../../api/access/features.ts';

/** How long to keep trying without progress, and to wait for the members to get this leaf's records. */
const WAIT_MS = 10_000;

/**
 * `name` is that of the space's database. Resolves with false if a file is left for a later call. Throws like
 * `Members.attempt` and `PageDatabase.run`, and may then be called again.
 */
export async function returnFiles(
  name: string,
  store: SpaceApi,
  files: FileAccess,
  signal: AbortSignal,
): Promise<boolean> {
  const database = new PageDatabase(name);
  const members = new Members(store, files);
  const outbox = new Outbox(database, '');
  const channel = new BroadcastChannel(databaseNameOf(name));
  const wait = { timeoutMs: WAIT_MS, signal };
  try {
    const earlier = (await outbox.all()).filter(({ state, isReturning }) => isReturning || state === 'committed');
    const held = [
      ...(await new Cache(store, database).listed()),
      ...earlier.flatMap(({ key, description }) => listedFile(store, key, description.file) ?? []),
    ];
    const missing = await outbox.beginReturns(await missingAmong(members, [...byName(held).values()], wait));
    const returning = byName(missing);
    for (const entry of earlier) if (!returning.has(entry.name)) await outbox.endReturn(entry.name);
    if (earlier.length + returning.size > 0) channel.postMessage(null);
    if (returning.size > 0) await store.synced(wait).catch(() => {});
    let isDone = true;
    for (const [entry, file] of returning) {
      const isSettled = await returnFile(members, file, (index) => outbox.blockAt(entry, index), wait);
      if (!isSettled && listedFile(store, file.key, file.description.file) !== undefined) isDone = false;
      await outbox.endReturn(entry);
      channel.postMessage(null);
    }
    return isDone;
  } finally {
    channel.close();
    members.close();
    database.close();
  }
}

const byName = (files: readonly ListedFile[]): Map<string, ListedFile> =>
  new Map(files.map((file) => [nameOf(file.key, file.description.file), file]));

/** Resolves with false if the member may take the contents later. */
async function returnFile(
  members: Members,
  { key, description }: ListedFile,
  blockAt: (index: number) => Promise<Uint8Array>,
  wait: Wait,
): Promise<boolean> {
  const request = { ...idOf(key, description), type: 'return' } as const;
  try {
    const hashes = description.size === 0 ? new Uint8Array(0) : await blockAt(HASH_LIST);
    return await members.attempt(key, wait, async (ask) => {
      const { count, isStored = false } = await ask(request, hashes);
      if (count === undefined) return isStored;
      await sendChunks(members, ask, { key, description, blockAt }, count, () => {});
      return (await ask(request, hashes)).isStored === true;
    });
  } catch (error) {
    // The user's allowance is full.
    if (hasCode(error, ['WriteRefused'])) return false;
    // This device cannot help: it may only read the key, or its copy is corrupt.
    if (hasCode(error, ['NotPermitted', 'FileCorrupt', 'InvalidRequest'])) return true;
    throw error;
  }
}
