/**
 * Sends a file to a member, which then writes its description.
 *
 * src/core/protocol/files.ts explains descriptions, hash lists and the requests. A *chunk* here is a piece of a file's
 * contents, and a *block* is a sequence of those (blocks.ts).
 */
import { concat } from '../../../crdts/encoding/bytes.ts';
import { HearsayError, hasCode } from '../../../crdts/errors/error.ts';
import { pause } from '../../platform/system/abort.ts';
import {
  CHUNK_BYTES,
  type ContentsId,
  chunkCountOf,
  descriptionIn,
  descriptionsAmong,
  type FileDescription,
  REPLICATE_MS_MAX,
  REQUESTS_MAX,
} from '../../core/protocol/files.ts';
import type { Level } from '../../core/protocol/terms.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { BLOCK_CHUNKS, blockCountOf, blockOf, chunksOf, type Contents, type Hasher, sizeOf } from './blocks.ts';
import type { Members, Wait } from './members.ts';
import { throughStalls } from '../../platform/system/stalled-waits.ts';
import type { AskMember } from '../../api/access/features.ts';

/** The interval between polls for a pending description, and the number of polls between requests to the member. */
const POLL_MS = 10;
const POLLS_PER_REQUEST = 20;
/** The description never arrives if the leaf has stopped holding its key. */
const DESCRIPTION_WAIT_MS = 30_000;
/** How long a file that comes back waits for the writes before it. */
const EARLIER_WRITES_MS = 5_000;
/** How long a refused file waits for the writes before it, which may be those of a long time offline. */
const REFUSED_WAIT_MS = 30_000;

export interface Outgoing {
  readonly key: string;
  readonly description: FileDescription;
  /** For this and `isLoser`, see `Succession` in src/core/protocol/files.ts. */
  readonly replaces: readonly string[] | undefined;
  readonly isLoser?: boolean | undefined;
  readonly hashes: Uint8Array;
  readonly blockAt: (index: number) => Promise<Uint8Array>;
}

export const idOf = (key: string, { file, hash }: FileDescription): ContentsId => ({ key, file, hash });

/** Returns the hash list. Passes each block to `each` before it reads the next. */
export async function hashListOf(
  contents: Contents,
  hasher: Hasher,
  each: (block: Uint8Array, index: number) => unknown,
): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  for (let index = 0; index < blockCountOf(sizeOf(contents)); index++) {
    const block = await blockOf(contents, index);
    parts.push(await hasher.ofChunks(block));
    await each(block, index);
  }
  return concat(parts);
}

/** Resolves when a member has the file durably. Skips the chunks that the member has from an earlier attempt. */
export async function upload(
  store: SpaceApi,
  members: Members,
  outgoing: Outgoing,
  wait: Wait,
  sent: (bytes: number) => void,
): Promise<void> {
  try {
    await send(members, outgoing, wait, sent);
  } catch (error) {
    if (!hasCode(error, ['WriteRefused']) || !store.status().leaf) throw error;
    // A file has its own connection, so it may overtake the insert of the row that a rule looks for.
    await store.synced({ timeoutMs: REFUSED_WAIT_MS, signal: wait.signal }).catch(() => {});
    await send(members, outgoing, wait, sent);
  }
}

function send(members: Members, outgoing: Outgoing, wait: Wait, sent: (bytes: number) => void): Promise<void> {
  const { key, description, replaces, isLoser, hashes } = outgoing;
  const id = idOf(key, description);
  return members.attempt(key, wait, async (ask) => {
    const { count = 0 } = await ask({ ...id, type: 'begin', description, replaces }, hashes);
    await sendChunks(members, ask, outgoing, count, sent);
    await ask({ ...id, type: 'commit', description, replaces, isLoser });
  });
}

/** Sends the chunks from number `count` on. */
export async function sendChunks(
  members: Members,
  ask: AskMember,
  { key, description, blockAt }: Pick<Outgoing, 'key' | 'description' | 'blockAt'>,
  count: number,
  sent: (bytes: number) => void,
): Promise<void> {
  const id = idOf(key, description);
  const writes: Promise<number>[] = [];
  const awaitOldest = async (): Promise<void> => sent(await (writes.shift() as Promise<number>));
  let chunks: Uint8Array[] = [];
  for (let index = count; index < chunkCountOf(description.size); index++) {
    if (index === count || index % BLOCK_CHUNKS === 0)
      chunks = chunksOf(await blockAt(Math.floor(index / BLOCK_CHUNKS)));
    const bytes = Math.min((index + 1) * CHUNK_BYTES, description.size);
    const write = ask({ ...id, type: 'write', index }, chunks[index % BLOCK_CHUNKS]).then(() => bytes);
    // Only the first failure is awaited.
    write.catch(() => {});
    writes.push(write);
    // Some chunks wait behind the window, so that the line stays full while the next block is read.
    while (writes.length >= members.windowSize + REQUESTS_MAX) await awaitOldest();
  }
  while (writes.length > 0) await awaitOldest();
}

