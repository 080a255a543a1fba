/** The writes of this leaf that members have refused, as a live value. */
import { endOfPrefix } from '../../crdts/path.ts';
import { namesOf } from '../../crdts/record.ts';
import { replaceChunks } from '../../crdts/types/chunks.ts';
import { registerValue } from '../../crdts/types/register.ts';
import type { Value } from '../../crdts/value.ts';
import { type Notice, NOTICES, type StoredNotice } from '../cluster/notices.ts';
import { hubOf } from '../live/hub.ts';
import { type Live, LiveValue } from '../live/live.ts';
import { share } from '../live/sharing.ts';
import { hostOf, type Source } from '../live/source.ts';
import { unrecorded } from '../live/unrecorded.ts';
import { check } from '../node/checks.ts';
import type { Write } from '../node/write.ts';
import type { AppStore } from '../store/app-store.ts';
import { idle } from '../system/timers.ts';

/** One record of a batch that a member refused. */
export interface RefusedWrite extends Omit<Notice, 'value'> {
  readonly id: string;
  /**
   * A register's value, the amount added to a counter, or true for a flag or element that was turned on. Undefined for
   * a delete and for a document.
   */
  readonly value: Value | undefined;
}

export interface RefusedWrites extends Live<readonly RefusedWrite[]> {
  /**
   * Deletes an item from the device, and later from the members. Resolves when that is durable here, also if the id is
   * unknown. Throws `InvalidOption` or `StorageClosed`.
   */
  readonly dismiss: (id: string) => Promise<void>;
}

/** Notices are system records, which the steps of live values do not report. */
const POLL_MS = 500;

/**
 * Returns the refused writes of a leaf, oldest first. They survive restarts until they are dismissed or 90 days old. A
 * member and a closed store list none.
 */
export function refusedWrites(store: AppStore<Write>): RefusedWrites {
  const { source, values } = hubOf(store);
  return values.get('refused', () => listOf(source));
}

function listOf(source: Source): RefusedWrites {
  const { store } = source;
  const host = hostOf(store);
  const { state, role } = store.status();
  let isListed = state === 'open' && role === 'leaf';
  store.on('closing', () => (isListed = false));
  let list: readonly RefusedWrite[] = Object.freeze([]);
  const get = (): readonly RefusedWrite[] => {
    const items: RefusedWrite[] = [];
    for (const [path, entries] of isListed ? host.scan(NOTICES, endOfPrefix(NOTICES)) : []) {
      const stored = registerValue(entries, Date.now()) as StoredNotice | undefined;
      if (stored === undefined) continue;
      const { user: _, ...notice } = stored;
      items.push({ id: path.slice(NOTICES.length), ...notice, value: notice.value });
    }
    return (list = share(list, items));
  };
  const { subscribe } = new LiveValue(get, (wake) => {
    const timer = idle(setInterval(wake, POLL_MS));
    const stop = source.onStep((paths) => paths === null && wake());
    return () => {
      clearInterval(timer);
      stop();
    };
  });
  const dismiss = async (id: string): Promise<void> => {
    check('id', id, typeof id === 'string' && /^[0-9a-f-]{1,100}$/.test(id), 'the id of a refused write');
    const path = NOTICES + id;
    // Another tab can apply this kind of edit to a system record.
    await unrecorded(source, () => host.write([replaceChunks(path, namesOf(host.entries(path)))]));
  };
  return { get, subscribe, dismiss };
}
