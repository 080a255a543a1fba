/**
 * Combines the descriptions in the store with the files that wait in a page's outbox.
 *
 * A *description* is the value of a file's register (src/core/protocol/files.ts). The *outbox* has the files that no
 * member has yet (outbox.ts).
 */
import { keyPrefix, typed } from '../../../crdts/encoding/path.ts';
import { registerConflicts } from '../../../crdts/types/register.ts';
import { Cursor, hubOf } from '../live/hub.ts';
import { type Follow, type Live, LiveValue } from '../live/live.ts';
import { isSameArray, share } from '../live/sharing.ts';
import { type LiveKey, live } from '../live/values.ts';
import { descriptionIn, descriptionsAmong } from '../../core/protocol/files.ts';
import type { SpaceApi } from '../../api/store/space/space-api.ts';
import type { FileInfo } from './file-info.ts';
import type { Upload } from './outbox.ts';
import type { Uploader } from './uploader.ts';

/** `value` is that of the key's register. The later version wins, as it will on the member. */
export function infoOf(key: string, value: unknown, waiting: Upload | undefined): FileInfo | undefined {
  const stored = descriptionIn(value);
  if (waiting === undefined || waiting.description.storedMs < (stored?.storedMs ?? 0))
    return stored && { key, ...stored, upload: null };
  const error = waiting.error && { code: waiting.error.code, message: waiting.error.message };
  return { key, ...waiting.description, upload: { bytes: waiting.sentBytes, error } };
}

/** All files under a key, the winner first. `values` are the concurrent values of its register. */
export function versionsOf(key: string, values: readonly unknown[], waiting: Upload | undefined): FileInfo[] {
  const stored = descriptionsAmong(values).map((description) => ({ key, ...description, upload: null }));
  const own = infoOf(key, undefined, waiting);
  if (own === undefined) return stored;
  const winner = infoOf(key, values[0], waiting) as FileInfo;
  const unseen = stored.filter(({ file }) => file !== own.file && waiting?.seen?.includes(file) === false);
  return [winner, ...[own, ...unseen].filter(({ file }) => file !== winner.file)];
}

/** Like `versionsOf`, but empty unless a file has lost, be it to a value that is no file. */
export function liveConflicts(store: SpaceApi, key: string, uploader: Uploader | undefined): Live<readonly FileInfo[]> {
  const hub = hubOf(store);
  const cursor = new Cursor(hub, typed(keyPrefix(key), 'register'));
  let values: readonly unknown[] = [];
  let list: readonly FileInfo[] | undefined;
  const get = (): readonly FileInfo[] => {
    cursor.pull(() => (values = registerConflicts(hub.source.entries(cursor.prefix), Date.now())));
    const waiting = uploader?.shown.get(key);
    const versions = versionsOf(key, values, waiting);
    const hasLoser = versions.length > 1 || infoOf(key, values[0], waiting) === undefined;
    return (list = share(list, hasLoser ? versions : []));
  };
  return new LiveValue(get, withUploads(cursor.follow, uploader));
}

/** `stored` is what the store has under `prefix`, in key order. */
export function listOf(
  prefix: string,
  stored: Iterable<Pick<LiveKey, 'key' | 'type' | 'value'>>,
  uploads: ReadonlyMap<string, Upload> = new Map(),
): FileInfo[] {
  const values = new Map<string, unknown>();
  for (const { key, type, value } of stored) if (type === 'register') values.set(key, value);
  const added = [...uploads.keys()].filter((key) => key.startsWith(prefix) && !values.has(key));
  const keys = added.length === 0 ? [...values.keys()] : [...values.keys(), ...added].sort(byCodePoints);
  return keys.flatMap((key) => infoOf(key, values.get(key), uploads.get(key)) ?? []);
}

/** The order of keys in the store. */
function byCodePoints(a: string, b: string): number {
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1);
}

export function liveList(store: SpaceApi, prefix: string, uploader: Uploader | undefined): Live<readonly FileInfo[]> {
  const keys = live(store, prefix);
  let inputs: readonly unknown[] = [];
  let list: readonly FileInfo[] = Object.freeze([]);
  const get = (): readonly FileInfo[] => {
    const current = [keys.get(), uploader?.shown] as const;
    if (isSameArray(inputs, current)) return list;
    inputs = current;
    const before = new Map(list.map((info) => [info.key, info]));
    const next = listOf(prefix, ...current).map((info) => share(before.get(info.key), info));
    return isSameArray(list, next) ? list : (list = Object.freeze(next));
  };
  return new LiveValue(
    get,
    withUploads((wake) => keys.subscribe(wake), uploader),
  );
}

function withUploads(follow: Follow, uploader: Uploader | undefined): Follow {
  return (wake) => {
    const stop = follow(wake);
    uploader?.listeners.add(wake);
    return () => {
      stop();
      uploader?.listeners.delete(wake);
    };
  };
}
