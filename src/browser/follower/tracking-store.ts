/**
 * The entries of a mirror (mirror.ts). It announces each record before a frame changes it, and notes which have changed.
 * A frame has whole packs (crdts/packed/pack.ts), so their records are compared. The log also repeats unchanged entries.
 */
import { isSameBytes } from '../../../crdts/encoding/bytes.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import { isRecordKey, isRemovalKey, mapKeyOf, pathOfRecordKey } from '../../../crdts/engine/key-layout.ts';
import type { Lists } from '../../../crdts/lists/list-counts.ts';
import type { Key, OrderedStore } from '../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../crdts/ordered/stored-map.ts';
import { bytesOf, decodePack, type Pack } from '../../../crdts/packed/pack.ts';
import { PackedStore } from '../../../crdts/packed/packed-store.ts';
import type { BlankRanges } from '../../../crdts/records/blank-ranges.ts';
import { decodeStoredRecord, type Entry } from '../../../crdts/records/record.ts';
import type { KeyHook } from '../../api/store/space/context.ts';
import { LoadedStore } from '../../platform/storage/indexeddb/loaded-store.ts';

/** Beyond this many, changed paths are not tracked individually, and watches recheck everything. */
const CHANGED_MAX = 10_000;

type Change = readonly [key: Key, before: Uint8Array | undefined, after: Uint8Array | undefined];

export class TrackingStore extends LoadedStore {
  /** The entries as the engine sees them. */
  seen: OrderedStore & KeyHook = this;
  changed: Set<Path> | null = new Set();
  /** True if the pending removals have changed. */
  haveRemovalsChanged = false;
  readonly #lists: Lists;
  readonly #blanks: BlankRanges;
  #packed: PackedStore | undefined;

  constructor(lists: Lists, blanks: BlankRanges) {
    super();
    this.#lists = lists;
    this.#blanks = blanks;
  }

  /** Call it after loading a store with the packed layout. */
  usePacks(): void {
    this.seen = this.#packed = new PackedStore(this);
  }

  /**
   * Applies what `write` puts and deletes. All of it is announced first, because how a record reads depends on other keys,
   * such as the index of marks.
   */
  applyFrame(write: (store: Pick<OrderedStore, 'put' | 'delete'>) => void): void {
    const written = new Map<Key, Uint8Array | undefined>();
    write({ put: (key, value) => void written.set(key, value), delete: (key) => void written.set(key, undefined) });
    const entries = Array.from(written, ([key, value]): Change => [key, this.get(key), value]).filter(isChange);
    const changes = entries.flatMap((entry) =>
      this.#packed && mapKeyOf(entry[0]) === entry[0] ? this.#changesInPack(entry) : [entry],
    );
    for (const [key, , after] of changes) this.seen.changing?.(key, after);
    for (const [key, , after] of entries)
      if (after === undefined) this.delete(key);
      else this.put(key, after);
    this.#packed?.forget();
    for (const change of changes) this.#note(change);
  }

  #changesInPack([map, ...versions]: Change): Change[] {
    const [before, after] = versions.map((bytes) => bytes && decodePack(bytes));
    const [had, has] = [recordsOf(map, before), recordsOf(map, after)];
    // A later frame may delete the loose records, but they are hidden from now on.
    if (before?.hasLoose && !after?.hasLoose)
      for (const [key, value] of this.range(`${map}\0`, endOfKeys(map))) had.set(key, value);
    const keys = new Set([...had.keys(), ...has.keys()]);
    return Array.from(keys, (key): Change => [key, had.get(key), has.get(key)]).filter(isChange);
  }

  #note([key, ...versions]: Change): void {
    if (isRemovalKey(key)) this.haveRemovalsChanged = true;
    if (!isRecordKey(key)) return;
    const path = pathOfRecordKey(key);
    if (!this.#lists.isEmpty) this.#lists.changed(path, ...versions.map(entriesOf));
    this.#blanks.forget(path);
    this.changed?.add(path);
    if (this.changed !== null && this.changed.size > CHANGED_MAX) this.changed = null;
  }
}

const isChange = ([, before, after]: Change): boolean =>
  before && after ? !isSameBytes(before, after) : before !== after;

const recordsOf = (map: Key, pack: Pack | null | undefined): Map<Key, Uint8Array> =>
  new Map(pack?.values.map((value, at) => [map + pack.suffixes[at], bytesOf(value)]));

const entriesOf = (row: Uint8Array | undefined): readonly Entry[] => (row && decodeStoredRecord(row)?.entries) ?? [];
