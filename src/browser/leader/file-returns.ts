/**
 * Decides when the leader looks for cached files whose contents the members have lost (src/app/files/returner.ts).
 *
 * Contents are lost with the members that had them, and a restored member has a new id. So a page looks once after the
 * members have changed, and not at each reconnect. It also looks after each recovery window to which it has returned its
 * records, which covers a disk that was rolled back. It stores these ids when it has finished, so a reload in between
 * looks again. A page without files loads no further code.
 *
 * To *return* a file is to upload its cached contents again. `home` is the store's default space.
 */
import type { FilesFeature } from '../../api/store/features/feature.ts';
import type { LocalSpace } from '../../api/store/space/local-space.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import { encodeUtf8, toByteString } from '../../../crdts/encoding/bytes.ts';
import { backoffMs } from '../../core/cluster/backoff.ts';
import { isMissing } from '../../platform/storage/indexeddb/side-database.ts';
import { idle, type Timer } from '../../platform/system/timers.ts';

/** A stored key. Its value has the ids of the members, and of the last recovery window, at the last finished pass. */
const CHECKED_KEY = 'h\0\0F';
/** The pause after an unfinished pass doubles between these. */
const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 5 * 60_000;

/** One attempt to return the files of all spaces. */
export interface ReturnPass {
  /** Aborts when this tab stops leading. */
  readonly signal: AbortSignal;
  /** The databases that earlier passes for the same members have finished. */
  readonly finished: Set<string>;
}

/** Opens a space for a pass. */
export type ReturnSite = () => Promise<{
  readonly api: SpaceApi;
  readonly files: FilesFeature | undefined;
  readonly release?: () => void;
}>;

/** Returns the files in the database `name`. Resolves with whether none is left. Never rejects. */
export async function returnFilesIn(
  name: string,
  open: ReturnSite,
  { signal, finished }: ReturnPass,
): Promise<boolean> {
  try {
    if (finished.has(name) || (await isMissing(`hearsay files: ${name}`))) return true;
    const { returnFiles } = await import('../../app/files/returner.ts');
    signal.throwIfAborted();
    const { api, files, release } = await open();
    if (await returnFiles(name, api, files as FilesFeature, signal).finally(release)) finished.add(name);
  } catch {
    // The next pass tries again.
  }
  return finished.has(name);
}

/** Runs until `home` stops. `inSpaces` is like `returnFilesIn`, for all named spaces. */
export function watchMembers(name: string, home: LocalSpace, inSpaces: (pass: ReturnPass) => Promise<boolean>): void {
  const { node, context, emitter } = home;
  const api = context.space as SpaceApi;
  const stopped = new AbortController();
  const windowNow = (): string | null => home.replica.returns?.lastWindow ?? null;
  let window = windowNow();
  const membersNow = (): string => [...[...node.memberIds()].sort(), ...(window === null ? [] : [window])].join();
  let checked = toByteString(home.storage.get(CHECKED_KEY) ?? new Uint8Array(0));
  let attempt = { members: checked, finished: new Set<string>(), retryCount: 0 };
  let isRunning = false;
  let timer: Timer | undefined;

  const runIn = (delayMs: number): void => {
    clearTimeout(timer);
    emitter.off('status', runIfConnected);
    if (!home.isOver && !isRunning && membersNow() !== checked) timer = idle(setTimeout(runIfConnected, delayMs));
  };
  const runIfConnected = (): void => {
    emitter.off('status', runIfConnected);
    if (home.isOver) return;
    if (api.status().leaf?.offlineSinceMs === null) void run();
    else emitter.on('status', runIfConnected);
  };
  const run = async (): Promise<void> => {
    const members = membersNow();
    if (members !== attempt.members) attempt = { members, finished: new Set(), retryCount: 0 };
    const pass = { signal: stopped.signal, finished: attempt.finished };
    isRunning = true;
    const results = await Promise.all([
      returnFilesIn(name, async () => ({ api, files: context.features.files }), pass),
      inSpaces(pass).catch(() => false),
    ]);
    isRunning = false;
    if (home.isOver) return;
    if (!results.includes(false)) node.keep(CHECKED_KEY, encodeUtf8((checked = members)));
    runIn(members === membersNow() ? backoffMs(attempt.retryCount++, RETRY_MS_MIN, RETRY_MS_MAX) : 0);
  };

  home.attach({
    membersChanged: () => runIn(0),
    moved: () => {
      if (window === windowNow()) return false;
      window = windowNow();
      runIn(0);
      return false;
    },
  });
  for (const event of ['closing', 'stopped'] as const)
    emitter.on(event, () => {
      clearTimeout(timer);
      stopped.abort();
    });
  runIn(0);
}
