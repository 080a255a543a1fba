/** The writes that a leaf cannot send because its token has stopped allowing them, as a live value. */
import type { Value } from '../../../crdts/encoding/value.ts';
import type { Definition } from '../collections/schema/definition.ts';
import type { Schema } from '../collections/schema/schema.ts';
import { attentionOf } from '../live/attention.ts';
import { type Live, LiveValue } from '../live/live.ts';
import { share } from '../live/sharing.ts';
import { type Source, sourceOf } from '../live/source.ts';
import { check } from '../../platform/system/checks.ts';
import type { Write } from '../../runtime/node/write.ts';
import type { AppStore } from '../../api/store/app-store.ts';
import { idle } from '../../platform/system/timers.ts';
import { declaredIn, describe, type Unsaved, type UnsavedWrite } from './describe.ts';
import type { WithheldWrite } from '../../api/access/local.ts';

export type { WithheldWrite };

/** The length of the list. Further writes stay stored, and appear as others are dismissed. */
export const WITHHELD_LISTED_MAX = 1_000;
/** Withheld writes are not records, so they can change without a step of the live values. */
const POLL_MS = 500;

const lists = new WeakMap<Source, WithheldWrites>();

export interface WithheldWrites extends Live<readonly WithheldWrite[]> {
  /**
   * Deletes a write from the device. Resolves when that is durable, also if the id is unknown. Throws `InvalidOption`
   * or `StorageClosed`.
   */
  readonly dismiss: (id: string) => Promise<void>;
}

/** Returns the store's withheld writes. They survive restarts until they are dismissed. A closed store lists none. */
export function withheldWrites(store: AppStore<Write>): WithheldWrites {
  const source = sourceOf(store);
  if (!lists.has(source)) lists.set(source, listOf(source));
  return lists.get(source) as WithheldWrites;
}

/** Describes withheld writes like a refused action: as changes to rows, documents, files and other keys. Throws `InvalidOption`. */
export function describeWithheld(
  items: readonly WithheldWrite[],
  collections: Schema | readonly (Schema | Definition)[] = [],
): Unsaved {
  const writes = items.map(({ key, fields, type, value, isDelete }): UnsavedWrite => {
    const isOn = isDelete ? undefined : true;
    if (type.startsWith('set')) return { key, fields, type, element: value as Value, value: isOn };
    if (type.startsWith('flag')) return { key, fields, type, value: value === true || undefined };
    return { key, fields, type, value: type === 'document' ? isOn : value };
  });
  return describe(writes, declaredIn(collections));
}

function listOf(source: Source): WithheldWrites {
  const { store } = source;
  const { withheld } = source.shared;
  const wakes = new Set<() => void>();
  let list: readonly WithheldWrite[] = Object.freeze([]);
  let isOpen = store.status().state === 'open';
  store.on('closing', () => (isOpen = false));
  const get = (): readonly WithheldWrite[] => {
    const items: WithheldWrite[] = [];
    const known = new Map(list.map((item) => [item.id, item]));
    if (isOpen)
      for (const item of withheld.list(known, store.status().space?.state === 'deleted'))
        if (items.push(item) === WITHHELD_LISTED_MAX) break;
    return (list = share(list, items));
  };
  const { subscribe } = new LiveValue(get, (wake) => {
    const timer = idle(setInterval(wake, POLL_MS));
    const stop = source.onStep((paths) => paths === null && wake());
    wakes.add(wake);
    return () => {
      clearInterval(timer);
      stop();
      wakes.delete(wake);
    };
  });
  const dismiss = async (id: string): Promise<void> => {
    check('id', id, typeof id === 'string' && /^([0-9a-f]{2}){10,16}$/.test(id), 'the id of a withheld write');
    await withheld.dismiss(id);
    for (const wake of wakes) wake();
  };
  return { get, subscribe: attentionOf(source).counting('withheld', subscribe), dismiss };
}
