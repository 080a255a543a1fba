/**
 * When a copy of a space next has to be searched for file contents that can be freed (src/runtime/files/sweeper.ts). The
 * time becomes part of the directory row, so an unloaded space is loaded for it.
 *
 * A search is due after a file's header or description has changed. The sweeper then sets the next time. The time is a
 * local key, written with the batch that causes it. A copy that has files and lacks the key is due at once: it was
 * restored from a backup, or written by an earlier release.
 *
 * A file's *description* is the value at its key. Its *header* and contents are system records
 * (src/runtime/files/records.ts). directory.ts describes the directory's rows.
 */
import { encodeUtf8, toByteString } from '../../../crdts/encoding/bytes.ts';
import type { Path } from '../../../crdts/encoding/path.ts';
import type { StoredRecord } from '../../../crdts/records/record.ts';
import type { OrderedStore } from '../../../crdts/ordered/store.ts';
import { endOfKeys } from '../../../crdts/ordered/stored-map.ts';
import { FILE_CONTENTS, FILE_HEADERS } from '../protocol/file-paths.ts';
import { describedBytesOf } from '../inspect/record-bytes.ts';
import { RECORD_KEYS } from '../../../crdts/engine/key-layout.ts';

/** A wall-clock time in decimal, or `Infinity`. */
const DUE_KEY = 'h\0\0f';
const HEADER_RECORDS = RECORD_KEYS + FILE_HEADERS;

/** Infinity if no search is needed. Undefined if the copy has never had a file. */
export function storedFileDueMs(store: Pick<OrderedStore, 'get' | 'range'>): number | undefined {
  const stored = store.get(DUE_KEY);
  if (stored !== undefined) return Math.max(0, Number(toByteString(stored)) || 0);
  for (const _ of store.range(HEADER_RECORDS, endOfKeys(HEADER_RECORDS), { limit: 1 })) return 0;
  return undefined;
}

export class FileWork {
  /** Counts the changes that need a search. */
  changeCount = 0;
  /** Called after each of those, from within the replica. It must not call the replica. */
  onChange: (() => void) | undefined;
  readonly #store: OrderedStore;
  readonly #touched: () => void;
  #dueMs: number | undefined;

  constructor(store: OrderedStore, touched: () => void) {
    this.#store = store;
    this.#touched = touched;
    this.#dueMs = storedFileDueMs(store);
  }

  get dueMs(): number {
    return this.#dueMs ?? Number.POSITIVE_INFINITY;
  }

  changed(path: Path, before: StoredRecord): void {
    if (!path.startsWith(FILE_HEADERS) && (this.#dueMs === undefined || !wasInUse(path, before))) return;
    this.changeCount++;
    this.setDue(0);
    this.onChange?.();
  }

  setDue(dueMs: number): void {
    if (dueMs === this.#dueMs) return;
    this.#dueMs = dueMs;
    this.#store.put(DUE_KEY, encodeUtf8(String(dueMs)));
    this.#touched();
  }
}

/** Whether the record kept contents from being freed: as their description, or for an undo. */
const wasInUse = (path: Path, { entries }: StoredRecord): boolean =>
  entries.some(
    ({ kind, body, expires }) =>
      kind === 'live' && (path.startsWith(FILE_CONTENTS) ? expires !== 0 : describedBytesOf(path, body) !== undefined),
  );