/** After an upload, resolves when `w` members have the file. Throws `QuorumNotReached`, `QuorumImpossible`. */
export async function replicate(
  members: Members,
  key: string,
  description: FileDescription,
  w: Level,
  wait: Wait,
): Promise<void> {
  const untilMs = performance.now() + wait.timeoutMs;
  const isOutdated = (): boolean => performance.now() >= untilMs;
  try {
    await members.attempt(key, { ...wait, isOutdated }, async (ask) => {
      const timeoutMs = Math.ceil(Math.min(Math.max(1, untilMs - performance.now()), REPLICATE_MS_MAX));
      await ask({ ...idOf(key, description), type: 'replicate', description, w, timeoutMs });
    });
  } catch (error) {
    throw hasCode(error, ['FileUnavailable']) ? noQuorum(key, error as HearsayError) : error;
  }
}

export const noQuorum = (key: string, cause: HearsayError): HearsayError =>
  new HearsayError(
    'QuorumNotReached',
    `${cause.message} The file is kept and will replicate.`,
    { key, isKept: true },
    cause,
  );

/** Makes a member describe contents that it still has. Throws like `Members.find`. */
export function restoreOnMember(
  store: SpaceApi,
  members: Members,
  key: string,
  description: FileDescription,
  wait: Wait,
  replaces: readonly string[] | undefined,
): Promise<void> {
  return members.find(key, wait, async (ask) => {
    // Earlier writes may make room in the quota, or create what a rule looks for.
    if (store.status().leaf) await store.synced({ timeoutMs: EARLIER_WRITES_MS, signal: wait.signal }).catch(() => {});
    return ask({ ...idOf(key, description), type: 'restore', description, replaces, isLoser: true });
  });
}

/** What a store shows under a key. An app's live values may show a description later than its handles do. */
export interface Shown {
  get(): unknown;
}

/**
 * Hides `value` until the member's write of a choice among conflicts (`Files.resolve`) has arrived. The chosen file may
 * have been the winner all along, and `described` would then resolve before the other files are gone.
 */
export const onceChosen = (
  store: SpaceApi,
  value: Shown,
  { key, description, replaces = [] }: Pick<Outgoing, 'key' | 'description' | 'replaces'>,
): Shown => ({
  get() {
    const [winner, ...losers] = descriptionsAmong(store.register(key).conflicts());
    const isDue = (winner?.storedMs ?? 0) < description.storedMs && losers.some(({ file }) => replaces.includes(file));
    return isDue ? undefined : value.get();
  },
});

/** Whether the key describes the file, as its winner or as a conflict. */
export const hasVersion = (store: SpaceApi, { key, file }: ContentsId): boolean =>
  descriptionsAmong(store.register(key).conflicts()).some((version) => version.file === file);

/** After an upload, resolves when `value` is the description, or when the file is a conflict or has been replaced. */
export async function described(
  store: SpaceApi,
  value: Shown,
  members: Members,
  id: ContentsId,
  wait: Wait,
): Promise<void> {
  const untilMs = performance.now() + DESCRIPTION_WAIT_MS;
  for (let polls = 1; descriptionIn(value.get())?.file !== id.file && performance.now() < untilMs; polls++) {
    await pause(POLL_MS, wait.signal);
    if (polls % POLLS_PER_REQUEST !== 0) continue;
    const { isCurrent, isListed } = await members.attempt(id.key, wait, (ask) => ask({ ...id, type: 'current' }));
    if (isCurrent !== true && (isListed !== true || hasVersion(store, id))) return;
  }
  await throughStalls(() => store.flush());
}

/** Frees the chunks of an upload that will not finish. If that fails, the member frees them later. */
export function abandon(members: Members, id: ContentsId, signal: AbortSignal): void {
  members
    .attempt(id.key, { timeoutMs: 0, signal }, (ask) => ask({ ...id, type: 'cancel', deletes: [] }))
    .catch(() => {});
}
